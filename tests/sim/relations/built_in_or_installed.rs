//! Built-in or installed: a built-in benchmark, and its copy as a third-party file with grants, send the same requests and
//! have the same measured period, metrics, threshold results and summary.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::Mutex,
    thread,
};

use kperf_runtime::{PluginManifest, World};
use kperf_tests::{Kperf, kperf, metrics_endpoint::MetricsEndpoint, report_assertions::metric};
use serde_json::{Value, json};

use super::{
    Violations,
    audit_log::{AuditLog, Request},
    check_rows_with_concurrency,
    execution::{Execution, Outcome, items},
    scenario::{Kind, Scenario},
};

/// A busy machine causes differences too, but not the same one in every attempt.
const ATTEMPTS: usize = 5;
/// Each row has two concurrent runs.
const CONCURRENCY: usize = 3;
/// An empty custom section named `copy`, which changes the digest of a component.
const CUSTOM_SECTION: &[u8] = b"\x00\x05\x04copy";

/// The grants that a copy needs besides those that it declares. A built-in benchmark may choose any name and any labels for its
/// namespaces, and use any kind in them.
const NAMESPACE_GRANTS: [&str; 2] = ["*:*.*", "create:namespaces/privileged"];

/// The permissions that a third-party plugin cannot be granted, each with parts of the observations that differ without it.
const EXEMPTIONS: &[(&str, &[&str])] = &[
    (
        "reading environment variables",
        &[
            "requests environment variables",
            "do not receive; pass values",
            "summary line `Warnings`",
        ],
    ),
    // The host finds out which namespaces exist, to check the grants before the first write.
    (
        "starting without a check of its grants",
        &["request get namespaces"],
    ),
];

/// The labels of metrics that have a port or a time, or that depend on the measured value.
const VARYING_LABELS: [&str; 5] = ["instance", "at", "length", "bound", "quantile"];

/// The operator benchmark reads the requests through the keys `groups` and `costs` of its observer.
const CONTROLLER_METRICS: &str = r#"process_cpu_seconds_total 1
process_resident_memory_bytes 1e8
rest_client_requests_total{code="200",method="PUT"} 1
"#;

enum Input {
    /// The file of the other relations.
    File(Kind),
    Config(Value),
}

fn input(benchmark: &str) -> Input {
    let load = |mut config: Value| {
        config["runners"] = json!(1);
        config["rate"] = json!(8);
        config["total"] = json!(8);
        Input::Config(config)
    };
    match benchmark {
        "incident" => Input::File(Kind::Incident),
        "kube_burner" => Input::File(Kind::KubeBurner),
        "kubevirt_density" => Input::File(Kind::Perfscale),
        "operator" => Input::File(Kind::Operator),
        "pod_startup_latency" => Input::File(Kind::ClusterLoader2),
        "search" => {
            let request = json!({"shares": 1, "staleList": {"version": "v1", "resource": "nodes"}});
            Input::Config(json!({
                "profile": {"version": 1, "specs": [{"requests": [request]}]},
                "from": 8, "to": 8, "stepSeconds": 3, "limits": ["response p50 > 1ns"],
            }))
        }
        "cilium_cr_list" => load(json!({"numCiliumIdentities": 2, "numCiliumEndpoints": 2})),
        "list_configmaps" => load(json!({"configmapAmount": 2, "size": 1})),
        "node10_job1_pod100" | "node10_job1_pod1k" | "node100_job1_pod3k" | "warmup" => {
            load(json!({"nodes": 1, "pods": 2}))
        }
        "node100_job10_pod10k" => {
            load(json!({"nodes": 1, "jobs": 6, "podsPerJob": 1, "parallelism": 1}))
        }
        "node100_pod10k" => load(json!({"nodes": 1, "deployments": 1, "pods": 2})),
        "read_update" => load(json!({"readUpdateConfigmapTotal": 2})),
        "timeseries_replay" => Input::Config(json!({"duration": 3, "runners": 1})),
        _ => panic!("the built-in benchmark {benchmark} needs an input"),
    }
}

fn manifest(benchmark: &str) -> PluginManifest {
    let json = kperf_plugins::find(benchmark).unwrap().manifest_json();
    PluginManifest::from_json(benchmark, &json).unwrap()
}

#[test]
fn third_party_copy_agrees_with_built_in_benchmark() {
    let names = kperf_plugins::all().iter().map(|plugin| plugin.name);
    let mut rows: Vec<_> = names
        .filter(|name| manifest(name).world == World::Benchmark)
        .collect();
    // The slowest row starts first.
    rows.sort_by_key(|name| *name != "incident");
    check_rows_with_concurrency(CONCURRENCY, &rows, &rows, |benchmark, violations| {
        compile_copy(benchmark);
        let mut differences = compare(benchmark, violations);
        for _ in 1..ATTEMPTS {
            if !differences.is_empty() {
                // A count may vary between attempts, although the difference persists.
                let without_numbers =
                    |text: &String| text.replace(|c: char| c.is_ascii_digit(), "");
                let repeated =
                    BTreeSet::from_iter(compare(benchmark, violations).iter().map(without_numbers));
                differences.retain(|text| repeated.contains(&without_numbers(text)));
            }
        }
        violations.messages.extend(differences);
    });
}

