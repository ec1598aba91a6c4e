//! Each test plants times in the client's and the server's metrics, and checks that the diagnosis recovers them.

mod components;
mod failures;
mod impact;
mod instances;
mod pressure;

use std::time::{Duration, Instant};

use kperf_cluster::server_metrics::{
    Buckets, Counters, EtcdKey, Gauges, InstanceSample, RequestKey, Scrape, ScrapeDelta, WaitKey,
    WebhookKey,
};
use kperf_formats::latency_component::Component::{
    self, ApfQueue, ApiServer, Client, Etcd, Network, Unattributed, Webhook,
};
use kperf_report::{Metric, Phase, Series};
use kperf_results::histogram::histogram;

use super::{Breakdown, Diagnosis, Impact, Load, Period, Window};

const REQUESTS: u32 = 200;

fn key(verb: &str) -> RequestKey {
    RequestKey {
        verb: verb.to_owned(),
        resource: "configmaps".to_owned(),
        ..RequestKey::default()
    }
}

/// A histogram of `count` values with this mean.
fn times(count: u32, mean_ms: f64) -> Buckets {
    let mut buckets = Buckets::from_counts([("+Inf", f64::from(count))]);
    buckets.add_sum(f64::from(count) * mean_ms / 1e3);
    buckets
}

/// A phase whose only series is named after its verb. Each request has a service time and a wait in the client.
fn phase(verb: &str, service_ms: impl Fn(u32) -> f64, wait_ms: f64) -> Phase {
    let latencies = |extra_ms: f64| {
        histogram(
            &(0..REQUESTS)
                .map(|index| ((service_ms(index) + extra_ms) * 1e6) as u64)
                .collect(),
        )
    };
    let series = Series {
        name: verb.to_owned(),
        response_time: latencies(wait_ms),
        service_time: latencies(0.0),
        sent: REQUESTS.into(),
        succeeded: REQUESTS.into(),
        ..Series::default()
    };
    Phase {
        series: vec![series],
        length_ns: 10_000_000_000,
        counters: [("sent".to_owned(), REQUESTS.into())].into(),
        ..Phase::default()
    }
}

fn with_metric(mut phase: Phase, name: &str, seconds: f64) -> Phase {
    phase.metrics.push(Metric::new(name, seconds, "seconds"));
    phase
}

fn load(phase: &Phase) -> Load<'_> {
    Load::new([phase], |verb| Some(key(verb)))
}

/// The mean milliseconds of requests inside the server.
#[derive(Clone, Copy, Default)]
struct Planted {
    queue: f64,
    webhook: f64,
    etcd: f64,
    own: f64,
}

const HEALTHY: Planted = Planted {
    queue: 0.0,
    webhook: 0.0,
    etcd: 2.0,
    own: 2.0,
};

#[derive(Clone, Default)]
struct Server(Counters);

impl Server {
    fn serves(mut self, verb: &str, count: u32, planted: Planted) -> Self {
        let Planted {
            queue,
            webhook,
            etcd,
            own,
        } = planted;
        let counters = &mut self.0;
        let add = |sum: &mut Buckets, mean_ms: f64| sum.add(&times(count, mean_ms));
        let stats = counters.requests.entry(key(verb)).or_default();
        add(
            stats.latencies.entry("resource".into()).or_default(),
            queue + webhook + etcd + own,
        );
        add(&mut stats.sli_latency, etcd + own);
        let level = WaitKey {
            priority_level: "shared".into(),
            executed: true,
        };
        add(counters.waits.entry(level).or_default(), queue);
        add(
            counters.executions.entry("shared".into()).or_default(),
            webhook + etcd + own,
        );
        if etcd > 0.0 {
            let operation = if verb == "PUT" { "update" } else { "get" };
            let row = EtcdKey {
                operation: operation.into(),
                kind: "configmaps".into(),
            };
            add(counters.etcd.entry(row).or_default(), etcd);
        }
        if webhook > 0.0 {
            let row = WebhookKey {
                webhook: "policy.example.com".into(),
                kind: "validating".into(),
            };
            add(counters.webhooks.entry(row).or_default(), webhook);
            add(
                counters.admission.entry("UPDATE".into()).or_default(),
                webhook,
            );
        }
        self
    }

