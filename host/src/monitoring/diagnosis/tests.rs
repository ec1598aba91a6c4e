//! Each test plants times in the client's and the server's metrics, and checks that the diagnosis recovers them.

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
                    Counters::default()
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

#[test]
fn recovers_a_delay_in_each_component() {
    for (component, planted) in [
        (Network, HEALTHY),
        (
            ApfQueue,
            Planted {
                queue: 300.0,
                ..HEALTHY
            },
        ),
        (
            Webhook,
            Planted {
                webhook: 300.0,
                ..HEALTHY
            },
        ),
        (
            Etcd,
            Planted {
                etcd: 302.0,
                ..HEALTHY
            },
        ),
        (
            ApiServer,
            Planted {
                own: 302.0,
                ..HEALTHY
            },
        ),
    ] {
        let server = Server::default().serves("PUT", REQUESTS, planted);
        diagnose(&[server], &[&phase("PUT", |_| 305.0, 0.0)])
            .assert(Some(component), &[(component, 300.0)]);
    }
}

#[test]
fn names_no_cause_without_growth_or_with_two_contributors() {
    diagnose(
        &[gets(HEALTHY).cpu_saturated()],
        &[&phase("GET", |_| 5.5, 0.0)],
    )
    .assert(None, &[]);
    let both = diagnose(
        &[gets(Planted {
            etcd: 152.0,
            ..HEALTHY
        })],
        &[&phase("GET", |_| 355.0, 0.0)],
    );
    both.assert(None, &[(Etcd, 150.0), (Network, 200.0)]);
    assert_eq!(
        both.explanation,
        "no single cause. Contributors: the network, or a proxy or load balancer; etcd"
    );
}

#[test]
fn separates_priority_levels_and_names_the_holder_of_the_seats() {
    // Both loads have the same verb and resource, and the noisy tenant's writes queue much longer than they do.
    let server = gets(Planted {
        queue: 2000.0,
        ..HEALTHY
    })
    .serves("GET", REQUESTS, HEALTHY)
    .serves(
        "PUT",
        20,
        Planted {
            queue: 15_000.0,
            webhook: 5000.0,
            ..HEALTHY
        },
    );
    let (shared, protected) = (phase("GET", |_| 2005.0, 1500.0), phase("GET", |_| 5.0, 0.0));
    let outcome = diagnose(std::slice::from_ref(&server), &[&shared, &protected]);
    outcome.assert(Some(ApfQueue), &[(ApfQueue, 2000.0), (Client, 1500.0)]);
    let expected = "the APF queue of priority level `shared`. Its seats were held by requests waiting in the admission webhook \
                    `policy.example.com`. The client time is a consequence: all clients were waiting for these responses";
    assert_eq!(outcome.explanation, expected);
    diagnose(&[server], &[&protected, &shared]).assert(None, &[]);
}

#[test]
fn write_that_only_queues_takes_no_share_of_another_resources_webhook() {
    let mut server = Server::default().serves(
        "PUT",
        REQUESTS,
        Planted {
            queue: 300.0,
            webhook: 1000.0,
            ..HEALTHY
        },
    );
    let secrets = server.0.requests.remove(&key("PUT")).unwrap();
    server.0.requests.insert(
        RequestKey {
            resource: "secrets".into(),
            ..key("PUT")
        },
        secrets,
    );
    server.0.etcd.clear();
    let server = server.serves(
        "PUT",
        REQUESTS,
        Planted {
            queue: 300.0,
            ..HEALTHY
        },
    );
    diagnose(&[server], &[&phase("PUT", |_| 305.0, 0.0)])
        .assert(Some(ApfQueue), &[(ApfQueue, 300.0)]);
}

#[test]
fn cheap_request_keeps_its_queue_wait_next_to_expensive_requests_of_its_type() {
    let queued = Planted {
        queue: 3000.0,
        ..HEALTHY
    };
    let server = gets(queued).serves(
        "GET",
        REQUESTS,
        Planted {
            own: 4002.0,
            ..queued
        },
    );
    let (cheap, expensive) = (phase("GET", |_| 3005.0, 0.0), phase("GET", |_| 7005.0, 0.0));
    diagnose(&[server], &[&cheap, &expensive]).assert(Some(ApfQueue), &[(ApfQueue, 3000.0)]);
}

