//! Tests the plugin through its host-facing interface.

use kperf_sdk::{report, report::labels, testing};

use super::*;

/// Builds a histogram with exact nearest-rank quantiles, as distributions have.
fn histogram(values_ns: &[u64]) -> report::Histogram {
    let mut sorted = values_ns.to_vec();
    sorted.sort_unstable();
    let quantile = |q: f64| {
        let rank = (q * sorted.len() as f64).ceil() as usize;
        sorted[rank.saturating_sub(1)]
    };
    report::Histogram {
        count: sorted.len() as u64,
        min_ns: sorted.first().copied().unwrap_or(0),
        max_ns: sorted.last().copied().unwrap_or(0),
        percentiles_ns: if sorted.is_empty() {
            report::Quantiles::default()
        } else {
            let quantiles = [0.0, 0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 0.9999, 1.0];
            report::Quantiles::new(&quantiles.map(|q| (q, quantile(q))))
        },
        ..report::Histogram::default()
    }
}

fn series(name: &str, values_ns: &[u64]) -> report::Series {
    report::Series {
        name: name.to_owned(),
        response_time: histogram(values_ns),
        service_time: histogram(&[]),
        sent: values_ns.len() as u64,
        succeeded: values_ns.len() as u64,
        ..report::Series::default()
    }
}

fn distribution(name: &str, labels: report::Labels, values_ns: &[u64]) -> report::Distribution {
    report::Distribution {
        name: name.to_owned(),
        labels,
        times: histogram(values_ns),
        ..report::Distribution::default()
    }
}

fn pod_distribution(set: &str, name: &str, values_ns: &[u64]) -> report::Distribution {
    let labels = labels([
        ("measurement", "PodStartupLatency"),
        ("set", set),
        ("definition", "2024"),
        ("test", "test"),
    ]);
    distribution(name, labels, values_ns)
}

fn build_report(distributions: Vec<report::Distribution>) -> Report {
    Report {
        run_id: "run-1".to_owned(),
        host_version: "0.1.0".to_owned(),
        start_unix_us: 1_722_281_375_900_000,
        length_ns: 16_700_000_000,
        server: "https://10.0.0.1:443".to_owned(),
        overall: series("", &[]),
        distributions,
        verdict: "certified".to_owned(),
        ended: "completed".to_owned(),
        ..Report::default()
    }
}

/// Builds ClusterLoader2's distributions for ten stateless pods, in the sets all, stateless and stateful (empty).
fn pod_startup() -> Vec<report::Distribution> {
    let ms = |values: &[f64]| -> Vec<u64> { values.iter().map(|ms| (ms * 1e6) as u64).collect() };
    let total = ms(&[1713.206, 3216.244, 3236.155]);
    let ten_samples = |percentiles: &[u64]| -> Vec<u64> {
        // Repeating the values five times, four times and once makes them p50, p90 and p99.
        let mut samples = vec![percentiles[0]; 5];
        samples.extend([percentiles[1]; 4]);
        samples.push(percentiles[2]);
        samples
    };
    let mut distributions = Vec::new();
    for set in ["", "Stateless", "Stateful"] {
        for (name, values) in [
            ("create_to_schedule", vec![0; 3]),
            ("schedule_to_run", ms(&[1000.0, 2000.0, 2000.0])),
            ("run_to_watch", ms(&[713.206, 1216.244, 1236.155])),
            ("schedule_to_watch", total.clone()),
            ("pod_startup", total.clone()),
        ] {
            let values = if set == "Stateful" {
                vec![]
            } else {
                ten_samples(&values)
            };
            distributions.push(pod_distribution(set, name, &values));
        }
    }
    distributions
}

fn begin(sink_kind: &str, config: Value) -> Result<PerfData, Failure> {
    testing::reset();
    let context = BeginContext {
        run_id: "run-1".to_owned(),
        sink: "out".to_owned(),
        sink_kind: sink_kind.to_owned(),
        labels: Vec::new(),
    };
    PerfData::begin(
        context,
        kperf_sdk::config::parse(&config.to_string()).unwrap(),
    )
}

