//! `observe` with Prometheus endpoints that have planted values and faults.

use std::{
    io::Write as _,
    sync::{Arc, Mutex, OnceLock},
    thread,
    time::{Duration, UNIX_EPOCH},
};

use flate2::{Compression, write::GzEncoder};
use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    Kperf, Port, kperf,
    metrics_endpoint::{MetricsEndpoint, Request, Response, planted_metrics},
    report_assertions::{metric, metrics},
};
use serde_json::{Value, json};

use crate::compatibility::external_tool_compatibility::http_mock::{self, Action};

const MEMORY: u64 = 64 << 20;
const MAX: (&str, &str) = ("statistic", "max");

struct Run {
    report: Value,
    log: String,
}

impl Run {
    fn with_sim(kperf: &Kperf, components: &Value) -> Self {
        Self::new(kperf, "--sim", components)
    }

    /// `respond` overrides responses of the API server. It receives the path after the namespace `shop`, and the body.
    fn with_mock(
        components: &Value,
        respond: impl Fn(&str, &str) -> (u16, String) + Send + Sync + 'static,
    ) -> Self {
        let sim = Sim::start(SimConfig {
            tls: false,
            open: true,
            seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
            ..SimConfig::default()
        })
        .unwrap();
        let address = sim.address().to_string();
        let url = http_mock::serve(move |request| {
            let Some((_, path)) = request.line.split_once("/namespaces/shop/") else {
                return Action::Forward(address.clone());
            };
            let (status, body) = respond(path, &request.body);
            Action::Respond(status, body)
        });
        let kperf = kperf!();
        kperf.write("config", &sim.kubeconfig().replace(&sim.url(), &url));
        Self::new(&kperf, "--kubeconfig=config", components)
    }

    fn new(kperf: &Kperf, target: &str, components: &Value) -> Self {
        let list = json!({"shares": 1, "staleList": {"version": "v1", "resource": "namespaces"}});
        let spec = json!({"rate": 10, "total": 30, "disableHTTP2": true, "requests": [list]});
        kperf.write(
            "load.yaml",
            &json!({"version": 1, "spec": spec}).to_string(),
        );
        let components = components.as_array().unwrap().iter();
        let flags = Vec::from_iter(components.map(|entry| format!("--observe={entry}")));
        let mut arguments = vec!["run", "load.yaml", target, "--output=json=r.json"];
        arguments.extend(flags.iter().map(String::as_str));
        let log = kperf.run(&arguments).assert_exit_code(0).text();
        Self {
            report: kperf.json("r.json"),
            log,
        }
    }

    #[track_caller]
    fn value(&self, component: &str, name: &str, labels: &[(&str, &str)]) -> f64 {
        let labels = [labels, &[("component", component)]].concat();
        metric(&self.report, name, &labels)
            .unwrap_or_else(|| panic!("no {name}{labels:?}: {}", self.log))
    }

    #[track_caller]
    fn assert_memory(&self, component: &str, bytes: u64) {
        assert_eq!(
            self.value(component, "component_memory", &[MAX]),
            bytes as f64
        );
    }

    #[track_caller]
    fn assert_warning(&self, component: &str, text: &str) {
        let findings = &self.report["findings"];
        let mut messages = findings
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|finding| finding["message"].as_str());
        assert!(
            messages.any(|message| message.contains(component) && message.contains(text)),
            "{component}, {text}: {findings:#}"
        );
    }

    #[track_caller]
    fn assert_no_data(&self, component: &str, reason: &str) {
        self.assert_warning(component, reason);
        for name in ["component_cpu", "component_memory"] {
            assert_eq!(
                metric(&self.report, name, &[("component", component)]),
                None
            );
        }
    }
}

fn planted(request: &Request) -> String {
    planted_metrics(request, 0.5, MEMORY)
}

fn gzip(text: &str) -> Response {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    Response::new(200, encoder.finish().unwrap()).with_header("content-encoding", "gzip")
}

