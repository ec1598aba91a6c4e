//! The example profile `nine-kinds.yaml`, which mixes nine request kinds.

use std::fs;

use kperf_tests::{Kperf, kperf, repo_root};
use serde_json::Value;

use super::{path_str, pod_requests::delete_pods};
use crate::kwok_cluster;

fn expected_keys() -> Vec<String> {
    let text = fs::read_to_string(repo_root().join("tests/nine-kinds.keys")).unwrap();
    text.lines().map(str::to_owned).collect()
}

fn run_runner(kperf: &Kperf, target: &[&str]) -> Value {
    let profile = repo_root().join("examples/profiles/nine-kinds.yaml");
    let mut arguments = vec![
        "runner",
        "run",
        "--config",
        path_str(&profile),
        "--result",
        "r.json",
    ];
    arguments.extend(target);
    kperf.run(&arguments).assert_exit_code(0);
    kperf.json("r.json")
}

/// Returns the sorted latency keys of a result, with the server's address replaced by a placeholder.
fn result_keys(result: &Value) -> Vec<String> {
    let series = &result["aggregated"]["percentileLatenciesByURL"];
    let mut keys: Vec<String> = series
        .as_object()
        .unwrap_or_else(|| panic!("{result:#}"))
        .keys()
        .map(|key| {
            let (verb, url) = key.split_once(' ').unwrap();
            let path = url.find("/api").map_or("", |start| &url[start..]);
            format!("{verb} {{server}}{path}")
        })
        .collect();
    keys.sort();
    keys
}

/// An API server that lacks CPU closes a few streaming lists before their bookmark. No other error may occur.
#[track_caller]
fn assert_no_request_errors(errors: &Value) {
    for (class, count) in errors.as_object().into_iter().flatten() {
        assert_eq!(class, "unknown/don't receive bookmark", "{errors:#}");
        assert!(count.as_u64().unwrap() < 10, "{errors:#}");
    }
}

#[test]
#[ignore = "needs a control plane"]
fn runner_result_has_same_request_urls_on_simulator_and_real_server() {
    let plane = kwok_cluster::lock_exclusive();
    let kperf = kperf!();
    let kubeconfig = plane.kubeconfig();
    let kubeconfig = ["--kubeconfig", path_str(&kubeconfig)];
    let mut expected = expected_keys();
    expected.sort();
    for target in [&kubeconfig[..], &["--sim="]] {
        let result = run_runner(&kperf, target);
        assert_eq!(result_keys(&result), expected);
        assert_eq!(result["aggregated"]["total"], 2000, "{result:#}");
        assert_no_request_errors(&result["aggregated"]["errorStats"]);
    }

    // Both protocols and both encodings.
    let profile = repo_root().join("examples/profiles/nine-kinds.yaml");
    for flags in [
        &["--content-type", "protobuf"][..],
        &["--disable-http2"],
        &["--disable-http2", "--content-type", "protobuf"],
    ] {
        let arguments = [
            &["run", "--profile", path_str(&profile)],
            &kubeconfig[..],
            &["--rate", "0", "--total", "300", "--output", "json=r.json"],
            &["--yes", "--threshold", "errors count < 10"],
            flags,
        ]
        .concat();
        kperf.run(&arguments).assert_exit_code(0);
        let report = kperf.json("r.json");
        assert_eq!(report["overall"]["sent"], 300, "{flags:?}: {report:#}");
        assert_no_request_errors(&report["overall"]["errors"]);
    }
    delete_pods(&plane, "ns-1");
}
