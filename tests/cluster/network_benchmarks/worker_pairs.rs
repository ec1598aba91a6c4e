//! Measurements of worker pairs, and their export to a Pushgateway.

use std::{
    collections::{BTreeMap, BTreeSet},
    os::unix::fs::PermissionsExt,
    path::Path,
};

use kperf_tests::{Pushgateway, kperf, report_assertions::metrics, require_programs};
use serde_json::Value;

use super::{net_run, net_run_with_bin_dir};

/// Returns the maximum number of concurrently busy workers in the orchestrator's journal.
fn max_busy_workers(journal: &Path) -> usize {
    let mut busy = BTreeSet::new();
    let mut max_busy = 0;
    for line in std::fs::read_to_string(journal).unwrap().lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let task_workers =
            |key: &Value| ["client", "server"].map(|role| key[role].as_str().unwrap().to_owned());
        if let Some(state) = line.get("state") {
            busy.extend(task_workers(&state["key"]));
        } else if let Some(ended) = line.get("ended") {
            for worker in task_workers(&ended["key"]) {
                assert!(
                    busy.remove(&worker),
                    "{worker} finished a task that it did not start"
                );
            }
        }
        max_busy = max_busy.max(busy.len());
    }
    assert!(busy.is_empty());
    max_busy
}

/// A sample stored in a Pushgateway.
#[derive(Debug)]
struct PushedSample {
    name: String,
    labels: BTreeMap<String, String>,
    value: f64,
}

/// Reads the pushed samples from the Pushgateway's API.
fn pushed_samples(gateway: &Pushgateway) -> Vec<PushedSample> {
    let response = gateway.get("/api/v1/metrics");
    let body = &response[response.find('{').unwrap()..=response.rfind('}').unwrap()];
    let body: Value = serde_json::from_str(body).unwrap();
    let mut pushed = Vec::new();
    for group in body["data"].as_array().unwrap() {
        for (name, family) in group.as_object().unwrap() {
            let samples = family["metrics"].as_array();
            for sample in samples.into_iter().flatten() {
                let Some(value) = sample["value"].as_str() else {
                    continue;
                };
                pushed.push(PushedSample {
                    name: name.clone(),
                    labels: serde_json::from_value(sample["labels"].clone()).unwrap(),
                    value: value.parse().unwrap(),
                });
            }
        }
    }
    pushed
}

/// Three worker processes measure six pairs with the real iperf3. At most two workers are busy at a time. Checks every
/// output format.
#[test]
#[ignore = "needs iperf3 and prometheus-pushgateway"]
fn measures_local_pairs_sequentially_and_exports_results() {
    require_programs(&["iperf3", "prometheus-pushgateway"]);
    let kperf = kperf!();
    let gateway = Pushgateway::start().unwrap();
    let mut arguments = vec![
        "--workers",
        "3",
        "--state",
        "state",
        "--results",
        "results.json",
        "--output",
        "json=r.json",
        "--threshold",
        "network_bandwidth_bits_per_second >= 1",
    ];
    let push = gateway.output_arg();
    arguments.extend(["--output", &push]);
    let output = net_run(&kperf, "iperf3-tcp", &arguments).assert_exit_code(0);
    // The matrix has a row for each client.
    assert!(
        output
            .text()
            .contains("bandwidth_bits_per_second by loopback"),
        "{}",
        output.stdout
    );
    assert!(output.stdout.contains("\n  PASS  "), "{}", output.stdout);
    output.assert_stderr_contains(&["3 of 3 workers", "[6/6] "]);
    assert_eq!(max_busy_workers(&kperf.path("state/journal.jsonl")), 2);
    for results in ["results.json", "state/results.json"] {
        let _ = kperf
            .run(&[
                "net",
                "report",
                results,
                "-o",
                "stored.json",
                "-o",
                "r.csv",
                "--output-set=csv.table=metrics",
            ])
            .assert_exit_code(0);
        assert_eq!(
            kperf.json("stored.json")["answer"],
            kperf.json("r.json")["answer"]
        );
        assert!(
            std::fs::read_to_string(kperf.path("r.csv"))
                .unwrap()
                .contains("network_bandwidth")
        );
    }
    // A different port makes this a different run, so the existing journal is rejected.
    let rerun_args = ["--workers", "3", "--state", "state"];
    net_run(&kperf, "iperf3-tcp", &rerun_args)
        .assert_exit_code(1)
        .assert_stderr_contains(&["another run", "journal.jsonl"]);

    let results = kperf.json("results.json");
    let results = results["results"].as_array().unwrap();
    assert_eq!(results.len(), 6);
    let mut pairs: Vec<_> = results
        .iter()
        .map(|result| {
            let task = &result["task"];
            assert_eq!(task["command"], "iperf3");
            assert_eq!(task["status"], 4, "{result}");
            assert!(task["client"]["idle"].is_boolean(), "{result}");
            (
                task["client"]["worker"].as_str().unwrap().to_owned(),
                task["server"]["worker"].as_str().unwrap().to_owned(),
            )
        })
        .collect();
    pairs.sort();
    pairs.dedup();
    assert_eq!(pairs.len(), 6);
    assert!(pairs.iter().all(|(client, server)| client != server));
    let report = kperf.json("r.json");
    assert_eq!(
        metrics(&report, "network_bandwidth_bits_per_second").len(),
        6
    );
    assert_eq!(metrics(&report, "network_success").len(), 6);
    assert_eq!(metrics(&report, "network_error").len(), 0);
    assert_eq!(report["thresholds"][0]["passed"], true);

    // The Pushgateway has the measured values, under the names and labels that dashboards query.
    let pushed = pushed_samples(&gateway);
    for metric in metrics(&report, "network_bandwidth_bits_per_second") {
        let labels = &metric["labels"];
        let matching: Vec<_> = pushed
            .iter()
            .filter(|sample| {
                sample.name == "kperf_network_bandwidth_bits_per_second"
                    && ["client_worker", "server_worker"]
                        .iter()
                        .all(|key| sample.labels[*key] == labels[key].as_str().unwrap())
            })
            .collect();
        assert_eq!(matching.len(), 1, "{labels}");
        let (sample, value) = (matching[0], metric["value"].as_f64().unwrap());
        assert!((sample.value - value).abs() <= value * 1e-12, "{sample:?}");
        assert_eq!(sample.labels["benchmark"], "iperf3-tcp");
        assert_eq!(sample.labels["same_node"], "true");
        assert_eq!(sample.labels["placement"], "same_node");
        assert_eq!(sample.labels["traffic_path"], "loopback");
        let host = &sample.labels["client_host"];
        assert!(!host.is_empty() && *host == sample.labels["server_host"]);
        let unexpected_label = sample.labels.keys().find(|key| key.starts_with("label_"));
        assert_eq!(unexpected_label, None, "{sample:?}");
    }
    for name in [
        "sent_bytes",
        "received_bytes",
        "retransmits",
        "rtt_mean_seconds",
    ] {
        let name = format!("kperf_network_{name}");
        assert_eq!(
            pushed.iter().filter(|sample| sample.name == name).count(),
            6,
            "{name}"
        );
    }
    let success = pushed
        .iter()
        .filter(|sample| sample.name == "kperf_network_success");
    assert_eq!(
        success.map(|sample| sample.value).collect::<Vec<_>>(),
        [1.0; 6]
    );
    assert!(
        !pushed
            .iter()
            .any(|sample| sample.name == "kperf_network_error")
    );
}