#[test]
fn cached_reads_take_no_share_of_a_slow_etcd() {
    let cached = Planted {
        own: 0.1,
        ..Planted::default()
    };
    let server = Server::default()
        .serves(
            "LIST",
            REQUESTS,
            Planted {
                etcd: 102.0,
                ..HEALTHY
            },
        )
        .serves("GET", 4000, cached);
    diagnose(&[server], &[&phase("LIST", |_| 105.0, 0.0)]).assert(Some(Etcd), &[(Etcd, 100.0)]);
}

#[test]
fn pages_of_a_list_are_one_request() {
    let mut lists = phase("LIST", |_| 305.0, 0.0);
    lists.series[0]
        .counters
        .insert("extra_pages".into(), (2 * REQUESTS).into());
    let server = Server::default().serves(
        "LIST",
        3 * REQUESTS,
        Planted {
            etcd: 100.5,
            own: 1.0,
            ..HEALTHY
        },
    );
    diagnose(&[server], &[&lists]).assert(Some(Etcd), &[(Etcd, 300.0)]);
}

#[test]
fn wait_outside_the_servers_timer_is_not_network() {
    // The server is frozen for most of each second, and requests wait in its socket.
    let bursts = phase(
        "GET",
        |index| 5.0 + f64::from((index % 20).saturating_sub(3)) * 50.0,
        0.0,
    );
    let starved = diagnose(&[gets(HEALTHY).cpu_saturated()], &[&bursts]);
    starved.assert(Some(ApiServer), &[(ApiServer, 340.0)]);
    assert_eq!(
        starved.explanation,
        "the API server, which used 1.9 of 2 CPU cores"
    );
    let paused = diagnose(&[gets(HEALTHY)], &[&bursts]);
    paused.assert(None, &[(Unattributed, 340.0)]);
    assert_eq!(paused.codes, ["diagnosis/incomplete"]);
    // A network delay slows every request, also on a busy server.
    diagnose(
        &[gets(HEALTHY).cpu_saturated()],
        &[&phase("GET", |_| 155.0, 0.0)],
    )
    .assert(Some(Network), &[(Network, 150.0)]);
}

#[test]
fn names_the_affected_instance() {
    let half = |planted| Server::default().serves("GET", REQUESTS / 2, planted);
    let mixed = phase("GET", |index| if index % 2 == 0 { 5.0 } else { 805.0 }, 0.0);
    let outcome = diagnose(
        &[
            half(HEALTHY),
            half(Planted {
                own: 802.0,
                ..HEALTHY
            }),
        ],
        &[&mixed],
    );
    outcome.assert(Some(ApiServer), &[(ApiServer, 400.0)]);
    assert_eq!(
        outcome.explanation,
        "the API server. Affected API server: server-1"
    );
    assert_eq!(outcome.codes, ["diagnosis/instance"]);
    // Without the metrics of the slow instance, its time must not count as network.
    diagnose(&[half(HEALTHY)], &[&mixed]).assert(None, &[(Unattributed, 403.0)]);
}

#[test]
fn watches_do_not_hide_a_slow_instance() {
    let server = |own| {
        let watch = Planted {
            own: 60_000.0,
            ..Planted::default()
        };
        Server::default()
            .serves("GET", REQUESTS / 2, Planted { own, ..HEALTHY })
            .serves("WATCH", 2, watch)
    };
    let mut mixed = phase("GET", |index| if index % 2 == 0 { 5.0 } else { 105.0 }, 0.0);
    mixed.series.push(Series {
        name: "WATCH".to_owned(),
        ..Series::default()
    });
    let outcome = diagnose(&[server(2.0), server(102.0)], &[&mixed]);
    assert!(
        outcome
            .codes
            .iter()
            .any(|code| code == "diagnosis/instance"),
        "{outcome:?}"
    );
}

#[test]
fn instance_without_a_last_scrape_is_named_only_if_another_is_healthy() {
    let (before, slow) = (phase("GET", |_| 5.0, 0.0), phase("GET", |_| 405.0, 0.0));
    let (before_load, before_window) = (load(&before), window(&[gets(HEALTHY)], &[&before]));
    let baseline = Breakdown::new(&before_load, &before_window, None);
    let server = gets(Planted {
        own: 402.0,
        ..HEALTHY
    });
    let (load, mut window) = (load(&slow), window(&[server], &[&slow]));
    for (name, affected) in [("server-0", 0), ("server-1", 1)] {
        window.servers.disappeared = vec![name.to_owned()];
        let measured = Breakdown::new(&load, &window, Some(&baseline));
        assert_eq!(
            Diagnosis::new(&measured).affected_instances().len(),
            affected
        );
    }
}

