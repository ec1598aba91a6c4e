//! Runs ClusterLoader2's introductory test on virtual nodes and compares the result with an independent recording.

use std::collections::{BTreeMap, BTreeSet};

use kperf_tests::{Kperf, kperf, repo_root};
use serde_json::Value;

use super::{
    assert_no_leftovers,
    kubevirt_density::column_values,
    reference_pod_latency::{Pod, Pods, Recording, percentile},
};
use crate::{admin_kubeconfig, kwok_cluster};

/// The maximum median difference between the test's timestamps and the host's. Each reads its own watch stream from the
/// same server. Both share a few cores with that server, etcd and four other programs, so either may occasionally be
/// descheduled for an arbitrary time. Values computed from the timestamps get no tolerance beyond the observed
/// difference.
const MAX_MEDIAN_SKEW_NS: i128 = 500_000_000;

const METRICS: [&str; 5] = [
    "create_to_schedule",
    "pod_startup",
    "run_to_watch",
    "schedule_to_run",
    "schedule_to_watch",
];

/// Returns a pod's create, schedule, run and watch timestamps according to one of ClusterLoader2's definitions.
type TimestampsFn = fn(&Pod) -> [i128; 4];

fn api_2024(pod: &Pod) -> [i128; 4] {
    [pod.created, pod.scheduled, pod.started, pod.received[2]].map(Option::unwrap)
}

fn watch_2026(pod: &Pod) -> [i128; 4] {
    [
        pod.received[0],
        pod.received[1],
        pod.received[2],
        pod.received[2],
    ]
    .map(Option::unwrap)
}

/// Computes p50, p90 and p99 of a metric, in nanoseconds. With the host's receive timestamps, a pod whose events
/// arrived together has no sample.
fn percentiles(pods: &Pods, host: &Pods, timestamps_fn: TimestampsFn, metric: &str) -> [i128; 3] {
    let (from, to) = match metric {
        "create_to_schedule" => (0, 1),
        "schedule_to_run" => (1, 2),
        "run_to_watch" => (2, 3),
        "schedule_to_watch" => (1, 3),
        "pod_startup" => (0, 3),
        "create_to_run" => (0, 2),
        other => panic!("unknown transition {other}"),
    };
    let uses_receive_timestamps = std::ptr::fn_addr_eq(timestamps_fn, watch_2026 as TimestampsFn);
    let has_sample = |key| {
        let timestamps = timestamps_fn(&host[key]);
        !uses_receive_timestamps || metric == "run_to_watch" || timestamps[from] != timestamps[to]
    };
    let latencies: Vec<i128> = pods
        .iter()
        .filter(|(key, _)| has_sample(*key))
        .map(|(_, pod)| {
            let timestamps = timestamps_fn(pod);
            (timestamps[to] - timestamps[from]).max(0)
        })
        .collect();
    [50, 90, 99].map(|percent| percentile(&latencies, percent))
}

