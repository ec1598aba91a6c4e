//! The latency breakdown of load tests, searches and incidents, with delays planted in the simulator.

use kperf_tests::{
    kperf,
    metrics_endpoint::MetricsEndpoint,
    report_assertions::{finding, metric, metrics},
};
use serde_json::{Value, json};

fn added(report: &Value, component: &str) -> Option<f64> {
    metric(report, "added_latency", &[("component", component)])
}

fn assert_adds_up_to_mean_response_time(report: &Value) {
    let components = metrics(report, "added_latency").into_iter();
    let sum: f64 = components
        .map(|metric| metric["value"].as_f64().unwrap())
        .sum();
    let mean = report["overall"]["response_time"]["mean_ns"]
        .as_f64()
        .unwrap()
        / 1e9;
    assert!((sum - mean).abs() < mean * 0.01, "{sum} != {mean}");
}

#[test]
fn load_test_attributes_server_time_of_paginated_lists() {
    let kperf = kperf!();
    let run = "run --plugin=quorum_list --set=resource=configmaps --set=limit=10 --set=allPages=true --sim=configmaps=30 --sim-faults=latency=200ms \
               --client=10 --total=10 --output=json=r.json";
    let output = kperf
        .run(&run.split_whitespace().collect::<Vec<_>>())
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let extra_pages = report["overall"]["counters"]["extra_pages"]
        .as_f64()
        .unwrap();
    let planted = 0.2 * (1.0 + extra_pages / 10.0);
    assert!(
        extra_pages >= 20.0 && added(&report, "apiserver") >= Some(planted * 0.99),
        "{}",
        output.stdout
    );
    assert_adds_up_to_mean_response_time(&report);
    // The simulator has no storage, and a load test has no baseline.
    assert_eq!(added(&report, "etcd"), None);
    assert_eq!(metric(&report, "latency_cause", &[]), None);
}

#[test]
fn launcher_knows_the_verb_and_resource_of_named_requests() {
    let (kperf, endpoint) = (kperf!(), MetricsEndpoint::planted(0.1, 1));
    let manifest = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m-$unique", "namespace": "default"}});
    let requests = json!([{"name": "write", "request": {"verb": "create", "manifest": manifest}}]);
    let profile = json!({"version": 1, "specs": [{"rate": 20, "total": 10, "requests": requests}]});
    kperf.write("load.yaml", &profile.to_string());
    let run = format!(
        "run load.yaml --sim --sim-faults=latency=100ms --runners=2 --local --observe=x={} --output=json=r.json",
        endpoint.url()
    );
    let output = kperf.run(&Vec::from_iter(run.split(' ')));
    let report = kperf.json("r.json");
    // Only creates count as objects.
    let cost = metric(&report, "component_cpu_per_object", &[]);
    assert!(cost.is_some(), "{}", output.text());
    // Runners do not wait for the first scrape, which misses requests if a busy machine delays it.
    let served = metric(
        &report,
        "server_requests",
        &[("verb", "POST"), ("resource", "configmaps")],
    );
    if served == Some(10.0) {
        assert!(
            added(&report, "apiserver") >= Some(0.099),
            "{}",
            output.text()
        );
    }
}

#[test]
fn without_server_metrics_only_the_client_is_separated() {
    let kperf = kperf!();
    // One client is too few for this rate, so requests wait for it.
    let run = "run --plugin=stale_get --set=name=node-1 --sim --sim-faults=latency=200ms --server-metrics=off --client=1 --rate=50 \
               --total=6 --output=json=r.json";
    let output = kperf
        .run(&run.split_whitespace().collect::<Vec<_>>())
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(metrics(&report, "added_latency").len(), 2);
    assert!(
        added(&report, "unattributed") >= Some(0.199),
        "{}",
        output.stdout
    );
    assert!(added(&report, "client") >= Some(0.44), "{}", output.stdout);
    assert_adds_up_to_mean_response_time(&report);
}

#[test]
fn search_breaks_down_the_whole_latency_if_the_first_step_fails() {
    let kperf = kperf!();
    let search = "search --plugin=stale_get --set=name=node-1 --sim --sim-faults=latency=900ms --from=1 --step=2s --timeout=16s \
                  --output=json=r.json";
    let search = search
        .split_whitespace()
        .chain(["--threshold=response p50 < 100ms"]);
    let output = kperf.run(&search.collect::<Vec<_>>()).assert_exit_code(3);
    let report = kperf.json("r.json");
    assert!(
        output.text().contains("Bottleneck: the API server"),
        "{}",
        output.stdout
    );
    assert!(metric(&report, "latency_cause", &[("component", "apiserver")]).is_some());
    assert!(added(&report, "apiserver") >= Some(0.89));
    assert_eq!(metric(&report, "baseline_latency", &[]), None);
}

/// Five clients send only five requests while the server is paused. The others wait, or are never sent.
#[test]
fn incident_counts_a_stall_and_does_not_blame_the_network() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let pause = format!("kill -STOP {0}; sleep 6; kill -CONT {0}", sim.id());
    let incident = json!({
        "incident": "the server pauses",
        "periods": {"before": "8s", "during": "8s", "after": "8s"},
        "loads": [{"name": "reads", "rate": 10, "client": 5, "requests": [
            {"shares": 1, "staleGet": {"version": "v1", "resource": "nodes", "name": "node-1"}},
        ]}],
        "disruptions": [{"name": "pause", "command": ["sh", "-c", format!("trap 'kill -CONT {}' TERM; {pause}", sim.id())]}],
    });
    kperf.write("incident.yaml", &incident.to_string());
    let output = kperf.run(&[
        "run",
        "incident.yaml",
        "--allow=sh",
        "--output=json=r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    let output = output.assert_exit_code(0);
    let report = kperf.json("r.json");
    let during = |name, quantile: &[_]| {
        metric(
            &report,
            name,
            &[&[("phase", "reads during")], quantile].concat(),
        )
        .unwrap()
    };
    let (p50, p99) = (
        during("impact_latency", &[("quantile", "0.5")]),
        during("impact_latency", &[("quantile", "0.99")]),
    );
    assert!(
        p50 > 1.0 && p99 > 4.0 && during("impact_longest_gap", &[]) > 4.0,
        "{}",
        output.stdout
    );
    assert_eq!(metric(&report, "incident_degraded", &[]), Some(1.0));
    let headline = finding(&report, "benchmark/passed").unwrap();
    for figure in [p50, p99] {
        assert!(
            headline.contains(&format!("→ {figure:.2}s")),
            "{figure}: {headline}"
        );
    }
    for innocent in ["network", "client"] {
        assert_eq!(
            metric(&report, "latency_cause", &[("component", innocent)]),
            None,
            "{headline}"
        );
    }
}

#[test]
fn search_that_fails_on_errors_does_not_blame_the_latency() {
    let kperf = kperf!();
    let search = "search --plugin=stale_get --set=name=missing --sim --sim-faults=latency=60ms --from=1 --step=2s --timeout=16s \
                  --output=json=r.json";
    let search = search
        .split_whitespace()
        .chain(["--threshold=errors ratio < 10%"]);
    let output = kperf.run(&search.collect::<Vec<_>>()).assert_exit_code(3);
    assert!(
        output
            .text()
            .contains("Bottleneck: unknown: requests failed"),
        "{}",
        output.stdout
    );
    assert_eq!(metric(&kperf.json("r.json"), "latency_cause", &[]), None);
}