#[test]
fn slow_requests_of_other_clients_are_not_the_cause() {
    let with_webhook = Planted {
        webhook: 600.0,
        ..HEALTHY
    };
    let mut server =
        Server::default()
            .serves("PUT", REQUESTS, HEALTHY)
            .serves("PUT", 20, with_webhook);
    let stats = server.0.requests.get_mut(&key("PUT")).unwrap();
    let mut latency = Buckets::from_counts([("0.6", 200.0), ("+Inf", 220.0)]);
    latency.add_sum(stats.merged_latency().sum());
    stats.latencies.insert("resource".into(), latency);
    diagnose(&[server], &[&phase("PUT", |_| 55.0, 0.0)]).assert(None, &[(Unattributed, 55.0)]);
}

#[test]
fn wait_for_a_simulator_in_this_process_is_not_network() {
    let phase = phase("GET", |_| 45.0, 0.0);
    let (load, mut window) = (load(&phase), window(&[gets(HEALTHY)], &[&phase]));
    window.is_in_process = true;
    let times = Breakdown::new(&load, &window, None).times;
    assert!(times.get(ApiServer) > 0.04, "{times:?}");
}

#[test]
fn webhook_of_another_client_does_not_make_an_instance_slow() {
    let half = Server::default().serves("PUT", REQUESTS / 2, HEALTHY);
    let with_neighbour = half.clone().serves(
        "PUT",
        50,
        Planted {
            webhook: 200.0,
            ..HEALTHY
        },
    );
    let outcome = diagnose(&[half, with_neighbour], &[&phase("PUT", |_| 55.0, 0.0)]);
    assert!(
        outcome
            .codes
            .iter()
            .all(|code| code != "diagnosis/instance"),
        "{outcome:?}"
    );
}

#[test]
fn hang_of_one_instance_is_not_network() {
    let half = Server::default().serves("GET", REQUESTS / 2, HEALTHY);
    let hang = phase(
        "GET",
        |index| 5.0 + 100.0 * f64::from(50_u32.saturating_sub(index)),
        0.0,
    );
    let hang = with_metric(hang, "longest_gap", 0.1);
    diagnose(&[half.clone(), half], &[&hang]).assert(None, &[(Unattributed, 637.0)]);
}

#[test]
fn pauses_are_not_network_in_any_series() {
    let server = gets(HEALTHY).serves("PUT", REQUESTS, HEALTHY);
    let mut mixed = phase(
        "GET",
        |index| 5.0 + 20.0 * f64::from(50_u32.saturating_sub(index)),
        0.0,
    );
    mixed
        .series
        .extend(phase("PUT", |index| if index < 70 { 155.0 } else { 5.0 }, 0.0).series);
    let (load, window) = (load(&mixed), window(&[server], &[&mixed]));
    let metrics = Breakdown::new(&load, &window, None).metrics_by_series();
    let network = metrics
        .iter()
        .filter(|metric| metric.label("component") == Some("network"));
    assert_eq!(
        network.filter(|metric| metric.value < 0.006).count(),
        2,
        "{metrics:?}"
    );
}

#[test]
fn fast_requests_of_other_clients_do_not_turn_into_network() {
    let server = gets(Planted {
        own: 402.0,
        ..HEALTHY
    })
    .serves("GET", 3 * REQUESTS, HEALTHY);
    diagnose(&[server], &[&phase("GET", |_| 405.0, 0.0)])
        .assert(None, &[(ApiServer, 100.0), (Unattributed, 301.0)]);
}

#[test]
fn separates_the_client_without_server_metrics() {
    let outcome = diagnose(&[], &[&phase("GET", |_| 305.0, 20.0)]);
    outcome.assert(None, &[(Client, 20.0), (Unattributed, 300.0)]);
    assert_eq!(outcome.codes, ["diagnosis/incomplete"]);
}

