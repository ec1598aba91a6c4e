//! Components in the steps of a search, in operator files and in third-party benchmarks.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use kperf_tests::{
    eventually, kperf,
    metrics_endpoint::MetricsEndpoint,
    plugin_build::scripted,
    report_assertions::{metric, metrics},
};
use serde_json::{Value, json};

const MIB: u64 = 1 << 20;

/// Runs the command with the file as its last argument. Returns the unwrapped output and the report.
#[track_caller]
fn run(command: &[&str], file: &Value, exit_code: i32) -> (String, Value) {
    let kperf = kperf!();
    kperf.write("f.yaml", &file.to_string());
    let output = kperf.run(&[command, &["f.yaml", "--sim", "--output=json=r.json"]].concat());
    let text = output.assert_exit_code(exit_code).text();
    let report = (exit_code != 2).then(|| kperf.json("r.json"));
    (
        text.split_whitespace().collect::<Vec<_>>().join(" "),
        report.unwrap_or_default(),
    )
}

fn profile() -> Value {
    json!({"version": 1, "specs": [{"requests": [{"request": {"path": "/api/v1/namespaces/default"}}]}]})
}

fn config_map() -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}})
}

fn operator(metrics: &Value) -> Value {
    json!({"operator": "test", "count": 2, "manifest": config_map(), "ready": {"field": "/metadata/uid"}, "metrics": metrics})
}

#[test]
fn step_is_judged_over_its_own_period() {
    // Only the baseline of the run has the peak.
    let endpoint = MetricsEndpoint::start(|request| {
        let memory = if request.index == 0 { 900 * MIB } else { MIB };
        format!("process_resident_memory_bytes {memory}\nprocess_cpu_seconds_total 1\n")
    });
    let observe = format!("--observe=x={}", endpoint.url());
    let command = [
        "search",
        &observe,
        "--from=5",
        "--to=5",
        "--step=1s",
        "--server-metrics=off",
        "--threshold=component_memory max < 2MiB",
        "--threshold=component_cpu mean < 500m",
        "--threshold=component_cpu_per_request < 1ms",
    ];
    let (_, report) = run(&command, &profile(), 3);
    assert_eq!(metric(&report, "highest_rate", &[]), Some(5.0));
    let peak = metric(
        &report,
        "component_memory",
        &[("part", "5/s"), ("statistic", "max")],
    );
    assert_eq!(peak, Some(MIB as f64));
    assert_eq!(metric(&report, "latency_threshold", &[]), None);
}

/// Without the abort, each step would last minutes.
#[test]
fn component_aborts_each_kind_of_step() {
    let endpoint = MetricsEndpoint::planted(0.1, 64 * MIB);
    let observe = format!("--observe=controller={}", endpoint.url());
    let threshold = r#"component_memory{component="controller"} max < 32MiB abort"#;
    let search = [
        "search",
        "--from=5",
        "--step=600s",
        "--timeout=500s",
        "--threshold",
        threshold,
    ];
    for (flags, file) in [
        (&[&*observe][..], profile()),
        (&[&observe, "--condition=Never", "--grow"], config_map()),
        (&[&observe], operator(&Value::Null)),
        (&[], operator(&json!({"url": endpoint.url()}))),
    ] {
        let (_, report) = run(&[&search, flags].concat(), &file, 3);
        let reason = &metrics(&report, "search_step")[0]["labels"]["reason"];
        assert!(
            reason
                .as_str()
                .unwrap()
                .contains("abort` failed (measured 64"),
            "{reason}"
        );
        assert_eq!(report["ended"], "completed");
    }
}

#[test]
fn step_does_not_pass_without_the_values_of_its_component() {
    let endpoint = MetricsEndpoint::start(|_| "up 1\n".to_owned());
    let observe = format!("--observe=x={}", endpoint.url());
    let command = [
        "search",
        &observe,
        "--from=5",
        "--step=1s",
        "--threshold=component_memory max < 1GiB",
    ];
    let (text, report) = run(&command, &profile(), 3);
    assert_eq!(metric(&report, "highest_rate", &[]), None);
    assert!(text.contains("was not evaluated"), "{text}");
}

#[test]
fn operator_file_reports_its_controller_as_a_component() {
    let endpoint = MetricsEndpoint::planted(0.1, 64 * MIB);
    let file = operator(&json!({"url": endpoint.url(), "metrics": ["queue_depth"]}));
    let threshold = r#"--threshold=component_metric{metric="queue_depth"} max == 7"#;
    let (_, report) = run(&["run", threshold], &file, 0);
    let cost = metric(
        &report,
        "component_cpu_per_object",
        &[("component", "controller")],
    );
    assert!(cost.is_some());
    assert_eq!(cost, metric(&report, "controller_cpu_per_object", &[]));
    assert!(report["documents"].to_string().contains("component_memory"));
}

#[test]
fn operator_file_alone_cannot_send_a_token_to_a_url() {
    let endpoint = MetricsEndpoint::planted(0.1, MIB);
    let file = operator(&json!({"url": endpoint.url(), "serviceAccount": "default/default"}));
    let (text, _) = run(&["run"], &file, 2);
    assert!(
        text.contains("metrics.serviceAccount") && text.contains("--allow-token"),
        "{text}"
    );
    assert!(endpoint.requests().is_empty());
}

#[test]
fn preview_omits_the_query_of_the_controller() {
    let endpoint = MetricsEndpoint::planted(0.1, MIB);
    let file = operator(&json!({"url": format!("{}?t=swordfish", endpoint.url())}));
    let (text, report) = run(&["run", "--dry-run"], &file, 0);
    assert!(text.contains(&endpoint.url()), "{text}");
    assert!(!format!("{text}{report}").contains("swordfish"), "{text}");
}