fn process(start_time: u64, cpu: u32) -> String {
    format!(
        "process_start_time_seconds {start_time}\nprocess_cpu_seconds_total {cpu}\nprocess_resident_memory_bytes {MEMORY}\n"
    )
}

#[test]
fn reports_planted_values_without_sending_credentials() {
    let endpoint = MetricsEndpoint::start(|request| gzip(&planted(request)));
    let selectors = ["jobs_total", "job_seconds", "queue_depth"];
    let run = Run::with_sim(
        &kperf!(),
        &json!([{"name": "app", "url": endpoint.url(), "metrics": selectors}]),
    );
    let value = |name, statistic| {
        run.value(
            "app",
            "component_metric",
            &[("metric", name), ("statistic", statistic)],
        )
    };
    let (requests, jobs) = (endpoint.requests(), value("jobs_total", "count"));
    assert!(
        requests
            .iter()
            .any(|request| (100.0 * request.elapsed.as_secs_f64() - jobs).abs() <= 1.0)
    );
    assert!((run.value("app", "component_cpu_time", &[]) - 0.5 * jobs / 100.0).abs() < 0.01);
    let cores = run.value("app", "component_cpu", &[("statistic", "mean")]);
    assert!((0.35..0.65).contains(&cores), "{cores}");
    run.assert_memory("app", MEMORY);
    assert_eq!(value("queue_depth", "max"), 7.0);
    assert_eq!(value("job_seconds", "count"), jobs);
    for (statistic, seconds) in [("mean", 0.15), ("p90", 0.19)] {
        assert!(
            (value("job_seconds", statistic) - seconds).abs() < 1e-6,
            "{statistic}"
        );
    }
    for request in requests {
        assert_eq!(request.header("authorization"), None);
        assert_eq!(request.header("accept-encoding"), Some("gzip"));
    }
}

#[test]
fn reads_the_cpu_time_of_micrometer_once() {
    // Each endpoint uses 2 s of CPU time between its first two scrapes.
    let endpoint = |template: &'static str| {
        MetricsEndpoint::start(move |request| {
            template.replace('N', if request.index == 0 { "5" } else { "7" })
        })
    };
    let endpoints = [
        ("micrometer", endpoint("process_cpu_time_ns_total N.0E9\n")),
        (
            "both",
            endpoint("process_cpu_time_ns_total{app=\"a\"} N.0E9\nprocess_cpu_seconds_total N\n"),
        ),
        (
            "unsupported",
            endpoint("process_cpu_seconds_total N\nprocess_cpu_time_ns_total -1.0\n"),
        ),
    ];
    let components = endpoints
        .iter()
        .map(|(name, endpoint)| json!({"name": name, "url": endpoint.url()}));
    let run = Run::with_sim(&kperf!(), &components.collect());
    for (name, _) in endpoints {
        assert_eq!(run.value(name, "component_cpu_time", &[]), 2.0, "{name}");
    }
}

#[test]
fn counts_across_a_restart_but_not_across_processes() {
    let restart_time = OnceLock::new();
    let restarting = MetricsEndpoint::start(move |request| match request.index {
        0 => process(1000, 2),
        _ => process(
            *restart_time.get_or_init(|| UNIX_EPOCH.elapsed().unwrap().as_secs()),
            3,
        ),
    });
    let balanced = MetricsEndpoint::start(|request| match request.index % 2 {
        0 => process(1000, 2),
        _ => process(2000, 500),
    });
    let components = json!([{"name": "app", "url": restarting.url()}, {"name": "balanced", "url": balanced.url()}]);
    let run = Run::with_sim(&kperf!(), &components);
    assert_eq!(run.value("app", "component_restarts", &[]), 1.0);
    assert_eq!(run.value("app", "component_cpu_time", &[]), 3.0);
    let peak = run.value("app", "component_memory", &[MAX, ("bound", "at-least")]);
    assert_eq!(peak, MEMORY as f64);
    run.assert_warning("balanced", "several processes");
    assert_eq!(
        metric(&run.report, "component_cpu", &[("component", "balanced")]),
        None
    );
}