#[test]
fn distinguishes_the_reasons_for_client_time() {
    for (metric, advice) in [
        ("send_lag_mean", "load generator is saturated"),
        ("stream_wait_mean", "raise --conns"),
        ("cpu", "raise --client"),
    ] {
        let waiting = with_metric(phase("GET", |_| 5.0, 200.0), metric, 0.2);
        let outcome = diagnose(&[gets(HEALTHY)], &[&waiting]);
        outcome.assert(Some(Client), &[(Client, 200.0)]);
        assert!(outcome.explanation.contains(advice), "{outcome:?}");
        assert!(outcome.is_generator_limited);
    }
}

#[test]
fn network_time_names_the_server_that_the_balancer_has_avoided() {
    let server = |percent: u32| {
        let count = REQUESTS * percent / 100;
        let mut server = Server::default().serves("GET", count, HEALTHY);
        let stats = server.0.requests.entry(key("GET")).or_default();
        stats.by_code.insert("200".into(), count.into());
        server
    };
    let explain = |shares: [u32; 3]| {
        let (before, during) = (phase("GET", |_| 5.0, 0.0), phase("GET", |_| 305.0, 0.0));
        let (before_load, load) = (load(&before), load(&during));
        let before_window = window(&[34, 33, 33].map(server), &[&before]);
        let window = window(&shares.map(server), &[&during]);
        let baseline = Breakdown::new(&before_load, &before_window, None);
        Diagnosis::new(&Breakdown::new(&load, &window, Some(&baseline))).explain()
    };
    let avoided = explain([45, 10, 45]);
    assert!(
        avoided.contains("waited for the API server at server-1"),
        "{avoided}"
    );
    assert_eq!(
        explain([33, 33, 34]),
        "the network, or a proxy or load balancer"
    );
}

#[test]
fn reconnect_does_not_hide_a_wait_for_credentials() {
    let mut waiting = phase("GET", |_| 5.0, 200.0);
    waiting.counters.insert("redials".into(), 1);
    let counters = &mut waiting.series[0].counters;
    counters.insert("credential_waits".into(), REQUESTS.into());
    let outcome = diagnose(&[gets(HEALTHY)], &[&waiting]);
    assert!(outcome.explanation.contains("credentials"), "{outcome:?}");
    assert!(outcome.is_generator_limited);
}

#[test]
fn rejections_are_an_event_and_not_a_latency() {
    let mut rejected = phase("GET", |_| 8.0, 0.0);
    rejected.series[0].errors.insert("http/429".into(), 50);
    let outcome = diagnose(
        &[gets(Planted {
            own: 5.0,
            ..HEALTHY
        })],
        &[&rejected],
    );
    assert_eq!(
        (outcome.cause, &*outcome.explanation),
        (None, "requests were rejected with HTTP 429")
    );
    assert_eq!(outcome.codes, ["diagnosis/rejections"]);
}

const SLOW_SERVER: Planted = Planted {
    own: 502.0,
    ..HEALTHY
};

#[test]
fn names_a_slow_stage_instead_of_cpu_pressure() {
    for (timer, calls, title) in [
        ("authentication", 4 * REQUESTS, "authentication"),
        ("authorization", 4 * REQUESTS, "authorization"),
        ("impersonation", 4 * REQUESTS, "authorization"),
        ("ValidatingAdmissionPolicy", REQUESTS, "admission policies"),
    ] {
        // The requests of other clients pass the filters without a delay.
        let server = Server::default()
            .serves("PUT", REQUESTS, SLOW_SERVER)
            .serves("GET", 3 * REQUESTS, Planted::default())
            .stage(timer, calls, 500.0 * f64::from(REQUESTS) / f64::from(calls));
        let outcome = diagnose(&[server.cpu_saturated()], &[&phase("PUT", |_| 505.0, 0.0)]);
        outcome.assert(Some(ApiServer), &[(ApiServer, 500.0)]);
        assert_eq!(
            outcome.explanation,
            format!("the API server, which spent 500ms more in {title}")
        );
    }
}

#[test]
fn blocking_audit_is_not_network() {
    let both_events = gets(SLOW_SERVER).stage("audit", REQUESTS, 500.0);
    for (server, added_ms) in [
        (gets(HEALTHY).audits(REQUESTS, REQUESTS), 500.0),
        (
            both_events.clone().audits(2 * REQUESTS, 2 * REQUESTS),
            1000.0,
        ),
        // A log file on a slow disk.
        (both_events.audits(2 * REQUESTS, 0), 1000.0),
    ] {
        let outcome = diagnose(&[server], &[&phase("GET", |_| 5.0 + added_ms, 0.0)]);
        outcome.assert(Some(ApiServer), &[(ApiServer, added_ms)]);
        assert!(outcome.explanation.ends_with("in audit"), "{outcome:?}");
    }
}

