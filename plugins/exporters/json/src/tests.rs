//! Tests the plugin through its host-facing interface and validates its output against the schema.

use boon::{Compiler, SchemaIndex, Schemas};
use kperf_sdk::{
    report::{
        Distribution, Exchanges, FailedExchange, Metric, Milestone, ObjectTable, Quantiles, SCHEMA,
        Threshold, counts, labels,
    },
    testing,
};

use super::*;

const SCHEMA_TEXT: &str = include_str!("../../../../sdk/report/report-v1.schema.json");

fn histogram(count: u64) -> Histogram {
    Histogram {
        count,
        min_ns: 1_000_000,
        max_ns: 90_000_000,
        percentiles_ns: Quantiles::new(&[(0.5, 2_000_000), (0.999, 90_000_000)]),
        hdr_v2_deflate_base64: "SGlzdG9ncmFt".to_owned(),
        ..Histogram::default()
    }
}

fn series(name: &str) -> Series {
    Series {
        name: name.to_owned(),
        sent: 4,
        succeeded: 3,
        failed: 1,
        errors: counts([("http/429", 1)]),
        counters: counts([("watch_events", 7)]),
        response_time: histogram(3),
        service_time: histogram(3),
        ..Series::default()
    }
}

fn threshold(measured: Option<f64>, limit: f64) -> Threshold {
    Threshold {
        expression: "pod_startup p99 <= 5s".to_owned(),
        measured,
        limit,
        unit: "seconds".to_owned(),
        passed: measured.is_some(),
        reason: String::new(),
        cause: None,
        implicit: false,
    }
}

fn report() -> Report {
    let list = || series("LIST /api/v1/pods?limit=500&timeout=1m0s");
    Report {
        schema: SCHEMA.to_owned(),
        run_id: "run-1".to_owned(),
        start: "2023-11-14T22:13:20.123456Z".to_owned(),
        start_unix_us: 1_700_000_000_123_456,
        ended: "completed".to_owned(),
        labels: labels([("team-a", "2")]),
        phases: vec![Phase {
            name: "spec-0".to_owned(),
            settings: labels([("rate", "500")]),
            overall: list(),
            series: vec![list(), Series::default()],
            metrics: vec![Metric {
                name: "achieved_rate".to_owned(),
                value: f64::NAN,
                ..Metric::default()
            }],
            raw: Some(Exchanges {
                series: vec![0, 0],
                intended_unix_us: vec![1_700_000_000_000_000, 1_700_000_000_002_000],
                response_ns: vec![1_000_000, 2_000_000],
                service_ns: vec![900_000, 1_900_000],
                failure: vec![0, 1],
                failures: vec![FailedExchange {
                    class: "http".to_owned(),
                    status: 429,
                    message: String::new(),
                }],
            }),
            ..Phase::default()
        }],
        overall: list(),
        series: vec![list()],
        distributions: vec![Distribution {
            name: "pod_startup".to_owned(),
            times: histogram(2),
            missing: 3,
            ..Distribution::default()
        }],
        objects: vec![ObjectTable {
            name: "pods".to_owned(),
            namespaces: vec!["a".to_owned(), String::new()],
            names: vec!["one".to_owned(), "two".to_owned()],
            milestones: vec![Milestone {
                name: "created".to_owned(),
                received_ns: vec![5, 8],
                api_unix_us: vec![7, 0],
            }],
            ..ObjectTable::default()
        }],
        thresholds: vec![threshold(Some(2.0), 5.0), threshold(None, f64::INFINITY)],
        intervals: vec![Interval {
            phase: "spec-0".to_owned(),
            series: vec![list()],
            ..Interval::default()
        }],
        ..Report::default()
    }
}

/// Runs the plugin as the host would, validates the output against the schema and returns it.
fn export(config: Value) -> (String, Value) {
    testing::reset();
    let context = BeginContext {
        run_id: "run-1".to_owned(),
        sink: "report".to_owned(),
        sink_kind: "file".to_owned(),
        labels: Vec::new(),
    };
    let config = kperf_sdk::config::parse(&config.to_string()).unwrap();
    let exporter = Json::begin(context, config).unwrap();
    exporter.finish(report()).unwrap();
    let text = String::from_utf8(testing::sink("report").unwrap()).unwrap();
    let value: Value = serde_json::from_str(&text).unwrap();
    let (schemas, index) = schema();
    schemas.validate(&value, index).unwrap();
    (text, value)
}