fn is_exempt(observation: &str) -> bool {
    let mut parts = EXEMPTIONS.iter().flat_map(|(_, parts)| *parts);
    parts.any(|part| observation.contains(part))
}

fn write_copy(kperf: &Kperf, benchmark: &str) {
    let component = kperf_plugins::find(benchmark).unwrap().wasm();
    fs::write(
        kperf.path("copy.wasm"),
        [&component, CUSTOM_SECTION].concat(),
    )
    .unwrap();
}

/// Compiles one copy at a time, because the scenarios share their code and then find it in the cache.
fn compile_copy(benchmark: &str) {
    static COMPILER: Mutex<()> = Mutex::new(());
    let kperf = kperf!();
    write_copy(&kperf, benchmark);
    let guard = COMPILER.lock().unwrap();
    let output = kperf
        .command(&["plugin", "compile", "./copy.wasm"])
        .output();
    drop(guard);
    assert!(output.as_ref().unwrap().status.success(), "{output:?}");
}

fn compare(benchmark: &str, violations: &mut Violations) -> BTreeSet<String> {
    let [(built_in, first), (copy, second)] = thread::scope(|scope| {
        let runs = [false, true].map(|is_copy| scope.spawn(move || run(benchmark, is_copy)));
        runs.map(|run| run.join().unwrap())
    });
    violations.record(&first.output);
    violations.record(&second.output);
    let mut differences = BTreeSet::new();
    for (name, own, other) in [("built-in", &built_in, &copy), ("copy", &copy, &built_in)] {
        let unmatched = own.difference(other).filter(|text| !is_exempt(text));
        differences.extend(unmatched.map(|text| format!("only the {name} has {text}")));
    }
    // Runs that fail before their measurement would agree too.
    if first.report["overall"]["succeeded"].as_u64() < Some(1) {
        differences.insert("the built-in benchmark has measured nothing".to_owned());
    }
    differences
}

/// Returns the observations of one run.
fn run(benchmark: &str, is_copy: bool) -> (BTreeSet<String>, Outcome) {
    let controller = MetricsEndpoint::start(|_| CONTROLLER_METRICS.to_owned());
    let mut execution = match input(benchmark) {
        Input::File(kind) => {
            let mut execution = Execution::prepare(Scenario::new(kind, &[]));
            add_declared_input(&execution.kperf, kind, &controller.url());
            execution.arguments.push("--lenient".to_owned());
            execution
        }
        Input::Config(config) => {
            let mut execution = Execution::prepare(Scenario::new(Kind::Bench, &[]));
            execution.kperf.write("test.yaml", &config.to_string());
            // Replaces `bench NAME`, which runs only scenarios.
            execution.arguments.splice(..2, ["run".to_owned()]);
            execution
        }
    };
    let probe = start_period_probe(&execution.kperf);
    let plugin = if is_copy { "./copy.wasm" } else { benchmark };
    execution.arguments.extend([
        format!("--plugin={plugin}"),
        format!("--observe=period={}", probe.url()),
        format!("--allow-url={}", controller.url()),
        "--files=.".to_owned(),
    ]);
    if is_copy {
        write_copy(&execution.kperf, benchmark);
        let wanted = manifest(benchmark).wanted_grants;
        let grants = wanted.iter().map(String::as_str).chain(NAMESPACE_GRANTS);
        execution.grants = grants.map(|grant| format!("--grant={grant}")).collect();
    }
    let outcome = execution.run(&mut Violations::default());
    assert!(outcome.report.is_object(), "{:?}", outcome.output);
    let mut observations = describe_requests(&outcome);
    observations.extend(describe_period(&outcome));
    observations.extend(describe_report(&outcome.report));
    observations.extend(describe_summary(&outcome.output.stdout));
    observations.push(format!("exit code {:?}", outcome.output.code));
    let run_id = outcome.report["run_id"].as_str().unwrap_or("$run");
    let observations = observations.iter().map(|text| text.replace(run_id, "$run"));
    (observations.collect(), outcome)
}

/// Adds input that the host reads as the plugin's manifest declares.
fn add_declared_input(kperf: &Kperf, kind: Kind, controller_url: &str) {
    let text = fs::read_to_string(kperf.path("test.yaml")).unwrap();
    let text = match kind {
        Kind::Incident => text.replace(
            r#""verb":"create""#,
            r#""verb":"create","query":{"fieldManager":1.30}"#,
        ),
        Kind::Operator => {
            let mut file: Value = serde_json::from_str(&text).unwrap();
            file["metrics"] = json!({"url": controller_url});
            file.to_string()
        }
        Kind::KubeBurner | Kind::ClusterLoader2 => text + "\n---\nignored: true\n",
        _ => text,
    };
    kperf.write("test.yaml", &text);
}