#[test]
fn audit_time_is_not_diluted_by_requests_outside_the_period() {
    let server = gets(HEALTHY).serves("GET", REQUESTS, HEALTHY);
    let (during, after) = (phase("GET", |_| 1005.0, 0.0), phase("GET", |_| 5.0, 0.0));
    diagnose(
        &[server.audits(2 * REQUESTS, 2 * REQUESTS)],
        &[&during, &after],
    )
    .assert(Some(ApiServer), &[(ApiServer, 1000.0)]);
}

#[test]
fn batched_audit_and_other_webhooks_do_not_hide_the_network() {
    diagnose(
        &[gets(HEALTHY).audits(REQUESTS, 20)],
        &[&phase("GET", |_| 505.0, 0.0)],
    )
    .assert(Some(Network), &[(Network, 500.0)]);
    let server = Server::default().serves(
        "PUT",
        REQUESTS,
        Planted {
            webhook: 500.0,
            ..HEALTHY
        },
    );
    diagnose(
        &[server.audits(REQUESTS, REQUESTS)],
        &[&phase("PUT", |_| 1005.0, 0.0)],
    )
    .assert(None, &[(Network, 500.0), (Webhook, 500.0)]);
}

#[test]
fn signal_of_the_baseline_explains_nothing() {
    let baseline = || gets(HEALTHY).cpu_saturated();
    let server = [gets(SLOW_SERVER).cpu_saturated()];
    let mut slow = phase("GET", |_| 505.0, 0.0);
    assert_eq!(
        diagnose_against(baseline(), &server, &[&slow]).explanation,
        "the API server"
    );
    let bursts = phase("GET", |index| 5.0 + f64::from(index % 20) * 50.0, 0.0);
    diagnose_against(baseline(), &[baseline()], &[&bursts]).assert(None, &[(Unattributed, 475.0)]);
    // A saturated server does explain why a higher rate is slower.
    slow.length_ns /= 2;
    assert!(
        diagnose_against(baseline(), &server, &[&slow])
            .explanation
            .ends_with("CPU cores")
    );
}

#[test]
fn starvation_does_not_change_the_measured_etcd_time() {
    let paused = phase("GET", |index| 5.0 + f64::from(index % 20) * 100.0, 0.0);
    for (etcd, cause) in [(900.0, Some(Etcd)), (600.0, None), (400.0, Some(ApiServer))] {
        let server = gets(Planted {
            etcd: etcd + 2.0,
            ..HEALTHY
        });
        diagnose(&[server.cpu_saturated()], &[&paused])
            .assert(cause, &[(Etcd, etcd), (ApiServer, 950.0 - etcd)]);
    }
}

#[test]
fn starvation_does_not_make_a_minor_component_the_cause() {
    let planted = Planted {
        webhook: 280.0,
        etcd: 282.0,
        ..HEALTHY
    };
    let server = Server::default().serves("PUT", REQUESTS, planted);
    let bursts = phase("PUT", |index| 5.0 + f64::from(index % 20) * 100.0, 0.0);
    diagnose(&[server.cpu_saturated()], &[&bursts])
        .assert(None, &[(ApiServer, 390.0), (Etcd, 280.0), (Webhook, 280.0)]);
}

#[test]
fn time_that_was_unattributed_in_the_baseline_is_not_growth() {
    let server = gets(Planted {
        etcd: 6.0,
        ..Planted::default()
    });
    let outcome = diagnose_against(Server::default(), &[server], &[&phase("GET", |_| 8.0, 0.0)]);
    assert_eq!(outcome.cause, None);
}

#[test]
fn scheduling_latency_explains_a_wait_only_if_the_server_became_slower() {
    let bursts = phase("GET", |index| 5.0 + f64::from(index % 20) * 50.0, 0.0);
    for (own, cause) in [(2.0, None), (202.0, Some(ApiServer))] {
        let mut server = gets(Planted { own, ..HEALTHY });
        server.0.scheduler_latency = Buckets::from_counts([("0.1", 100.0), ("+Inf", 100.0)]);
        diagnose(&[server], &[&bursts]).assert(cause, &[(cause.unwrap_or(Unattributed), 475.0)]);
    }
}