fn read_output(name: &str) -> String {
    String::from_utf8(testing::sink(name).unwrap_or_else(|| panic!("{name} was not written")))
        .unwrap()
}

const STATELESS: &str = r#"{
  "version": "1.0",
  "dataItems": [
    {
      "data": {
        "Perc50": 713.206,
        "Perc90": 1216.244,
        "Perc99": 1236.155
      },
      "unit": "ms",
      "labels": {
        "Metric": "run_to_watch"
      }
    },
    {
      "data": {
        "Perc50": 1713.206,
        "Perc90": 3216.244,
        "Perc99": 3236.155
      },
      "unit": "ms",
      "labels": {
        "Metric": "schedule_to_watch"
      }
    },
    {
      "data": {
        "Perc50": 1713.206,
        "Perc90": 3216.244,
        "Perc99": 3236.155
      },
      "unit": "ms",
      "labels": {
        "Metric": "pod_startup"
      }
    },
    {
      "data": {
        "Perc50": 0,
        "Perc90": 0,
        "Perc99": 0
      },
      "unit": "ms",
      "labels": {
        "Metric": "create_to_schedule"
      }
    },
    {
      "data": {
        "Perc50": 1000,
        "Perc90": 2000,
        "Perc99": 2000
      },
      "unit": "ms",
      "labels": {
        "Metric": "schedule_to_run"
      }
    }
  ]
}
"#;

/// Compares the output with a recorded ClusterLoader2 run.
#[test]
fn summary_matches_clusterloader2_byte_for_byte() {
    begin("directory", json!({}))
        .unwrap()
        .finish(build_report(pod_startup()))
        .unwrap();
    let read_summary = |prefix| {
        read_output(&format!(
            "out/{prefix}PodStartupLatency_PodStartupLatency_test_2024-07-29T19:29:52Z.json"
        ))
    };
    assert_eq!(read_summary("Stateless"), STATELESS);
    assert_eq!(read_summary(""), STATELESS);
    let stateful: Value = serde_json::from_str(&read_summary("Stateful")).unwrap();
    let items = stateful["dataItems"].as_array().unwrap();
    assert_eq!(items.len(), 5, "an empty pod set has five zero latencies");
    assert!(items.iter().all(|item| item["data"]["Perc99"] == 0));
}

#[test]
fn file_output_requires_selecting_one_summary() {
    let failure = begin("stdout", json!({}))
        .unwrap()
        .finish(build_report(pod_startup()))
        .unwrap_err();
    assert_eq!(failure.code, "several-summaries");
    for name in ["`PodStartupLatency_", "`StatelessPod", "`StatefulPod"] {
        assert!(failure.message.contains(name), "{}", failure.message);
    }
    assert!(failure.find_hint("next").unwrap().contains("summary="));
    assert_eq!(testing::sink("out"), None);

    let config = json!({ "summary": "StatelessPodStartupLatency_PodStartupLatency" });
    begin("file", config)
        .unwrap()
        .finish(build_report(pod_startup()))
        .unwrap();
    assert_eq!(read_output("out"), STATELESS);

    let failure = begin("file", json!({ "summary": "Stateless" }))
        .unwrap()
        .finish(build_report(pod_startup()))
        .unwrap_err();
    assert_eq!(failure.code, "no-such-summary");
    assert!(failure.message.contains("`StatefulPodStartupLatency_"));
}

