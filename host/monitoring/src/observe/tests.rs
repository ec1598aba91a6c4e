use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::observe::{
    Address, ComponentSpec, EndpointSpec, Instance, InstanceEvent, MetricSelector, PodAccess,
    PodSelector, Quantity, Reading, Source, Value,
};
use kperf_report::{Metric, Report};
use run_result::time_series::MAX_POINTS;

use super::{Observed, Work, recorder::Recorder};

/// Times are seconds. The period starts at [`START`].
struct Pods {
    origin: Instant,
    recorder: Recorder,
}

const START: u64 = 100;

impl Pods {
    fn new() -> Self {
        let source = Source::Kubelets(PodSelector {
            namespace: "default".to_owned(),
            selector: String::new(),
        });
        let spec = ComponentSpec {
            name: "web".to_owned(),
            source,
            interval: None,
            is_control_plane: false,
        };
        let origin = Instant::now();
        Self {
            origin,
            recorder: Recorder::new(Arc::new(spec), origin + Duration::from_secs(START)),
        }
    }

    /// Replicas that are scraped every second, with one round for each item.
    fn scraped(rounds: &[&[(&str, Option<u64>)]], edit: impl Fn(u64, &mut Instance)) -> Observed {
        Self::scraped_for(&[], rounds, edit)
    }

    fn scraped_for(
        metrics: &[&str],
        rounds: &[&[(&str, Option<u64>)]],
        edit: impl Fn(u64, &mut Instance),
    ) -> Observed {
        let selector = |name: &&str| MetricSelector {
            name: (*name).to_owned(),
            labels: Vec::new(),
        };
        let mut pods = Self::new();
        Arc::make_mut(&mut pods.recorder.spec).source = Source::Endpoint(Box::new(EndpointSpec {
            address: Address::Host("localhost:80".parse().unwrap()),
            pod_access: PodAccess::Proxy,
            path: String::new(),
            tls: None,
            service_account: None,
            metrics: metrics.iter().map(selector).collect(),
            pprof: Vec::new(),
            groups: Vec::new(),
        }));
        for (at, round) in (START..).zip(rounds) {
            // A successful scrape covers `seconds`, in which the replica used one core.
            let instances = round.iter().map(|&(name, seconds)| {
                let reading = seconds.map(|seconds| Reading {
                    since: pods.instant(at - seconds),
                    at: pods.instant(at),
                    latency: 0.0,
                    timestamps: [].into(),
                    incomplete: [].into(),
                    values: vec![
                        (Quantity::Cpu, Value::Increase(seconds as f64)),
                        (Quantity::Memory, Value::Gauge(50.0)),
                    ],
                });
                let mut instance = Instance::new(
                    name.to_owned(),
                    reading.map(Some).ok_or_else(|| "refused".to_owned()),
                );
                edit(at - START, &mut instance);
                instance
            });
            let instances = instances.collect();
            pods.add(at, instances);
        }
        pods.results()
    }

    fn instant(&self, seconds: u64) -> Instant {
        self.origin + Duration::from_secs(seconds)
    }

    /// A reading of the ten seconds before `at`.
    fn pod(&self, name: &str, at: u64, cores: f64, bytes: f64) -> Instance {
        let values = vec![
            (Quantity::Cpu, Value::Increase(cores * 10.0)),
            (Quantity::Memory, Value::Gauge(bytes)),
        ];
        Instance::new(
            name.to_owned(),
            Ok(Some(Reading {
                since: self.instant(at - 10),
                at: self.instant(at),
                latency: 0.0,
                timestamps: [].into(),
                incomplete: [].into(),
                values,
            })),
        )
    }

    fn add(&mut self, at: u64, instances: Vec<Instance>) {
        self.recorder
            .add(&Ok(instances), self.instant(at)..self.instant(at));
    }

    fn results(&self) -> Observed {
        let mut observed = Observed::default();
        self.recorder.add_results(Work::default(), &mut observed);
        observed
    }
}

fn metric<'a>(observed: &'a Observed, name: &str, statistic: &str) -> &'a Metric {
    let mut metrics = observed.metrics.iter();
    metrics
        .find(|metric| metric.name == name && metric.label("statistic") == Some(statistic))
        .unwrap()
}