/// The number of reads depends on how long a benchmark polls, so only the writes are counted.
fn describe_requests(outcome: &Outcome) -> Vec<String> {
    let requests = outcome
        .requests
        .iter()
        .filter(|request| request.is_from_run);
    let mut counts = BTreeMap::new();
    for request in requests {
        let Request {
            verb,
            resource,
            uri,
            ..
        } = request;
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        let target = match resource.as_str() {
            "" => path.to_owned(),
            _ if request.is_write() => format!("{resource}?{query}"),
            _ => resource.clone(),
        };
        let mode = if uri.contains("dryRun=All") {
            "dry run"
        } else {
            "request"
        };
        *counts.entry(format!("{mode} {verb} {target}")).or_insert(0) +=
            u32::from(request.is_write());
    }
    let counted = counts.iter().filter(|(_, writes)| **writes > 0);
    let counted = counted.map(|(kind, writes)| format!("{kind}, {writes} times"));
    counted.chain(counts.keys().cloned()).collect()
}

/// The verbs and resources of the run's writes, in the order of their first occurrence.
fn kinds_of_write(requests: &[Request]) -> Vec<String> {
    let mut kinds = Vec::new();
    for request in requests {
        let kind = format!("{} {}", request.verb, request.resource);
        if request.is_from_run && request.is_write() && !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    kinds
}

/// Starts a component whose CPU counter has one bit for each kind of write so far. Its CPU time in the report therefore has
/// the bits of the kinds that began in the measured period.
fn start_period_probe(kperf: &Kperf) -> MetricsEndpoint {
    let log = Mutex::new(AuditLog::open(&kperf.path("audit.log")));
    MetricsEndpoint::start(move |_| {
        let kinds = kinds_of_write(log.lock().unwrap().read()).len();
        let seconds = 1_u64 << kinds;
        format!("process_cpu_seconds_total {seconds}\nprocess_resident_memory_bytes 1e8\n")
    })
}

fn describe_period(outcome: &Outcome) -> Vec<String> {
    let bits = metric(
        &outcome.report,
        "component_cpu_time",
        &[("component", "period")],
    );
    let bits = bits.unwrap_or_default().round() as u64;
    let kinds = kinds_of_write(&outcome.requests).into_iter().enumerate();
    let measured = kinds.filter(|(index, _)| (bits >> index) & 1 == 1);
    measured
        .map(|(_, kind)| format!("{kind} in the measured period"))
        .collect()
}

fn describe_report(report: &Value) -> Vec<String> {
    let mut observations = vec![format!("result {}", report["answer"]["outcome"])];
    let mut add = |list: &str, pointers: &[&str]| {
        for item in items(&report[list]) {
            let values = pointers.iter().filter_map(|pointer| item.pointer(pointer));
            observations.push(format!("{list} {}", Value::from_iter(values.cloned())));
        }
    };
    add("phases", &["/name", "/overall/sent", "/overall/succeeded"]);
    add("distributions", &["/name", "/labels", "/times/count"]);
    add("thresholds", &["/expression", "/passed"]);
    for metric in items(&report["metrics"]) {
        // The measured latencies determine which buckets the report names.
        if metric["name"] == "server_bucket_boundary" {
            continue;
        }
        let mut labels = metric["labels"].as_object().cloned().unwrap_or_default();
        labels.retain(|key, _| !VARYING_LABELS.contains(&key.as_str()));
        observations.push(format!(
            "metric {}",
            json!([metric["name"], metric["unit"], labels])
        ));
    }
    for finding in items(&report["findings"]) {
        // The other messages have measured values.
        let message = (finding["code"] == "input/warning").then_some(&finding["message"]);
        observations.push(format!(
            "finding {}",
            json!([finding["code"], finding["severity"], message])
        ));
    }
    observations
}

/// The words of each line, without the measured values and their units.
fn describe_summary(summary: &str) -> Vec<String> {
    let is_value = |word: &str| {
        word.contains(|c: char| c.is_ascii_digit())
            || ["s", "ms", "us", "ns", "B/s", "KiB/s", "MiB/s"]
                .contains(&word.trim_end_matches([',', ')', '.', ';']))
    };
    let describe = |line: &str| {
        let words: Vec<_> = line
            .split_whitespace()
            .filter(|word| !is_value(word))
            .collect();
        format!("summary line `{}`", words.join(" "))
    };
    // The self-check describes the machine.
    let lines = summary
        .lines()
        .filter(|line| !line.starts_with("Load generator"));
    lines.map(describe).collect()
}