#[test]
fn load_of_an_incident_cannot_limit_a_component() {
    let endpoint = MetricsEndpoint::planted(0.1, MIB);
    let requests = &profile()["specs"][0]["requests"];
    let file = json!({
        "incident": "test",
        "observe": [{"name": "x", "url": endpoint.url()}],
        "loads": [{"name": "a", "rate": 5, "requests": requests, "thresholds": ["component_cpu max < 1"]}],
        "disruptions": [{"name": "b", "rate": 5, "requests": requests}],
    });
    let (text, _) = run(&["run", "--dry-run"], &file, 2);
    assert!(text.contains("to the top-level `thresholds`"), "{text}");
}

#[test]
fn third_party_benchmark_observes_only_what_it_may_fetch() {
    let (plugin, endpoint) = (scripted("benchmark"), MetricsEndpoint::planted(0.1, 4096));
    let url = endpoint.url();
    let https_url = url.replace("http:", "https:");
    let group_by = |labels: u8| {
        let labels = Vec::from_iter((0..labels).map(|index| format!("label_{index}")));
        json!({"metric": "workqueue_depth", "by": labels})
    };
    let steps = [
        json!({"name": "x", "url": url}),
        json!({"name": "x", "url": url, "groups": vec![group_by(8); 32], "costs": "work"}),
        json!({"name": "x", "url": url, "groups": vec![group_by(1); 33]}),
        json!({"name": "x", "url": url, "groups": [group_by(9)]}),
        json!({"name": "x", "component": "apiserver", "costs": "work"}),
        json!({"name": "x", "url": format!("{url}?requested")}),
        json!({"name": "x", "url": url, "serviceAccount": "default/default"}),
        json!({"name": "x", "service": "default/metrics:80"}),
        json!({"name": "x", "pods": {"namespace": "default"}}),
        json!({"name": "x", "url": https_url, "tls": {"caFile": "f.yaml"}}),
        json!({"name": "x", "url": https_url, "tls": {"insecureSkipVerify": true}}),
    ]
    .map(|component| json!({"op": "observe", "component": component}));
    let command = [
        "run",
        "--plugin",
        plugin.to_str().unwrap(),
        "--allow-url",
        &url,
        "--allow-url",
        &https_url,
        "--config",
    ];
    let (text, _) = run(&command, &json!({"steps": steps}), 0);
    for (result, count) in [
        ("OK 4096 bytes", 2),
        ("ERR denied", 5),
        // The denied query did not become a secret.
        ("could not find the requested resource", 1),
        // With --sim, a missing grant is only reported.
        ("needs --grant 'get:services/proxy@default'", 1),
        ("ERR invalid-config", 3),
        ("the limit is 32 groups with 8 labels each", 2),
    ] {
        assert_eq!(text.matches(result).count(), count, "{result}: {text}");
    }
}

#[test]
fn groups_with_too_many_sums_are_rejected() {
    let series = (0..5001).map(|index| format!("depth{{name=\"{index}\"}} 1\n"));
    let body = String::from_iter(series);
    let endpoint = MetricsEndpoint::start(move |_| body.clone());
    let (plugin, url) = (scripted("benchmark"), endpoint.url());
    let plugin = plugin.to_str().unwrap();
    let command = ["run", "--plugin", plugin, "--allow-url", &url, "--config"];
    let groups = json!([{"metric": "depth", "by": ["name"]}]);
    let step = json!({"op": "observe", "component": {"name": "x", "url": url, "groups": groups}});
    let (text, _) = run(&command, &json!({"steps": [step]}), 0);
    let expected = "`groups` has 5001 sums, and the limit is 5000";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn third_party_benchmark_cannot_pause_the_users_scrapes() {
    let user_scrapes = AtomicUsize::new(0);
    let endpoint = MetricsEndpoint::start(move |request| {
        if request.path.ends_with("?plugin") {
            // The plugin's scrape holds its idle period open.
            let expected = user_scrapes.load(Relaxed) + 2;
            eventually("further scrapes of the user's component", || {
                let count = user_scrapes.load(Relaxed);
                (count >= expected).then_some(()).ok_or(count.to_string())
            });
        } else {
            user_scrapes.fetch_add(1, Relaxed);
        }
        "process_resident_memory_bytes 4096\nprocess_cpu_seconds_total 1\n".to_owned()
    });
    let (plugin, url) = (scripted("benchmark"), format!("{}?plugin", endpoint.url()));
    let observe = format!("--observe=x={}", endpoint.url());
    let command = [
        "run",
        "--plugin",
        plugin.to_str().unwrap(),
        &observe,
        "--allow-url",
        &url,
        "--config",
    ];
    let step = json!({"op": "observe", "component": {"name": "y", "url": url, "costs": "idle"}});
    let (text, _) = run(&command, &json!({"steps": [step]}), 0);
    assert!(text.contains("OK 4096 bytes"), "{text}");
}

#[test]
fn third_party_benchmark_states_its_number_of_objects() {
    let (plugin, endpoint) = (scripted("benchmark"), MetricsEndpoint::planted(0.5, 4096));
    let observe = format!("--observe=x={}", endpoint.url());
    let command = [
        "run",
        "--plugin",
        plugin.to_str().unwrap(),
        &observe,
        "--config",
    ];
    let (text, report) = run(
        &command,
        &json!({"steps": [{"op": "observe", "objects": 4}]}),
        0,
    );
    assert!(text.contains("OK 4096 bytes"), "{text}");
    let [total, cost] = ["component_cpu_time", "component_cpu_per_object"]
        .map(|name| metric(&report, name, &[]).unwrap());
    assert!((total - 4.0 * cost).abs() < 1e-9, "{total}, {cost}");
}