#[test]
fn broken_endpoints_leave_warnings_and_no_zeros() {
    let closed_port = Port::reserve().unwrap();
    let mut oversized = gzip(&format!("# {}\n", "x".repeat(64 << 10)));
    oversized.body = oversized.body.repeat(1025);
    let huge = MetricsEndpoint::start(move |_| oversized.clone());
    let protected = MetricsEndpoint::start(|_| Response::new(401, "<html>Log in</html>"));
    let moved = MetricsEndpoint::start(|request| match &*request.path {
        "/metrics" => Response::new(302, "").with_header("location", "/new"),
        _ => planted(request).into(),
    });
    let dying = MetricsEndpoint::start(|request| match request.index {
        0 | 1 => planted(request),
        _ => String::new(),
    });
    let components = json!([
        {"name": "dead", "url": format!("http://127.0.0.1:{}", closed_port.number())},
        {"name": "huge", "url": huge.url(), "interval": "1m"},
        {"name": "protected", "url": protected.url()},
        {"name": "moved", "url": moved.url()},
    ]);
    let run = Run::with_sim(&kperf!(), &components);
    run.assert_no_data("dead", "refused");
    run.assert_no_data("huge", "exceeds the limit");
    run.assert_no_data("protected", "`serviceAccount`");
    run.assert_warning("protected", "HTTP 401: Unauthorized;");
    assert!(
        run.log.contains("observe component dead yet"),
        "{}",
        run.log
    );
    run.assert_no_data("moved", "redirects are not followed");
    let run = Run::with_sim(&kperf!(), &json!([{"name": "dying", "url": dying.url()}]));
    run.assert_warning("dying", "no metrics");
    run.assert_memory("dying", MEMORY);
    for memory in metrics(&run.report, "component_memory") {
        let is_peak = memory["labels"]["statistic"] == "max";
        let bound = if is_peak { "at-least" } else { "partial" };
        assert_eq!(memory["labels"]["bound"], bound);
        assert!(memory["value"].as_f64() > Some(0.0), "{memory}");
    }
}

#[test]
fn verifies_certificates_unless_disabled() {
    let (endpoint, certificate) = MetricsEndpoint::start_tls("metrics.test", planted);
    let (kperf, url) = (kperf!(), endpoint.url());
    kperf.write("ca.pem", &certificate);
    kperf.write(
        "other.pem",
        &MetricsEndpoint::start_tls("metrics.test", planted).1,
    );
    let components = json!([
        {"name": "verified", "url": url, "tls": {"caFile": "ca.pem", "serverName": "metrics.test"}},
        {"name": "skipped", "url": url, "tls": {"insecureSkipVerify": true}},
        {"name": "wrong-name", "url": url, "tls": {"caFile": "ca.pem"}},
        {"name": "wrong-ca", "url": url, "tls": {"caFile": "other.pem", "serverName": "metrics.test"}},
        {"name": "plain", "url": url.replace("https", "http")},
    ]);
    let run = Run::with_sim(&kperf, &components);
    run.assert_memory("verified", MEMORY);
    run.assert_memory("skipped", MEMORY);
    assert!(!run.log.contains("bypassed"), "{}", run.log);
    run.assert_no_data("wrong-name", "`tls.serverName`");
    run.assert_no_data("wrong-ca", "`tls.caFile`");
    run.assert_no_data("plain", "if the port serves HTTPS");
}