#[test]
fn idle_time_around_the_period_does_not_lower_the_mean() {
    // The first and the last interval lie half outside the period.
    for edge_cores in [0.2, 0.4] {
        let mut pods = Pods::new();
        for (at, cores) in [(95, 9.0), (105, edge_cores), (115, 0.4), (125, 0.4)] {
            pods.add(at + 5, vec![pods.pod("a", at, cores, 1.0)]);
        }
        pods.recorder.stop(pods.instant(130));
        pods.add(131, vec![Instance::new("a".to_owned(), Ok(None))]);
        assert!(!pods.recorder.is_finished());
        pods.add(136, vec![pods.pod("a", 135, edge_cores, 1.0)]);
        assert!(pods.recorder.is_finished());
        let observed = pods.results();
        for statistic in ["mean", "max"] {
            let cpu = metric(&observed, "component_cpu", statistic);
            assert!(
                (cpu.value - 0.4).abs() < 1e-9 && cpu.label("bound").is_none(),
                "{cpu:?}"
            );
        }
    }
}

/// Polls one pod through the Metrics API, whose samples each cover ten seconds.
fn observe_with_metrics_api(times: &[u64]) -> Observed {
    let mut pods = Pods::new();
    for &at in times {
        let mut pod = pods.pod("a", at, 0.5, 64.0);
        pod.metrics_api_window = Some(10.0);
        pods.add(at, vec![pod]);
    }
    pods.results()
}

#[test]
fn mean_cpu_from_metrics_api_is_a_lower_bound_if_a_sample_is_missing() {
    for (times, expected) in [
        (&[100, 110, 120, 130][..], None),
        (&[100, 110, 130], Some("at-least")),
    ] {
        let observed = observe_with_metrics_api(times);
        let cpu = metric(&observed, "component_cpu", "mean");
        assert_eq!(cpu.label("bound"), expected);
    }
}

#[test]
fn peak_memory_from_metrics_api_is_always_a_lower_bound() {
    for times in [&[100, 110, 120, 130][..], &[100, 110, 130]] {
        let observed = observe_with_metrics_api(times);
        let memory = metric(&observed, "component_memory", "max");
        assert_eq!(memory.label("bound"), Some("at-least"));
    }
}

#[test]
fn samples_outside_the_period_set_no_peak() {
    let mut pods = Pods::new();
    pods.add(100, vec![pods.pod("a", 95, 9.0, 400.0)]);
    for (at, cores) in [(105, 2.0), (115, 0.1), (125, 0.1)] {
        pods.add(at, vec![pods.pod("a", at, cores, 64.0)]);
    }
    pods.recorder.stop(pods.instant(130));
    pods.add(130, vec![Instance::new("a".to_owned(), Ok(None))]);
    pods.add(136, vec![pods.pod("a", 135, 3.0, 500.0)]);
    let observed = pods.results();
    assert_eq!(exact(&observed, "component_memory", "max"), Some(64.0));
    assert_eq!(exact(&observed, "component_memory", "mean"), Some(64.0));
    assert_eq!(exact(&observed, "component_cpu", "max"), Some(0.1));
    let mean = metric(&observed, "component_cpu", "mean");
    assert_eq!(mean.label("bound"), Some("at-most"));
    assert_eq!(pods.recorder.memory_growth(), Some(0.0));
}

#[test]
fn peak_includes_the_end_of_a_leak_or_is_a_lower_bound() {
    for (is_deleted, expected) in [(false, Some(80.0)), (true, None)] {
        let mut pods = Pods::new();
        for (at, bytes) in [(100, 20.0), (110, 40.0), (120, 60.0)] {
            pods.add(at, vec![pods.pod("a", at, 0.1, bytes)]);
        }
        pods.recorder.stop(pods.instant(130));
        pods.add(130, vec![Instance::new("a".to_owned(), Ok(None))]);
        pods.add(
            136,
            Vec::from_iter((!is_deleted).then(|| pods.pod("a", 135, 0.1, 90.0))),
        );
        assert_eq!(exact(&pods.results(), "component_memory", "max"), expected);
    }
}

