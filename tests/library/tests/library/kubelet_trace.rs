//! Compares the generator `kubelets` with the trace of a real kubelet. The generator runs in this process, in virtual time.

use std::collections::{BTreeMap, BTreeSet};

use kperf_engine::request::{ExchangeKind, Outcomes, Template};
use kperf_formats::go_duration;
use kperf_generator::Generator;
use kperf_input::plugins::PluginLoader;
use kperf_runtime::{OpenContext, Runtime, RuntimeConfig};
use kperf_tests::{
    kperf,
    kubelet_trace::{self, OMITTED, Request},
    plugin_cache_dir,
};
use serde_json::json;

const NODES: usize = 10;
/// Long enough for a renewal of the longest watches.
const DURATION_NS: u64 = 3700 * 1_000_000_000;
const LATENCY_NS: u64 = 5_000_000;
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

fn open_generator() -> Generator {
    let runtime = Runtime::new(RuntimeConfig {
        cache_dir: Some(plugin_cache_dir()),
        ..RuntimeConfig::default()
    })
    .unwrap();
    let source = PluginLoader::default().resolve("kubelets").unwrap();
    let plugin = runtime.load(&source.label, &source.bytes).unwrap();
    // Impersonation shows which node sends a request.
    let config = json!({"nodes": NODES, "objects": 2, "impersonate": true});
    let config = plugin.resolve_config(Some(config)).unwrap();
    let context = OpenContext {
        shards: 1,
        ..OpenContext::default()
    };
    Generator::open(&plugin, context, &config).unwrap()
}

fn verb(template: &Template) -> &'static str {
    match (template.method.as_str(), template.kind) {
        (_, ExchangeKind::Watch { .. }) => "watch",
        ("GET", _) => "list",
        ("POST", _) => "create",
        ("PUT", _) => "update",
        ("PATCH", _) => "patch",
        (method, _) => panic!("unexpected method {method}"),
    }
}

/// Audit logs have no headers. These are from `setContentTypeForClient` in `cmd/kubelet/app/server.go`.
fn assert_encoding(template: &Template, body: &[u8]) {
    assert_eq!(
        template.headers["accept"],
        format!("{PROTOBUF},application/json")
    );
    let (content_type, start): (_, &[u8]) = match verb(template) {
        "create" | "update" => (PROTOBUF, b"k8s\0"),
        "patch" => ("application/strategic-merge-patch+json", b"{"),
        _ => return assert!(body.is_empty()),
    };
    assert_eq!(template.headers["content-type"], content_type);
    assert!(body.starts_with(start));
}

fn timeout_seconds(watch: &Request) -> u64 {
    watch.parameter("timeoutSeconds").unwrap().parse().unwrap()
}

/// Identifies a list and its watches.
fn reflector(request: &Request) -> (&str, Option<&str>) {
    let path = request.uri.split('?').next().unwrap();
    (path, request.parameter("fieldSelector"))
}

/// Runs the generator against a server that accepts every request, and closes each watch at its timeout. Returns the
/// requests of each node.
fn generate() -> BTreeMap<String, Vec<Request>> {
    let mut generator = open_generator();
    let mut requests = BTreeMap::<String, Vec<Request>>::new();
    let mut responses = BTreeMap::new();
    let mut last_versions = BTreeMap::new();
    let (mut now_ns, mut last_sent_ns, mut version) = (0, 0, 0_u64);
    while now_ns < DURATION_NS {
        let batch = generator.next(16).unwrap();
        if batch.count == 0 {
            let ((end_ns, _), outcomes) = responses.pop_first().unwrap();
            now_ns = end_ns;
            generator.observe(outcomes).unwrap();
            continue;
        }
        let times_ns = generator.schedule(batch.count).unwrap();
        assert_eq!(times_ns.len(), batch.count as usize);
        for (row, sent_ns) in batch.rows().zip(times_ns) {
            let template = &generator.templates()[row.template as usize];
            assert_encoding(template, batch.bytes(&row.body));
            let user = template.headers["impersonate-user"].to_str().unwrap();
            let node = user.strip_prefix("system:node:").unwrap();
            let request = Request {
                seconds: sent_ns as f64 / 1e9,
                verb: verb(template).to_owned(),
                uri: String::from_utf8_lossy(batch.bytes(&row.path)).replace(node, "$node"),
            };
            assert!(sent_ns >= now_ns, "scheduled in the past: {request:?}");
            assert!(sent_ns > last_sent_ns, "sent in a burst: {request:?}");
            last_sent_ns = sent_ns;

            version += 1;
            let key = format!("{node} {:?}", reflector(&request));
            let last_version = last_versions.insert(key, version.to_string());
            let mut end_ns = sent_ns + LATENCY_NS;
            if request.verb == "watch" {
                assert_eq!(
                    request.parameter("resourceVersion"),
                    last_version.as_deref()
                );
                end_ns += timeout_seconds(&request) * 1_000_000_000;
            }
            let captured = json!([version.to_string()]).to_string().into_bytes();
            let outcomes = Outcomes {
                count: 1,
                tag: vec![row.tag],
                template: vec![row.template],
                status: vec![200],
                service_ns: vec![LATENCY_NS],
                capture_len: vec![captured.len() as u32],
                arena: captured,
                ..Outcomes::default()
            };
            responses.insert((end_ns, version), outcomes);
            requests.entry(node.to_owned()).or_default().push(request);
        }
    }
    requests
}

