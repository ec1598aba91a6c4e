//! Tests the documents as consumers of kube-burner's output read them.

use kperf_sdk::{
    report,
    report::{Quantiles, labels},
    testing,
};
use serde_json::json;

use super::*;

fn begin(kind: &str) -> Result<KubeBurnerJson, Failure> {
    testing::reset();
    let context = BeginContext {
        run_id: "r1".to_owned(),
        sink: "out".to_owned(),
        sink_kind: kind.to_owned(),
        labels: Vec::new(),
    };
    KubeBurnerJson::begin(context, Config::default())
}

fn report() -> Report {
    let job = [
        ("job", "kubelet/density"),
        ("type", "create"),
        ("iterations", "10"),
        ("qps", "20"),
        ("burst", "30"),
    ];
    let metric = |name: &str, value: f64| report::Metric {
        name: name.to_owned(),
        value,
        unit: String::new(),
        labels: labels(job),
    };
    let times = report::Histogram {
        count: 10,
        min_ns: 1_499_999,
        max_ns: 2_500_000_000,
        mean_ns: 2e9,
        percentiles_ns: Quantiles::new(&[(0.5, 2_000_000_000), (0.95, 1), (0.99, 2_400_600_000)]),
        ..report::Histogram::default()
    };
    let latency = |condition: &str, count| report::Distribution {
        name: "pod_latency".to_owned(),
        labels: labels([("job", "kubelet/density"), ("condition", condition)]),
        times: report::Histogram {
            count,
            ..times.clone()
        },
        missing: 0,
    };
    Report {
        run_id: "r1".to_owned(),
        host_version: "0.1.0".to_owned(),
        start_unix_us: 1_722_281_375_000_000,
        length_ns: 60_000_000_000,
        metrics: vec![
            metric("job_start", 1.5),
            metric("job_elapsed", 30.25),
            metric("job_problems", 0.0),
        ],
        distributions: vec![latency("Ready", 10), latency("Initialized", 0)],
        documents: vec![report::Document {
            name: "podLatencyMeasurement".to_owned(),
            labels: labels([("job", "kubelet/density")]),
            text: json!([{"jobName": "kubelet/density", "podName": "p-1"}]).to_string(),
        }],
        ..Report::default()
    }
}

fn read_output(name: &str) -> Value {
    let bytes = testing::sink(name).unwrap_or_else(|| panic!("{name} was not written"));
    serde_json::from_slice(&bytes).unwrap()
}

#[test]
fn writes_one_file_per_document_type_and_job() {
    begin("directory").unwrap().finish(report()).unwrap();
    assert_eq!(
        read_output("out/jobSummary.json"),
        json!([{
            "metricName": "jobSummary",
            "uuid": "r1",
            "timestamp": "2024-07-29T19:29:36.5Z",
            "endTimestamp": "2024-07-29T19:30:06.75Z",
            "elapsedTime": 30.25,
            "passed": true,
            "version": "kperf-host 0.1.0",
            "jobConfig": {
                "name": "kubelet/density", "jobType": "create", "jobIterations": 10, "qps": 20.0, "burst": 30,
            },
        }])
    );
    assert_eq!(
        read_output("out/podLatencyQuantilesMeasurement-kubelet_density.json"),
        json!([{
            "metricName": "podLatencyQuantilesMeasurement",
            "uuid": "r1",
            "timestamp": "2024-07-29T19:30:35Z",
            "jobName": "kubelet/density",
            "quantileName": "Ready",
            "P99": 2401, "P99Ns": 2_400_600_000_u64,
            "P95": 0, "P95Ns": 1,
            "P50": 2000, "P50Ns": 2_000_000_000,
            "min": 1, "minNs": 1_499_999,
            "max": 2500, "maxNs": 2_500_000_000_u64,
            "avg": 2000, "avgNs": 2_000_000_000,
        }])
    );
}

#[test]
fn reads_alerts_from_alert_documents_instead_of_finding_text() {
    let mut report = report();
    report
        .findings
        .push(report::Finding::error("alert", "any wording"));
    report.documents.push(report::Document {
        name: "kube-burner-alerts".to_owned(),
        labels: labels([("job", "kubelet/density")]),
        text: json!([
            {"severity": "error", "description": "etcd: slow"},
            {"severity": "warning", "description": "leader changed"},
        ])
        .to_string(),
    });
    let files = documents::from_report(&report);
    let summary = &files["jobSummary"][0];
    assert_eq!(summary["passed"], false);
    assert_eq!(summary["executionErrors"], "etcd: slow");
    assert_eq!(files["alert"].len(), 2);
    assert_eq!(files["alert"][1]["severity"], "warning");
    assert_eq!(files["alert"][1]["timestamp"], summary["endTimestamp"]);
    assert!(!files.keys().any(|name| name.contains("alerts")));
}