#[test]
fn failed_instance_leaves_a_gap_in_the_total() {
    let mut pods = Pods::new();
    for at in (START..160).step_by(10) {
        let mut second = pods.pod("b", at, 0.1, 50.0);
        if at == 130 {
            second.reading = Err("timed out".to_owned());
        }
        pods.add(at, vec![pods.pod("a", at, 0.1, 50.0), second]);
    }
    let observed = pods.results();
    assert_eq!(metric(&observed, "component_memory", "mean").value, 100.0);
    assert_eq!(
        metric(&observed, "component_memory", "max").label("bound"),
        Some("at-least")
    );
    let total = observed
        .timeline
        .series
        .iter()
        .find(|series| series.name == "component_memory")
        .unwrap();
    assert!(total.points.iter().all(|point| point.mean == 100.0));
    assert_eq!(
        total
            .points
            .windows(2)
            .filter(|pair| pair[1].start > pair[0].end)
            .count(),
        1
    );
    assert_eq!(observed.findings[0].code, "observe/gap");
}

#[test]
fn day_of_samples_keeps_its_peak_and_an_even_resolution() {
    let mut pods = Pods::new();
    for at in (START..86_400).step_by(10) {
        let level = if at == 200 { 8.0 } else { 1.0 };
        pods.add(at, vec![pods.pod("a", at, level, level)]);
    }
    let all_series = pods.results().timeline.series;
    assert_eq!(all_series.len(), 2);
    for series in all_series {
        assert_eq!(series.points.len(), MAX_POINTS);
        assert_eq!(series.points[0].max, 8.0);
        assert!(
            series
                .points
                .iter()
                .all(|point| point.end - point.start <= 2.0 * 360.0)
        );
    }
}

#[test]
fn state_and_report_are_bounded_for_a_thousand_changing_pods() {
    let mut pods = Pods::new();
    for round in 0..30 {
        let at = START + round * 10;
        let bytes = |index| if index == 77 { 9.0 } else { 1.0 };
        let indexes = round * 100..round * 100 + 1000;
        pods.add(
            at,
            indexes
                .map(|index| pods.pod(&format!("pod-{index}"), at, 0.5, bytes(index)))
                .collect(),
        );
    }
    assert!(pods.recorder.instances.len() <= 1012);
    let observed = pods.results();
    assert_eq!(metric(&observed, "component_cpu", "mean").value, 500.0);
    assert_eq!(metric(&observed, "component_memory", "max").value, 1008.0);
    assert!(
        observed
            .metrics
            .iter()
            .any(|metric| metric.label("instance") == Some("pod-77"))
    );
    assert!(observed.timeline.series.len() <= 26);
    let mut report = Report::default();
    observed.add_to(&mut report);
    assert!(serde_json::to_string(&report).unwrap().len() < 100_000);
}

#[test]
fn replaced_pod_makes_the_mean_a_lower_bound() {
    for successor in ["a", "b"] {
        let mut pods = Pods::new();
        for (at, name) in [(100, "a"), (110, "a"), (120, "a"), (139, successor)] {
            pods.add(at, vec![pods.pod(name, at, 0.1, 50.0)]);
        }
        let observed = pods.results();
        let bound = |name, statistic| metric(&observed, name, statistic).label("bound");
        assert_eq!(bound("component_cpu", "mean"), Some("at-least"));
        assert_eq!(bound("component_memory", "max"), None);
        assert_eq!(observed.findings[0].code, "observe/gap");
    }
}

const UP: (&str, Option<u64>) = ("a", Some(1));
const DOWN: (&str, Option<u64>) = ("a", None);

/// Returns `None` if the value is only a bound.
fn exact(observed: &Observed, name: &str, statistic: &str) -> Option<f64> {
    let metric = metric(observed, name, statistic);
    metric.label("bound").is_none().then_some(metric.value)
}

#[test]
fn only_a_long_gap_hides_the_peak_and_counters_bridge_it() {
    let short = Pods::scraped(&[&[UP], &[UP], &[DOWN], &[("a", Some(2))]], |_, _| {});
    assert_eq!(exact(&short, "component_memory", "max"), Some(50.0));
    let long = Pods::scraped(
        &[&[UP], &[UP], &[DOWN], &[DOWN], &[("a", Some(3))]],
        |_, _| {},
    );
    assert_eq!(exact(&long, "component_memory", "max"), None);
    assert_eq!(exact(&long, "component_memory", "mean"), None);
    assert_eq!(exact(&long, "component_cpu", "mean"), Some(1.0));
}