#[test]
fn sends_a_short_lived_token_and_never_prints_it() {
    const TOKEN: &str = "planted-token-of-the-reader";
    let (endpoint, _) = MetricsEndpoint::start_tls("localhost", |_| {
        Response::new(403, format!("rejected {TOKEN}"))
    });
    let token_requests = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&token_requests);
    let components = json!([{"name": "app", "url": endpoint.url(), "serviceAccount": "shop/reader", "tls": {"insecureSkipVerify": true}}]);
    let run = Run::with_mock(&components, move |path, body| {
        log.lock().unwrap().push(format!("{path} {body}"));
        (201, json!({"status": {"token": TOKEN}}).to_string())
    });
    assert_eq!(
        *token_requests.lock().unwrap(),
        [r#"serviceaccounts/reader/token {"spec":{"expirationSeconds":600}}"#]
    );
    assert_eq!(
        endpoint.requests()[0].header("authorization"),
        Some(&*format!("Bearer {TOKEN}"))
    );
    run.assert_no_data("app", "ClusterRole");
    assert!(!format!("{}{}", run.log, run.report).contains(TOKEN));
}

fn service() -> String {
    let ports = json!([{"name": "web", "port": 80}, {"name": "stats", "port": 90, "targetPort": "metrics"}]);
    json!({"spec": {"selector": {"app": "shop"}, "ports": ports}}).to_string()
}

/// The port `metrics` is 8080 in the first pod, 8081 in the second, and so on.
fn pod_list(names: &[&str]) -> String {
    let pods = names.iter().zip(8080..).map(|(name, port)| {
        json!({
            "metadata": {"name": name, "uid": name},
            "spec": {"containers": [{"ports": [{"containerPort": 80}, {"name": "metrics", "containerPort": port}]}]},
            "status": {"phase": "Running"},
        })
    });
    json!({"metadata": {"resourceVersion": "1"}, "items": Vec::from_iter(pods)}).to_string()
}

#[test]
fn scrapes_every_replica_of_a_service_despite_a_slow_one() {
    let replica = |is_leader| {
        format!(
            "{}leader_election_master_status {is_leader}\n",
            process(1000, 1)
        )
    };
    let components = json!([{"name": "app", "service": "shop/front:stats"}]);
    let run = Run::with_mock(&components, move |path, _| match path {
        "services/front" => (200, service()),
        "pods" => (200, pod_list(&["standby", "leader", "slow"])),
        "pods/standby:8080/proxy/metrics" => (200, replica(0)),
        "pods/leader:8081/proxy/metrics" => (200, replica(1)),
        _ => {
            thread::sleep(Duration::from_secs(60));
            (504, String::new())
        }
    });
    run.assert_memory("app", 2 * MEMORY);
    run.assert_warning("app", "slow: timed out");
    for (instance, value) in [("leader", 1.0), ("standby", 0.0)] {
        assert_eq!(
            run.value("app", "component_leader", &[("instance", instance)]),
            value
        );
    }
}

#[test]
fn quantile_is_the_highest_of_all_series_and_replicas() {
    let summary = |seconds: [&str; 3]| {
        let series = ["a", "b", "idle"].into_iter().zip(seconds);
        series
            .map(|(queue, value)| {
                format!("sync_seconds{{queue=\"{queue}\",quantile=\"0.99\"}} {value}\n")
            })
            .fold(process(1000, 1), |text, line| text + &line)
    };
    let selectors = ["sync_seconds{quantile=\"0.99\"}"];
    let components = json!([{"name": "app", "service": "shop/front:stats", "metrics": selectors}]);
    let run = Run::with_mock(&components, move |path, _| match path {
        "services/front" => (200, service()),
        "pods" => (200, pod_list(&["first", "second"])),
        "pods/first:8080/proxy/metrics" => (200, summary(["0.1", "0.2", "NaN"])),
        _ => (200, summary(["0.25", "0.1", "NaN"])),
    });
    for statistic in ["mean", "max"] {
        assert_eq!(
            run.value("app", "component_metric", &[("statistic", statistic)]),
            0.25
        );
    }
}