#[test]
fn alert_fails_its_job_if_only_another_job_has_an_alert_document() {
    let mut report = report();
    let message = "alert in job kubelet/density: etcd: slow";
    report
        .findings
        .push(report::Finding::error("alert", message));
    report.documents.push(report::Document {
        name: "kube-burner-alerts".to_owned(),
        labels: labels([("job", "other")]),
        text: json!([{"severity": "warning", "description": "leader changed"}]).to_string(),
    });
    let files = documents::from_report(&report);
    assert_eq!(files["jobSummary"][0]["executionErrors"], "etcd: slow");
}

#[test]
fn parses_alert_message_in_reports_without_alert_documents() {
    let mut report = report();
    let message = "alert in job kubelet/density: etcd: slow";
    report
        .findings
        .push(report::Finding::error("alert", message));
    let files = documents::from_report(&report);
    assert_eq!(files["jobSummary"][0]["executionErrors"], "etcd: slow");
}

#[test]
fn error_alert_fails_job_and_prometheus_job_label_is_restored() {
    let mut report = report();
    report.findings.push(report::Finding {
        severity: "error".to_owned(),
        code: "alert".to_owned(),
        message: "alert in job kubelet/density: etcd: slow".to_owned(),
        ..Default::default()
    });
    report.metrics.push(report::Metric {
        name: "up".to_owned(),
        value: 1.0,
        unit: String::new(),
        labels: labels([("job", "kubelet/density"), ("series_job", "etcd")]),
    });
    let files = documents::from_report(&report);
    let summary = &files["jobSummary"][0];
    assert_eq!(summary["passed"], false);
    assert_eq!(summary["executionErrors"], "etcd: slow");
    assert_eq!(files["alert"][0]["description"], "etcd: slow");
    assert_eq!(files["alert"][0]["timestamp"], summary["endTimestamp"]);
    assert_eq!(files["up"][0]["labels"], json!({"job": "etcd"}));
}

#[test]
fn omits_jobs_with_skip_indexing() {
    let mut report = report();
    report.documents.push(report::Document {
        name: "jobConfig".to_owned(),
        labels: labels([("job", "kubelet/density")]),
        text: json!({"name": "kubelet/density", "skipIndexing": true}).to_string(),
    });
    assert_eq!(documents::from_report(&report), documents::Files::new());
}

#[test]
fn incremental_job_has_summary_per_step() {
    let mut report = report();
    for (name, iterations, value) in [
        ("step_start", "2", 3.0),
        ("step_elapsed", "2", 4.0),
        ("step_start", "5", 8.0),
        ("step_elapsed", "5", 10.0),
    ] {
        report.metrics.push(report::Metric {
            name: name.to_owned(),
            value,
            unit: String::new(),
            labels: labels([("job", "kubelet/density"), ("iterations", iterations)]),
        });
    }
    begin("directory").unwrap().finish(report).unwrap();
    let summaries = read_output("out/jobSummary.json");
    let parts: Vec<Value> = summaries
        .as_array()
        .unwrap()
        .iter()
        .map(|summary| {
            let iterations = &summary["jobConfig"]["jobIterations"];
            json!([
                summary["elapsedTime"],
                iterations,
                summary["incrementalLoadUUID"]
            ])
        })
        .collect();
    assert_eq!(
        json!(parts),
        json!([
            [1.5, 10, null],
            [4.0, 2, "r1-kubelet/density-2"],
            [10.0, 5, "r1-kubelet/density-5"],
            [13.75, 10, null]
        ])
    );
}

#[test]
fn copies_latency_documents_and_adds_cluster_metadata() {
    let mut report = report();
    report.documents.push(report::Document {
        name: "jobLatencyMeasurement".to_owned(),
        labels: labels([("job", "j")]),
        text: r#"[{"k8sJobName": "a"}]"#.to_owned(),
    });
    report.environment = labels([("totalNodes", "3"), ("k8sVersion", "v1.34.1")]);
    begin("directory").unwrap().finish(report).unwrap();
    assert_eq!(
        read_output("out/jobLatencyMeasurement-j.json"),
        json!([{"k8sJobName": "a", "metadata": {"totalNodes": 3, "k8sVersion": "v1.34.1"}}])
    );
    assert_eq!(read_output("out/jobSummary.json")[0]["totalNodes"], 3);
}