#[test]
fn restart_hides_the_peak_of_an_endpoint() {
    for (event, peak) in [
        (None, Some(50.0)),
        (Some(InstanceEvent::Restart), None),
        (Some(InstanceEvent::OomKill), None),
    ] {
        let observed = Pods::scraped(&[&[UP], &[UP]], |_, instance| {
            let event = event.map(|event| (Instant::now(), event));
            instance.events.extend(event);
        });
        assert_eq!(exact(&observed, "component_memory", "max"), peak);
    }
}

#[test]
fn starting_replica_leaves_no_gap() {
    let starting = [UP, ("b", None)];
    let observed = Pods::scraped(
        &[&[UP], &starting, &starting, &[UP, ("b", Some(3))]],
        |_, _| {},
    );
    assert_eq!(exact(&observed, "component_memory", "max"), Some(100.0));
    assert_eq!(exact(&observed, "component_cpu", "mean"), Some(2.0));
    assert!(observed.findings.is_empty());
}

#[test]
fn deleted_replica_makes_the_counters_lower_bounds() {
    let observed = Pods::scraped(&[&[UP, ("b", Some(1))], &[UP]], |_, _| {});
    assert_eq!(exact(&observed, "component_cpu", "mean"), None);
}

#[test]
fn old_standby_that_takes_over_was_not_the_only_leader() {
    for (age, bound) in [(5.0, None), (500.0, Some("at-most"))] {
        let observed = Pods::scraped(&[&[UP], &[UP]], |round, instance| {
            (instance.is_leader, instance.age) = (Some(round > 0), Some(age));
        });
        let leader = observed
            .metrics
            .iter()
            .find(|metric| metric.name == "component_leader")
            .unwrap();
        assert_eq!((leader.value, leader.label("bound")), (1.0, bound));
    }
}

#[test]
fn total_does_not_dip_while_a_recovered_kubelet_repeats_its_values() {
    for (outage, peak) in [(130..135, Some(100.0)), (120..135, None)] {
        let mut pods = Pods::new();
        for at in (START..160).step_by(5) {
            let mut second = pods.pod("b", at, 0.1, 50.0);
            if outage.contains(&at) {
                second.reading = Err("timed out".to_owned());
            } else if (135..145).contains(&at) {
                second.reading = Ok(None);
            }
            pods.add(at, vec![pods.pod("a", at, 0.1, 50.0), second]);
        }
        let observed = pods.results();
        assert_eq!(metric(&observed, "component_memory", "mean").value, 100.0);
        assert_eq!(exact(&observed, "component_memory", "max"), peak);
    }
}

#[test]
fn period_that_ends_before_its_baseline_has_a_warning() {
    let mut pods = Pods::new();
    pods.recorder.stop(pods.instant(START + 1));
    pods.add(START + 2, vec![pods.pod("a", START + 2, 0.1, 50.0)]);
    let message = &pods.results().findings[0].message;
    assert!(message.contains("the first scrape was late"), "{message}");
}

fn has_finding(observed: &Observed, text: &str) -> bool {
    observed
        .findings
        .iter()
        .any(|finding| finding.message.contains(text))
}

#[test]
fn value_that_every_replica_reports_counts_once() {
    let round = [("a", Some(1)), ("b", Some(1)), ("c", Some(1))];
    for (name, value, statistic, expected) in [
        ("scheduler_pending_pods", Value::Gauge(10.0), "max", 10.0),
        ("workqueue_depth", Value::Gauge(10.0), "max", 30.0),
        (
            "etcd_server_leader_changes_seen_total",
            Value::Increase(1.0),
            "count",
            1.0,
        ),
        ("workqueue_adds_total", Value::Increase(1.0), "count", 3.0),
    ] {
        let observed = Pods::scraped_for(&[name], &[&round[..]; 2], |_, instance| {
            let reading = instance.reading.as_mut().unwrap().as_mut().unwrap();
            reading.values.push((Quantity::Metric(0), value.clone()));
        });
        assert_eq!(
            metric(&observed, "component_metric", statistic).value,
            expected,
            "{name}"
        );
    }
}