#[test]
fn ignores_duplicate_series_and_uses_the_timestamps_of_samples() {
    let duplicates = MetricsEndpoint::start(|request| planted(request).repeat(2));
    // Two processes use 0.5 and 0.1 cores. Their samples are refreshed in turn.
    let cached = MetricsEndpoint::start(|_| {
        let now_ms = UNIX_EPOCH.elapsed().unwrap().as_millis();
        let series = [(0.5, 0), (0.1, 500)].map(|(cores, offset_ms)| {
            let at_ms = now_ms - (now_ms + offset_ms) % 1000;
            let seconds = cores * (at_ms % 1_000_000_000) as f64 / 1e3;
            format!("process_cpu_seconds_total{{cores=\"{cores}\"}} {seconds} {at_ms}\n")
        });
        series.concat()
    });
    let components = json!([
        {"name": "duplicates", "url": duplicates.url(), "metrics": ["job_seconds", "queue_depth"]},
        {"name": "cached", "url": cached.url(), "interval": "100ms"},
    ]);
    let run = Run::with_sim(&kperf!(), &components);
    for (name, statistic, expected) in [
        ("job_seconds", "mean", 0.15),
        ("job_seconds", "p99", 0.199),
        ("queue_depth", "max", 7.0),
    ] {
        let value = run.value(
            "duplicates",
            "component_metric",
            &[("metric", name), ("statistic", statistic)],
        );
        assert!(
            (value - expected).abs() < 1e-6,
            "{name} {statistic}: {value}"
        );
    }
    // The mean is also a minimum of the peak, and depends on where the period starts.
    let mean = run.value("cached", "component_cpu", &[("statistic", "mean")]);
    let peak = run.value("cached", "component_cpu", &[MAX]);
    assert!((peak - mean.max(0.6)).abs() < 1e-3, "{mean}, {peak}");
}

#[test]
fn falls_back_to_the_proxy_of_a_service() {
    let names = ["unreadable", "without-selector", "without-pod-proxy"];
    let components = names.map(|name| json!({"name": name, "service": format!("shop/{name}:90")}));
    let run = Run::with_mock(&json!(components), |path, _| match path {
        "services/without-selector" => {
            (200, json!({"spec": {"ports": [{"port": 90}]}}).to_string())
        }
        "services/without-pod-proxy" => (200, service()),
        "pods" => (200, pod_list(&["front"])),
        _ if path.starts_with("services/") && path.ends_with(":90/proxy/metrics") => {
            (200, process(1000, 1))
        }
        _ => (403, String::new()),
    });
    for name in names {
        run.assert_memory(name, MEMORY);
    }
    assert!(
        !run.report["findings"].to_string().contains("HTTP 403"),
        "{}",
        run.log
    );
}

#[test]
fn reuses_connections_after_probing_for_a_load_balancer() {
    let endpoint = MetricsEndpoint::start(|request| {
        gzip(&planted(request)).with_header("connection", "keep-alive")
    });
    let components = json!([{"name": "app", "url": endpoint.url(), "interval": "100ms"}]);
    Run::with_sim(&kperf!(), &components).assert_memory("app", MEMORY);
    for request in endpoint.requests() {
        assert_eq!(request.reuses_connection, request.index >= 8, "{request:?}");
    }
}

#[test]
fn unreliable_series_leave_bounds_and_warnings() {
    let endpoint = MetricsEndpoint::start(|request| {
        process(1000, 1)
            + match request.index {
                0 => "gone_total 1\nnan_total 1\n",
                1 => "gone_total 4\nnan_total 4\nlate_total 1000000\n",
                _ => "nan_total NaN\nlate_total 1000003\n",
            }
    });
    let selectors = ["gone_total", "nan_total", "late_total", "up{typo=\"a\"}"];
    let run = Run::with_sim(
        &kperf!(),
        &json!([{"name": "app", "url": endpoint.url(), "metrics": selectors}]),
    );
    for name in &selectors[..3] {
        let labels = [("metric", *name), ("statistic", "count")];
        assert_eq!(run.value("app", "component_metric", &labels), 3.0, "{name}");
    }
    for metric in metrics(&run.report, "component_metric") {
        assert!(metric["labels"]["bound"].is_string(), "{metric}");
    }
    for selector in selectors {
        run.assert_warning("app", selector);
    }
}