#[test]
fn new_etcd_operations_count_as_etcd() {
    for (verb, operation, cause) in [
        ("GET", "getCurrentResourceVersion", Etcd),
        ("PATCH", "updateGet", Etcd),
        ("DELETE", "deleteGet", Etcd),
        ("LIST", "listStream", Etcd),
        ("POST", "notYetInvented", Etcd),
        ("LIST", "listOnlyKeys", ApiServer),
    ] {
        let mut server = Server::default().serves(verb, REQUESTS, SLOW_SERVER);
        let row = EtcdKey {
            operation: operation.into(),
            kind: "configmaps".into(),
        };
        server.0.etcd.insert(row, times(REQUESTS, 500.0));
        diagnose(&[server], &[&phase(verb, |_| 505.0, 0.0)]).assert(Some(cause), &[(cause, 500.0)]);
    }
}

#[test]
fn constant_delay_in_part_of_the_period_is_network() {
    for (delayed, delay_ms, cause) in [
        (160, 500.0, Some(Network)),
        (60, 500.0, Some(Network)),
        // Each client had one request in a paused server.
        (10, 500.0, None),
        (60, 5000.0, None),
    ] {
        let late = phase(
            "GET",
            |index| if index < delayed { 5.0 + delay_ms } else { 5.0 },
            0.0,
        );
        let added_ms = delay_ms * f64::from(delayed) / f64::from(REQUESTS);
        diagnose(&[gets(HEALTHY)], &[&late])
            .assert(cause, &[(cause.unwrap_or(Unattributed), added_ms)]);
    }
}

#[test]
fn breakdown_states_the_base_of_its_shares() {
    let server = gets(Planted {
        own: 6.0,
        ..Planted::default()
    });
    let text = diagnose(&[server], &[&phase("GET", |_| 7.0, 0.0)]).breakdown;
    assert!(
        text.contains("(4.00ms added, 2.00ms saved): API server 4.00ms (100%)"),
        "{text}"
    );
}

#[test]
fn aggregated_api_does_not_suggest_an_unscraped_server() {
    let requests = phase("GET", |_| 50.0, 0.0);
    let window = window(&[gets(HEALTHY)], &[]);
    for (group, findings) in [("metrics.k8s.io", 0), ("coordination.k8s.io", 1)] {
        let load = Load::new([&requests], |verb| {
            Some(RequestKey {
                group: group.into(),
                ..key(verb)
            })
        });
        let breakdown = Breakdown::new(&load, &window, None);
        assert_eq!(
            Diagnosis::new(&breakdown).instance_findings().count(),
            findings
        );
    }
}

/// Compares a phase with a baseline of 5 ms. Of its ten seconds, `slow_seconds` contain its slowest requests.
fn impact(
    during: &Phase,
    (median_ms, slow_seconds): (f64, u32),
    is_generator_saturated: bool,
) -> Impact {
    let before = with_metric(phase("GET", |_| 5.0, 0.0), "longest_gap", 0.06);
    let slowest = during.series[0].response_time.max_ns as f64 / 1e9;
    let period = |phase, median_ms: f64| Period {
        load: load(phase),
        medians: (0..10)
            .map(|second| (median_ms + f64::from(second % 3) * 0.1) / 1e3)
            .collect(),
        p99s: (0..10)
            .map(|second| {
                if second < slow_seconds {
                    slowest
                } else {
                    0.005
                }
            })
            .collect(),
        is_generator_saturated,
        workflows: Vec::new(),
    };
    Impact::new(&period(during, median_ms), &period(&before, 5.0))
}