/// The seconds between consecutive requests of an operation.
fn intervals(requests: &[Request], operation: &str) -> Vec<f64> {
    let matching = requests
        .iter()
        .filter(|request| request.operation() == operation);
    let times: Vec<f64> = matching.map(|request| request.seconds).collect();
    times.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

/// Asserts that each collection is listed once, and that each watch is renewed at most `max_gap` seconds after its
/// timeout. Returns the operations that were renewed.
fn assert_watch_renewals(requests: &[Request], max_gap: f64) -> BTreeSet<String> {
    let mut previous = BTreeMap::new();
    let mut renewed = BTreeSet::new();
    for request in requests {
        if request.verb == "list" {
            assert!(
                previous.insert(reflector(request), request).is_none(),
                "{request:?}"
            );
        } else if request.verb == "watch" {
            let seconds = timeout_seconds(request);
            let min_seconds = if request.is_in_pod_namespace() {
                1800
            } else {
                300
            };
            assert!(
                (min_seconds..2 * min_seconds).contains(&seconds),
                "{request:?}"
            );
            if let Some(timeout) = request.parameter("timeout") {
                assert_eq!(timeout, go_duration::format(seconds * 1_000_000_000));
            }
            let previous = previous.insert(reflector(request), request).unwrap();
            if previous.verb == "watch" {
                let gap = request.seconds - previous.seconds - timeout_seconds(previous) as f64;
                assert!((0.0..max_gap).contains(&gap), "{gap} s before {request:?}");
                renewed.insert(request.operation());
            }
        }
    }
    renewed
}

#[test]
fn generator_sends_the_requests_of_a_real_kubelet() {
    let recorded = kubelet_trace::recorded();
    kubelet_trace::assert_startup_order(&recorded);
    let mut renewed = assert_watch_renewals(&recorded, 1.0);
    renewed.retain(|operation| !OMITTED.contains(&operation.as_str()));
    // These watches outlast the trace.
    renewed.extend(["watch configmaps", "watch secrets"].map(str::to_owned));
    let lease_interval = |requests: &[Request]| {
        let intervals = intervals(requests, "update leases");
        intervals.iter().sum::<f64>() / intervals.len() as f64
    };
    // The first reports follow changes of the status, with a random delay.
    let status_interval =
        |requests: &[Request]| intervals(requests, "patch nodes/status").pop().unwrap();

    let nodes = generate();
    assert_eq!(nodes.len(), NODES);
    for generated in nodes.values() {
        assert_eq!(
            kubelet_trace::patterns(generated),
            kubelet_trace::patterns(&recorded)
        );
        let omitted = &kubelet_trace::operations(&recorded) - &kubelet_trace::operations(generated);
        assert_eq!(omitted, OMITTED.iter().map(ToString::to_string).collect());
        kubelet_trace::assert_startup_order(generated);
        // A renewal is sent after the requests of the next 11 seconds.
        assert_eq!(assert_watch_renewals(generated, 11.1), renewed);
        for (ratio, tolerance) in [
            (lease_interval(generated) / lease_interval(&recorded), 0.01),
            // A kubelet checks only every ten seconds whether a report is due.
            (
                status_interval(generated) / status_interval(&recorded),
                0.04,
            ),
        ] {
            assert!((ratio - 1.0).abs() < tolerance, "{ratio}");
        }
    }
}

#[test]
fn runners_may_read_secrets_only_with_objects() {
    let kperf = kperf!();
    for objects in [0, 1] {
        let request =
            json!({"shares": 1, "plugin": "kubelets", "config": {"nodes": 1, "objects": objects}});
        let spec = json!({"conns": 1, "client": 6, "duration": 5, "requests": [request]});
        let group = json!({"count": 1, "loadProfile": {"version": 1, "specs": [spec]}});
        kperf.write("group.yaml", &group.to_string());
        let sim = kperf.start_sim(&[]);
        let command = "rg run --wait --runnergroup=group.yaml --runner-image=x --affinity=no=node --kubeconfig";
        let arguments: Vec<&str> = command.split(' ').chain([sim.kubeconfig()]).collect();
        let mut launcher = kperf.start(&arguments);
        let line = launcher.wait_for_stderr_line("the group", |line| {
            line.contains("service account permissions")
        });
        assert!(line.contains("update,patch:leases"), "{line}");
        assert_eq!(line.contains("secrets"), objects > 0, "{line}");
    }
}

#[test]
fn impersonates_fewer_nodes_than_threads() {
    let command = "run --plugin kubelets --set nodes=1 --set impersonate=true --grant impersonate:users --shards 2 \
                   --conns 2 --client 10 --duration 1s --sim";
    let arguments: Vec<&str> = command.split_whitespace().collect();
    kperf!().run(&arguments).assert_exit_code(0);
}

#[test]
fn limit_of_impersonated_nodes_is_per_thread() {
    let command =
        "run --plugin kubelets --set impersonate=true --conns 2 --client 10 --total 10 --sim";
    for (flags, exit_code) in [
        ("--set nodes=2500 --shards 1", 0),
        ("--set nodes=2501 --shards 1 --dry-run", 2),
        ("--set nodes=2501 --shards 2 --dry-run", 0),
        ("--set nodes=2501 --shards 2", 0),
    ] {
        let arguments: Vec<&str> = command.split(' ').chain(flags.split(' ')).collect();
        kperf!().run(&arguments).assert_exit_code(exit_code);
    }
}