fn schema() -> (Schemas, SchemaIndex) {
    let mut schemas = Schemas::new();
    let mut compiler = Compiler::new();
    let schema: Value = serde_json::from_str(SCHEMA_TEXT).unwrap();
    compiler.add_resource("report", schema).unwrap();
    let index = compiler.compile("report", &mut schemas).unwrap();
    (schemas, index)
}

#[test]
fn full_report_matches_schema_and_round_trips() {
    let (text, _) = export(json!({ "intervalHistograms": true }));
    let mut parsed: Report = serde_json::from_str(&text).unwrap();
    // JSON cannot represent NaN or infinity.
    assert!(parsed.phases[0].metrics[0].value.is_nan());
    assert!(parsed.thresholds[1].limit.is_nan());
    parsed.phases[0].metrics[0].value = 0.0;
    parsed.thresholds[1].limit = 0.0;
    let mut expected = report();
    expected.phases[0].metrics[0].value = 0.0;
    expected.thresholds[1].limit = 0.0;
    assert_eq!(parsed, expected);
}

#[test]
fn writes_scalar_arrays_and_compact_output_on_one_line() {
    let (text, _) = export(json!({}));
    assert!(text.contains("\"service_ns\": [900000,1900000]"), "{text}");
    assert!(text.contains("\"received_ns\": [5,8]"), "{text}");
    assert!(text.ends_with("}\n"));
    let (text, _) = export(json!({ "compact": true }));
    assert_eq!(text.lines().count(), 1);
}

#[test]
fn options_omit_histograms_and_intervals() {
    let has_histogram = |series: &Value| {
        let latency = &series["response_time"];
        assert!(latency["percentiles_ns"]["p99.9"].is_u64());
        latency.get("hdr_v2_deflate_base64").is_some()
    };
    for derived in [true, false] {
        let (_, report) = export(json!({ "derivedHistograms": derived }));
        assert_eq!(has_histogram(&report["overall"]), derived);
        assert_eq!(has_histogram(&report["series"][0]), derived);
        assert_eq!(has_histogram(&report["phases"][0]["overall"]), derived);
        assert!(has_histogram(&report["phases"][0]["series"][0]));
        assert!(!has_histogram(&report["intervals"][0]["series"][0]));
    }
    let (_, report) = export(json!({ "intervals": false }));
    assert!(report.get("intervals").is_none());
}

#[test]
fn schema_allows_unknown_fields_and_rejects_invalid_reports() {
    let (_, valid) = export(json!({}));
    let (schemas, index) = schema();
    let is_valid = |value: &Value| schemas.validate(value, index).is_ok();
    let changed = |pointer: &str, value: Value| {
        let mut changed = valid.clone();
        *changed.pointer_mut(pointer).unwrap() = value;
        changed
    };
    let extended = changed(
        "/thresholds/0",
        json!({ "expression": "", "measured": null, "limit": 1, "unit": "", "passed": true, "more": 1 }),
    );
    assert!(is_valid(&extended));
    assert!(serde_json::from_value::<Report>(extended).is_ok());
    for invalid in [
        changed("/schema", json!("kperf-host/report/v2")),
        changed("/length_ns", json!(-1)),
        changed("/objects/0/milestones/0/received_ns", json!(["0"])),
        changed("/thresholds/0/passed", json!("yes")),
        changed("/overall/response_time", json!({ "count": 1 })),
        changed("/overall/response_time/percentiles_ns", json!({ "50": 1 })),
        changed("/phases/0/settings", json!({ "rate": 500 })),
    ] {
        assert!(!is_valid(&invalid));
    }
}

#[test]
fn rejects_url_and_directory_outputs() {
    for kind in ["http", "directory"] {
        let context = BeginContext {
            run_id: String::new(),
            sink: "out".to_owned(),
            sink_kind: kind.to_owned(),
            labels: Vec::new(),
        };
        assert_eq!(
            Json::begin(context, Config::default()).err().unwrap().code,
            "wrong-kind"
        );
    }
}