#[test]
fn impact_covers_the_median_the_tail_gaps_and_unsent_requests() {
    let slow_first = |count: u32, ms: f64| {
        phase(
            "GET",
            move |index| if index < count { ms } else { 5.0 },
            0.0,
        )
    };
    let mut unsent = slow_first(2, 900.0);
    unsent.counters.insert("dropped".into(), 300);
    for (during, seconds, expected) in [
        (phase("GET", |_| 8.0, 0.0), (8.0, 0), &[][..]),
        (phase("GET", |_| 20.0, 0.0), (20.0, 0), &["p50"]),
        // The same slow requests are a few brief pauses, or a recurring delay.
        (slow_first(10, 500.0), (5.0, 3), &[]),
        (slow_first(10, 500.0), (5.0, 6), &["p99"]),
        (slow_first(60, 400.0), (5.0, 2), &["p99"]),
        (slow_first(4, 900.0), (5.0, 1), &["p99"]),
        // Seconds without responses have no median.
        (
            with_metric(slow_first(120, 3000.0), "longest_gap", 6.0),
            (5.0, 1),
            &["p50", "p99", "gap"],
        ),
        (unsent, (5.0, 1), &["p50", "p99", "errors"]),
    ] {
        assert_eq!(impact(&during, seconds, false).worsened, expected);
    }
}

#[test]
fn stray_errors_do_not_degrade_a_load() {
    for (failed, expected) in [(1, &[][..]), (8, &["errors"])] {
        let mut during = phase("GET", |_| 5.0, 0.0);
        during.series[0].failed = failed;
        assert_eq!(impact(&during, (5.0, 0), false).worsened, expected);
    }
}

#[test]
fn send_lag_invalidates_an_impact_only_if_it_is_large_next_to_the_effect() {
    let lagging = |service_ms: f64| {
        with_metric(
            phase("GET", move |_| service_ms, 40.0),
            "send_lag_mean",
            0.04,
        )
    };
    assert!(impact(&lagging(1000.0), (1040.0, 10), true).is_valid);
    assert!(!impact(&lagging(5.0), (45.0, 10), true).is_valid);
    let unchanged = phase("GET", |_| 5.0, 0.0);
    assert!(impact(&unchanged, (5.0, 0), false).is_valid);
    assert!(!impact(&unchanged, (5.0, 0), true).is_valid);
}

#[test]
fn expected_403_has_server_time_only_if_admission_denied_it() {
    let mut denied = phase("GET", |_| 5.0, 0.0);
    let counters = &mut denied.series[0].counters;
    counters.insert("status_403".into(), (REQUESTS / 2).into());
    let ambiguities = |served| {
        let server = Server::default().serves("GET", served, HEALTHY);
        let (load, window) = (load(&denied), window(&[server], &[&denied]));
        Vec::from_iter(Breakdown::new(&load, &window, None).ambiguities)
    };
    let rejected = super::breakdown::Ambiguity::RejectedRequests;
    assert!(!ambiguities(REQUESTS).contains(&rejected));
    assert_eq!(ambiguities(REQUESTS / 2), [rejected]);
}

#[test]
fn impact_counts_failed_workflows_and_all_steps_of_dropped_iterations() {
    let mut during = phase("GET", |_| 5.0, 0.0);
    during.overall.sent = REQUESTS.into();
    during
        .counters
        .insert("follow_up_steps".into(), (REQUESTS / 2).into());
    during.counters.insert("dropped".into(), 1);
    during.metrics.push(Metric {
        labels: kperf_report::labels([("name", "w"), ("reason", "check")]),
        ..Metric::new("workflow_failed", 20.0, "count")
    });
    let impact = impact(&during, (5.0, 0), false);
    assert_eq!(
        (impact.measured.failed, impact.measured.never_sent),
        (20, 2)
    );
    assert_eq!(impact.worsened, ["errors"]);
}

#[test]
fn slow_workflow_degrades_a_load_whose_requests_are_fast() {
    let requests = phase("GET", |_| 5.0, 0.0);
    for (before_ms, during_ms, is_degraded) in
        [(300, 4000, true), (300, 400, false), (10_000, 15_000, true)]
    {
        let [before, during] = [before_ms, during_ms].map(|ms| {
            let labels = kperf_report::labels([("name", "provision")]);
            kperf_results::report_builder::distribution(
                "workflow".to_owned(),
                labels,
                vec![ms * 1_000_000; 16],
                0,
            )
        });
        let period = |workflow| Period {
            load: load(&requests),
            medians: Vec::new(),
            p99s: Vec::new(),
            is_generator_saturated: false,
            workflows: vec![workflow],
        };
        let impact = Impact::new(&period(&during), &period(&before));
        assert_eq!(impact.worsened == ["p50", "workflow"], is_degraded);
        assert_eq!(impact.measured.quantile(0.5) > Some(1.0), is_degraded);
    }
}