/// One server is unreachable. Its pairs fail with an error class, and the other pairs are still measured.
#[test]
#[ignore = "needs iperf3 and prometheus-pushgateway"]
fn failed_pair_does_not_affect_other_pairs() {
    require_programs(&["iperf3", "prometheus-pushgateway"]);
    let kperf = kperf!();
    // This wrapper runs the real client, but redirects connections to the third worker to a closed port.
    let client = kperf.write(
        "bin/iperf3",
        "#!/bin/sh\nPATH=${PATH#*:}\ncase \"$*\" in\n*127.0.0.4*) exec iperf3 -c 127.0.0.4 -p 1 -J -t 1 ;;\nesac\n\
         exec iperf3 \"$@\"\n",
    );
    std::fs::set_permissions(&client, PermissionsExt::from_mode(0o755)).unwrap();
    let gateway = Pushgateway::start().unwrap();
    let mut arguments = vec![
        "--workers",
        "3",
        "--client-worker",
        "worker-1",
        "--output",
        "json=r.json",
    ];
    let push = gateway.output_arg();
    arguments.extend(["--output", &push]);
    let bin_dir = Some(&*kperf.path("bin"));
    let output =
        net_run_with_bin_dir(&kperf, "iperf3-tcp", &arguments, bin_dir).assert_exit_code(1);
    assert!(
        output.stdout.contains("connection_refused"),
        "{}",
        output.stdout
    );
    assert_eq!(
        output.stdout.matches("bit/s").count(),
        1,
        "{}",
        output.stdout
    );
    let report = kperf.json("r.json");
    let errors = metrics(&report, "network_error");
    assert_eq!(errors.len(), 1);
    assert_eq!(errors[0]["labels"]["class"], "connection_refused");
    let finding = &report["findings"][0];
    assert_eq!(finding["code"], "network/connection_refused");
    assert!(
        finding["message"]
            .as_str()
            .unwrap()
            .contains("worker-1 → worker-3")
    );

    let pushed = pushed_samples(&gateway);
    let errors: Vec<_> = pushed
        .iter()
        .filter(|sample| sample.name == "kperf_network_error")
        .collect();
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert_eq!(errors[0].value, 1.0);
    assert_eq!(errors[0].labels["class"], "connection_refused");
    assert_eq!(errors[0].labels["server_worker"], "worker-3");
    let success = |server: &str| {
        let mut samples = pushed.iter().filter(|sample| {
            sample.name == "kperf_network_success" && sample.labels["server_worker"] == server
        });
        samples.next().unwrap().value
    };
    assert_eq!((success("worker-2"), success("worker-3")), (1.0, 0.0));
    // A pair that was not measured has no sample, rather than a zero.
    let bandwidths = pushed
        .iter()
        .filter(|sample| sample.name == "kperf_network_bandwidth_bits_per_second");
    assert_eq!(bandwidths.count(), 1);
}