#[test]
fn missing_series_affects_only_its_own_values() {
    let observed = Pods::scraped(&[&[UP][..]; 4], |round, instance| {
        let values = &mut instance.reading.as_mut().unwrap().as_mut().unwrap().values;
        match round {
            2 => _ = values.remove(0),
            3 => values[0].1 = Value::Increase(2.0),
            _ => {}
        }
    });
    for (statistic, bound) in [("max", "at-least"), ("mean", "partial")] {
        let cpu = metric(&observed, "component_cpu", statistic);
        assert_eq!((cpu.value, cpu.label("bound")), (1.0, Some(bound)));
    }
    assert_eq!(exact(&observed, "component_memory", "max"), Some(50.0));
    assert!(has_finding(&observed, "no valid value of process_cpu"));
}

#[test]
fn unsampled_overlap_of_a_rollout_hides_only_the_total_peak() {
    let mut pods = Pods::new();
    let unread = Instance::new("new".to_owned(), Ok(None));
    pods.add(100, vec![pods.pod("old", 100, 0.1, 50.0)]);
    pods.add(110, vec![pods.pod("old", 110, 0.1, 50.0), unread]);
    pods.add(120, vec![pods.pod("new", 120, 0.1, 50.0)]);
    let observed = pods.results();
    assert_eq!(exact(&observed, "component_memory", "max"), None);
    assert_eq!(
        exact(&observed, "component_instance_memory", "max"),
        Some(50.0)
    );
}

#[test]
fn events_name_their_own_pod_and_end_with_the_period() {
    let mut pods = Pods::new();
    pods.add(100, Vec::new());
    pods.recorder.stop(pods.instant(120));
    let mut instances =
        Vec::from_iter((0..20).map(|index| pods.pod(&format!("p{index}"), 130, 1.0, 9.0)));
    instances[0].events = [105, 130]
        .map(|at| (pods.instant(at), InstanceEvent::Restart))
        .into();
    instances.push(Instance {
        events: vec![(pods.instant(110), InstanceEvent::OomKill)],
        memory_limit: Some(5.0),
        ..pods.pod("small", 130, 0.1, 1.0)
    });
    pods.add(130, instances);
    let observed = pods.results();
    assert!(has_finding(&observed, "1 restart, the first in p0"));
    assert!(has_finding(
        &observed,
        "1 OOM kill, the first in small (limit 5 B)"
    ));
    assert!(
        observed
            .metrics
            .iter()
            .any(|metric| metric.label("instance") == Some("small"))
    );
}

#[test]
fn constant_gauge_has_an_exact_mean() {
    let mut samples = super::accumulator::Samples::default();
    for index in 1..100 {
        samples.add(0.0, f64::from(index).sqrt(), 7.0);
        assert_eq!(samples.mean_and_peak(None), [Some(7.0); 2]);
    }
}

#[test]
fn notes_a_change_of_the_leader() {
    let both = [UP, ("b", Some(1))];
    let observed = Pods::scraped(&[&both, &both], |round, instance| {
        instance.is_leader = Some((round == 0) == (instance.name == "a"));
    });
    assert!(has_finding(&observed, "the leader changed"));
}

#[test]
fn delayed_response_neither_causes_nor_hides_a_peak() {
    let rounds = [&[("a", Some(1))][..]; 6];
    for (delayed_round, cpu_seconds, peak) in [
        (2, [0.0, 1.0, 0.25, 1.75, 1.0, 1.0], 1.0),
        (5, [0.0, 1.0, 1.0, 1.0, 1.0, 3.0], 3.0),
    ] {
        let observed = Pods::scraped(&rounds, |round, instance| {
            let reading = instance.reading.as_mut().unwrap().as_mut().unwrap();
            reading.values[0].1 = Value::Increase(cpu_seconds[round as usize]);
            reading.latency = if round == delayed_round { 0.75 } else { 0.0 };
        });
        assert_eq!(metric(&observed, "component_cpu", "max").value, peak);
    }
}