#[test]
fn non_clusterloader2_benchmark_gets_single_summary_with_labels() {
    let mut report = build_report(vec![
        distribution("vmi_running", labels([("set", "a<b")]), &[5_000_000]),
        distribution("vmi_running", labels([("set", "c")]), &[7_000_001]),
        distribution("never", report::Labels::new(), &[]),
    ]);
    report.plugins.push(report::Plugin {
        name: "vm_density".to_owned(),
        version: "0.1.0".to_owned(),
        sha256: String::new(),
        world: "benchmark".to_owned(),
    });
    report.series.push(series("GET /x", &[1]));
    begin("directory", json!({}))
        .unwrap()
        .finish(report)
        .unwrap();
    let text = read_output("out/vm_density_run-1_2024-07-29T19:29:52Z.json");
    assert!(text.contains("\"set\": \"a\\u003cb\""), "{text}");
    let data: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(
        data["dataItems"],
        json!([
            {
                "data": { "Perc50": 5, "Perc90": 5, "Perc99": 5 },
                "unit": "ms",
                "labels": { "Metric": "vmi_running", "set": "a<b" },
            },
            {
                "data": { "Perc50": 7.000001, "Perc90": 7.000001, "Perc99": 7.000001 },
                "unit": "ms",
                "labels": { "Metric": "vmi_running", "set": "c" },
            },
        ])
    );
}

#[test]
fn load_test_summary_lists_response_times_per_request_type() {
    let mut report = build_report(Vec::new());
    report.labels = labels([("test", "nightly")]);
    report.series = vec![series("LIST /pods", &[2_000_000]), series("GET /x", &[])];
    begin("directory", json!({}))
        .unwrap()
        .finish(report)
        .unwrap();
    let text = read_output("out/GenericLatency_nightly_2024-07-29T19:29:52Z.json");
    let data: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(data["dataItems"].as_array().unwrap().len(), 1);
    assert_eq!(data["dataItems"][0]["labels"]["Metric"], "LIST /pods");
}

#[test]
fn empty_report_warns_for_directory_and_fails_for_file() {
    begin("directory", json!({}))
        .unwrap()
        .finish(build_report(Vec::new()))
        .unwrap();
    assert_eq!(testing::logs().len(), 1);
    let failure = begin("file", json!({}))
        .unwrap()
        .finish(build_report(Vec::new()))
        .unwrap_err();
    assert_eq!(failure.code, "empty");
}

#[test]
fn rejects_histogram_with_samples_but_no_quantiles() {
    let mut broken = pod_distribution("", "pod_startup", &[1]);
    broken.times.percentiles_ns.0.clear();
    let failure = begin("file", json!({}))
        .unwrap()
        .finish(build_report(vec![broken]))
        .unwrap_err();
    assert_eq!(failure.code, "invalid-report");
}

#[test]
fn rejects_url_output() {
    assert_eq!(begin("http", json!({})).err().unwrap().code, "wrong-kind");
}

/// Covers documents that the benchmark wrote itself and latencies of measurements other than PodStartupLatency.
#[test]
fn measurement_summaries_use_clusterloader2_names() {
    let job_labels = labels([
        ("method", "JobLifecycleLatency"),
        ("measurement", "Jobs"),
        ("test", "batch"),
    ]);
    let mut report = build_report(vec![distribution(
        "create_to_start",
        job_labels,
        &[7_000_000],
    )]);
    report.documents.push(report::Document {
        name: "Timer".to_owned(),
        labels: labels([("test", "batch")]),
        text: "{}\n".to_owned(),
    });
    begin("directory", json!({}))
        .unwrap()
        .finish(report)
        .unwrap();
    assert_eq!(
        read_output("out/Timer_batch_2024-07-29T19:29:52Z.json"),
        "{}\n"
    );
    let jobs = read_output("out/JobLifecycleLatency_Jobs_batch_2024-07-29T19:29:52Z.json");
    let jobs: Value = serde_json::from_str(&jobs).unwrap();
    let item = &jobs["dataItems"][0];
    assert_eq!(item["labels"], json!({"Metric": "create_to_start"}));
    assert_eq!(item["data"]["Perc99"], 7);
}