/// Reads p50, p90 and p99 of each metric, in milliseconds, from the report file with the given prefix.
fn read_percentiles(kperf: &Kperf, prefix: &str) -> BTreeMap<String, [f64; 3]> {
    let files: Vec<String> = std::fs::read_dir(kperf.path("reports"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    assert_eq!(files.len(), 3, "{files:?}");
    let file_prefix = format!("{prefix}PodStartupLatency_PodStartupLatency_test_");
    let file = files
        .iter()
        .find(|name| name.starts_with(&file_prefix))
        .unwrap_or_else(|| panic!("no {file_prefix} in {files:?}"));
    let document = kperf.json(&format!("reports/{file}"));
    assert_eq!(document["version"], "1.0");
    let items = document["dataItems"].as_array().unwrap();
    items
        .iter()
        .map(|item| {
            assert_eq!(item["unit"], "ms", "{item}");
            assert_eq!(item["labels"].as_object().unwrap().len(), 1, "{item}");
            let metric = item["labels"]["Metric"].as_str().unwrap().to_owned();
            let value_at = |quantile: &str| item["data"][quantile].as_f64().unwrap();
            (metric, ["Perc50", "Perc90", "Perc99"].map(value_at))
        })
        .collect()
}

/// Returns a copy of `pods` with the host's receive timestamps.
fn with_host_timestamps(report: &Value, pods: &Pods) -> Pods {
    let tables = report["objects"].as_array().unwrap();
    let is_pod_table = |table: &&Value| table["milestones"][0]["name"] == "create";
    let table = tables.iter().find(is_pod_table).expect("a table of pods");
    let start_ns = i128::from(report["start_unix_us"].as_u64().unwrap()) * 1000;
    let names = table["names"].as_array().unwrap();
    let columns: Vec<Vec<u64>> = (0..3)
        .map(|i| column_values(&table["milestones"][i]["received_ns"]))
        .collect();
    let mut host_pods = pods.clone();
    assert_eq!(names.len(), pods.len());
    for (row, name) in names.iter().enumerate() {
        let namespace = table["namespaces"][row].as_str().unwrap().to_owned();
        let key = (namespace, name.as_str().unwrap().to_owned());
        let pod = host_pods
            .get_mut(&key)
            .expect("the recording has this pod too");
        for (timestamp, column) in pod.received.iter_mut().zip(&columns) {
            *timestamp = Some(start_ns + i128::from(column[row]));
        }
    }
    host_pods
}

/// Returns the largest difference between two sets of percentiles of one metric, in milliseconds.
fn max_difference_ms(reported_ms: &[f64; 3], computed_ns: [i128; 3]) -> f64 {
    let computed = computed_ns.map(|ns| ns as f64 / 1e6);
    let differences = reported_ms.iter().zip(computed).map(|(a, b)| (a - b).abs());
    differences.fold(0.0, f64::max)
}

#[test]
#[ignore = "needs a control plane"]
fn pod_startup_percentiles_match_independent_recording() {
    let plane = kwok_cluster::lock_exclusive();
    let kperf = kperf!();
    let kubeconfig = admin_kubeconfig(&plane);
    let example = repo_root().join("examples/workloads/clusterloader2");
    for file in ["config.yaml", "deployment.yaml"] {
        std::fs::copy(example.join(file), kperf.path(file)).unwrap();
    }
    for (definition, timestamps_fn) in [
        ("api-2024", api_2024 as TimestampsFn),
        ("watch-2026", watch_2026),
    ] {
        let recording = Recording::start(plane.client().unwrap());
        std::fs::remove_dir_all(kperf.path("reports")).ok();
        let definition_setting = format!("definition={definition}");
        let output = kperf
            .run(&[
                "run",
                "--plugin",
                "pod_startup_latency",
                "--set",
                "testConfig=config.yaml",
                "--set",
                &definition_setting,
                "--set",
                "reportPods=true",
                "--kubeconfig",
                &kubeconfig,
                "--output",
                "perf_data=reports/",
                "--output",
                "json=r.json",
            ])
            .assert_exit_code(0);
        let report = kperf.json("r.json");
        let run_id = output.run_id();
        assert_no_leftovers(&plane);
        kperf.assert_no_leftovers(&kubeconfig, Some(&run_id));

        let reported = read_percentiles(&kperf, "");
        let mut metrics = BTreeSet::from(METRICS);
        if definition == "watch-2026" {
            metrics.insert("create_to_run");
        }
        assert!(reported.keys().eq(metrics.iter()), "{reported:?}");
        // These pods have no state, so all of them count as stateless and none as stateful.
        assert_eq!(read_percentiles(&kperf, "Stateless"), reported);
        let stateful = read_percentiles(&kperf, "Stateful");
        assert!(stateful.keys().eq(metrics.iter()), "{stateful:?}");
        assert!(
            stateful.values().all(|values| *values == [0.0; 3]),
            "{stateful:?}"
        );

        let recorded_pods = recording.pods("");
        assert_eq!(recorded_pods.len(), 10, "{recorded_pods:?}");
        let host = with_host_timestamps(&report, &recorded_pods);
        let differences_ns: Vec<i128> = recorded_pods
            .iter()
            .flat_map(|(key, pod)| (0..3).map(move |i| (key, pod, i)))
            .map(|(key, pod, i)| (host[key].received[i].unwrap() - pod.received[i].unwrap()).abs())
            .collect();
        let median_skew_ns = percentile(&differences_ns, 50);
        assert!(
            median_skew_ns <= MAX_MEDIAN_SKEW_NS,
            "{recorded_pods:#?}\n{host:#?}"
        );
        let max_skew_ns = percentile(&differences_ns, 100);
        println!(
            "{definition}: timestamps differ by at most {:.3} ms",
            max_skew_ns as f64 / 1e6
        );
        let distributions = report["distributions"].as_array().unwrap();
        let has_burst = distributions
            .iter()
            .any(|distribution| distribution["missing"] != 0);
        for (metric, values) in &reported {
            // In the table, a scheduling event has the time of the event with which it arrived.
            if has_burst && definition == "watch-2026" && metric.contains("schedule") {
                continue;
            }
            let recomputed = percentiles(&host, &host, timestamps_fn, metric);
            let independent = percentiles(&recorded_pods, &host, timestamps_fn, metric);
            println!(
                "  {metric}: reported {values:?} ms, recorded independently {independent:?} ns"
            );
            // The host's timestamps are a Unix time in microseconds plus an offset in nanoseconds, so allow 0.001 ms
            // for rounding.
            assert!(
                max_difference_ms(values, recomputed) < 0.001,
                "{recomputed:?}"
            );
            // Each end of an interval that is a receive timestamp may be off by the skew. API timestamps are exact.
            let skewed_ends = match (definition, metric.as_str()) {
                ("api-2024", "create_to_schedule" | "schedule_to_run") => 0,
                ("api-2024", _) => 1,
                _ => 2,
            };
            let tolerance_ms = (skewed_ends * max_skew_ns) as f64 / 1e6 + 0.001;
            assert!(
                max_difference_ms(values, independent) <= tolerance_ms,
                "{metric}: {values:?} ms is not within {tolerance_ms} ms of {independent:?} ns"
            );
        }
    }
}