#[test]
fn counter_without_a_series_for_an_outcome_has_counted_zero() {
    let endpoint = MetricsEndpoint::start(|request| {
        let first_error = match request.index {
            0 => "",
            _ => "calls_total{code=\"500\",method=\"PUT\"} 2\n",
        };
        process(1000, 1)
            + "calls_total{code=\"200\",method=\"PUT\"} 7\nqueue{result=\"ok\"} 1\n"
            + "sync_seconds_sum{result=\"ok\"} 1\nsync_seconds_count{result=\"ok\"} 1\n"
            + first_error
    });
    let cases = [
        (r#"calls_total{code="409"}"#, Some(0.0)),
        (r#"calls_total{code="409",method="PUT"}"#, Some(0.0)),
        (r#"sync_seconds{result="error"}"#, Some(0.0)),
        (r#"calls_total{code="500"}"#, Some(2.0)),
        (r#"calls_total{code="409",method="PUTT"}"#, None),
        (r#"calls_total{result="409"}"#, None),
        (r#"queue{result="error"}"#, None),
    ];
    let selectors = cases.map(|(selector, _)| selector);
    let run = Run::with_sim(
        &kperf!(),
        &json!([{"name": "app", "url": endpoint.url(), "metrics": selectors}]),
    );
    for (selector, expected) in cases {
        let count = metrics(&run.report, "component_metric")
            .into_iter()
            .find(|metric| {
                let labels = serde_json::from_value(metric["labels"].clone()).unwrap();
                run_result::component::selector(&labels).as_deref() == Some(selector)
            });
        let count = count.inspect(|count| assert_eq!(count["labels"]["statistic"], "count"));
        assert_eq!(
            count.and_then(|count| count["value"].as_f64()),
            expected,
            "{selector}"
        );
    }
}

#[test]
fn counter_reset_and_stale_gauge_leave_bounds() {
    let counter = |later: u32| {
        MetricsEndpoint::start(move |request| {
            let count = if request.index == 0 { 500 } else { later };
            format!("errors_total {count}\n")
        })
    };
    let (reset, steady) = (counter(0), counter(500));
    let stale = MetricsEndpoint::start(|_| {
        let now_ms = UNIX_EPOCH.elapsed().unwrap().as_millis();
        format!("depth 1 {}\n", now_ms - 2500)
    });
    let components = json!([
        {"name": "reset", "url": reset.url(), "metrics": ["errors_total"]},
        {"name": "steady", "url": steady.url(), "metrics": ["errors_total"]},
        {"name": "stale", "url": stale.url(), "metrics": ["depth"]},
    ]);
    let run = Run::with_sim(&kperf!(), &components);
    let at_least = ("bound", "at-least");
    assert_eq!(run.value("reset", "component_restarts", &[at_least]), 0.0);
    let bounded = [("component", "steady"), at_least];
    assert_eq!(metric(&run.report, "component_restarts", &bounded), None);
    for gauge in metrics(&run.report, "component_metric") {
        let labels = &gauge["labels"];
        assert!(
            labels["component"] != "stale" || labels["bound"].is_string(),
            "{gauge}"
        );
    }
}

#[test]
fn deleted_pod_leaves_a_warning() {
    let scraped = OnceLock::new();
    let components = json!([{"name": "app", "pod": "shop/front:8080"}]);
    let run = Run::with_mock(&components, move |path, _| match path {
        "pods" if scraped.get().is_some() => (200, pod_list(&[])),
        "pods" => (200, pod_list(&["front"])),
        _ => (200, scraped.get_or_init(|| process(1000, 1)).clone()),
    });
    run.assert_warning("app", "the pod does not exist");
    run.value("app", "component_memory", &[MAX, ("bound", "at-least")]);
}