#[test]
fn bulk_request_is_retryable_with_stable_document_ids() {
    let exporter = begin("http").unwrap();
    testing::answer(200, br#"{"errors":false,"items":[]}"#);
    exporter.finish(report()).unwrap();
    let [delivery] = &testing::deliveries("out")[..] else {
        panic!("expected exactly one request");
    };
    assert_eq!(&*delivery.method, "POST");
    assert!(delivery.path.starts_with("/_bulk?"), "{}", delivery.path);
    assert!(delivery.retry);
    let body = String::from_utf8(delivery.body.clone()).unwrap();
    let lines: Vec<Value> = body
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines.len(), 6);
    assert_eq!(lines[0], json!({"index": {"_id": "r1-0"}}));
    assert_eq!(lines[1]["metricName"], "jobSummary");
    assert!(body.ends_with('\n'));
}

/// Returns the sequence numbers of the documents in each request.
fn document_ids_by_request() -> Vec<Vec<usize>> {
    let parse_ids = |body: Vec<u8>| {
        let body = String::from_utf8(body).unwrap();
        let ids = body.lines().step_by(2).map(|line| {
            let action: Value = serde_json::from_str(line).unwrap();
            let id = action["index"]["_id"].as_str().unwrap();
            id.trim_start_matches("r1-").parse().unwrap()
        });
        ids.collect()
    };
    testing::deliveries("out")
        .into_iter()
        .map(|delivery| parse_ids(delivery.body))
        .collect()
}

#[test]
fn retries_bulk_items_rejected_with_429() {
    let exporter = begin("http").unwrap();
    let statuses = |statuses: &[u16]| {
        let items: Vec<Value> = statuses
            .iter()
            .map(|status| json!({"index": {"status": status}}))
            .collect();
        json!({"errors": true, "items": items}).to_string()
    };
    testing::answer(200, statuses(&[429, 201, 400]).as_bytes());
    testing::answer(200, statuses(&[201]).as_bytes());
    testing::answer(
        200,
        br#"{"errors":true,"items":[{"index":{"error":"no date"}}]}"#,
    );
    let failure = exporter.finish(report()).unwrap_err();
    assert_eq!(document_ids_by_request(), [vec![0, 1, 2], vec![0], vec![2]]);
    for expected in ["cannot index 1 of the documents", "no date"] {
        assert!(failure.message.contains(expected), "{}", failure.message);
    }
}

#[test]
fn splits_bulk_requests_by_document_count_and_size() {
    let mut report = report();
    report.documents.clear();
    let document = |bytes: usize| json!({"text": "x".repeat(bytes)});
    let mut documents = vec![document(1); 2_500];
    documents.extend([
        document(3_000_000),
        document(3_000_000),
        document(6_000_000),
    ]);
    report.documents.push(report::Document {
        name: "podLatencyMeasurement".to_owned(),
        labels: labels([("job", "j")]),
        text: json!(documents).to_string(),
    });
    begin("http").unwrap().finish(report).unwrap();
    let requests = document_ids_by_request();
    let lengths: Vec<usize> = requests.iter().map(Vec::len).collect();
    assert_eq!(lengths[..2], [1_000, 1_000], "{lengths:?}");
    assert_eq!(lengths[lengths.len() - 2..], [1, 1], "{lengths:?}");
    let sent: Vec<usize> = requests.into_iter().flatten().collect();
    assert!(sent.iter().copied().eq(0..sent.len()), "{lengths:?}");
}

#[test]
fn warns_about_empty_report_and_rejects_single_file_output() {
    begin("directory")
        .unwrap()
        .finish(Report::default())
        .unwrap();
    assert_eq!(testing::logs().len(), 1);
    assert_eq!(begin("file").err().unwrap().code, "wrong-kind");
}

#[test]
fn keeps_hyphens_and_the_failure_of_the_run() {
    let mut report = report();
    report.answer = report::Answer::new(report::Outcome::Failed, "too slow".to_owned());
    report.metrics.push(report::Metric {
        labels: labels([("job", "kubelet/density")]),
        ..report::Metric::new("cpu_max", 1.0, "")
    });
    report
        .metrics
        .retain(|metric| metric.name != "job_problems");
    report.documents.push(report::Document {
        name: "metricNames".to_owned(),
        text: json!(["cpu-max"]).to_string(),
        ..report::Document::default()
    });
    let files = documents::from_report(&report);
    assert_eq!(files["cpu-max"][0]["metricName"], "cpu-max");
    assert_eq!(files["jobSummary"][0]["passed"], false);
}

#[test]
fn indexes_the_queries_of_an_audit() {
    let metrics = vec![report::Metric::new("up", 1.0, "")];
    let files = documents::from_report(&Report {
        metrics,
        ..Report::default()
    });
    assert_eq!(files["up"][0]["value"], 1.0);
}