    fn stage(mut self, name: &str, count: u32, mean_ms: f64) -> Self {
        self.0.stages.insert(name.into(), times(count, mean_ms));
        self
    }

    /// Adds audit events, and POST requests of 500 ms to one host.
    fn audits(mut self, events: u32, posts: u32) -> Self {
        self.0.audit_events = events.into();
        self.0
            .outgoing_posts
            .insert("sink".into(), times(posts, 500.0));
        self
    }

    fn cpu_saturated(mut self) -> Self {
        self.0.cpu_seconds = Some(19.0);
        self
    }
}

fn gets(planted: Planted) -> Server {
    Server::default().serves("GET", REQUESTS, planted)
}

/// A window of ten seconds in which the run sent `phases` to servers with two cores.
fn window(servers: &[Server], phases: &[&Phase]) -> Window {
    let start = Instant::now();
    let scrape = |seconds: u64| Scrape {
        samples: (0..)
            .zip(servers)
            .map(|(index, server): (u32, _)| InstanceSample {
                instance: format!("server-{index}"),
                scraped_at: start + Duration::from_secs(seconds),
                scrape_duration: Duration::ZERO,
                server_time: None,
                start_time: Some(index.into()),
                gomaxprocs: Some(2.0),
                resident_bytes: None,
                inflight: [].into(),
                is_shared_process: false,
                gauges: Gauges::default(),
                counters: if seconds == 0 {
                    Counters {
                        running_seconds: Some(0.0),
                        ..Counters::default()
                    }
                } else {
                    server.0.clone()
                },
                truncated: false,
            })
            .collect(),
        failures: Vec::new(),
    };
    Window {
        is_in_process: false,
        servers: ScrapeDelta::between(&scrape(0), &scrape(10)),
        failures: Vec::new(),
        sent: Load::new(phases.iter().copied(), |verb| Some(key(verb))).totals_by_type(),
    }
}

#[derive(Debug)]
struct Outcome {
    added_ms: Vec<(Component, f64)>,
    cause: Option<Component>,
    breakdown: String,
    explanation: String,
    codes: Vec<String>,
    is_generator_limited: bool,
}

impl Outcome {
    /// Components that are not listed must be close to zero.
    #[track_caller]
    fn assert(&self, cause: Option<Component>, expected_ms: &[(Component, f64)]) {
        assert_eq!(self.cause, cause, "{self:?}");
        for component in Component::ALL {
            let find = |times: &[(Component, f64)]| {
                times
                    .iter()
                    .find(|time| time.0 == component)
                    .map_or(0.0, |time| time.1)
            };
            let (actual, expected) = (find(&self.added_ms), find(expected_ms));
            assert!(
                (actual - expected).abs() <= 6.0 + expected * 0.02,
                "{component:?}: {self:?}"
            );
        }
    }
}

/// Diagnoses the first phase against a healthy baseline with a service time of 5 ms.
fn diagnose(servers: &[Server], phases: &[&Phase]) -> Outcome {
    let verb = &phases[0].series[0].name;
    diagnose_against(
        Server::default().serves(verb, REQUESTS, HEALTHY),
        servers,
        phases,
    )
}

fn diagnose_against(baseline: Server, servers: &[Server], phases: &[&Phase]) -> Outcome {
    let before = phase(&phases[0].series[0].name, |_| 5.0, 0.0);
    let healthy = [baseline];
    let (before_load, before_window) = (
        load(&before),
        window(&healthy[..servers.len().min(1)], &[&before]),
    );
    let (load, window) = (load(phases[0]), window(servers, phases));
    let baseline = Breakdown::new(&before_load, &before_window, None);
    let measured = Breakdown::new(&load, &window, Some(&baseline));
    let diagnosis = Diagnosis::new(&measured);
    Outcome {
        added_ms: diagnosis
            .added
            .iter()
            .map(|(component, seconds)| (component, seconds * 1e3))
            .collect(),
        cause: diagnosis.cause().map(|(component, _)| component),
        breakdown: diagnosis.describe_breakdown(),
        explanation: diagnosis.explain(),
        codes: diagnosis
            .findings()
            .into_iter()
            .map(|finding| finding.code)
            .collect(),
        is_generator_limited: diagnosis.is_generator_limited(),
    }
}

const SLOW_SERVER: Planted = Planted {
    own: 502.0,
    ..HEALTHY
};
