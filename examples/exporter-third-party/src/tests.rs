use kperf_sdk::{report, testing};

use super::*;

#[test]
fn exports_request_count_with_series_name_attribute() {
    let series = report::Series {
        name: "GET /version".to_owned(),
        succeeded: 3,
        ..report::Series::default()
    };
    let phase = report::Phase {
        name: "load".to_owned(),
        series: vec![series],
        ..report::Phase::default()
    };
    let report = Report {
        phases: vec![phase],
        ..Report::default()
    };
    let context = BeginContext {
        run_id: "r1".to_owned(),
        sink: "collector".to_owned(),
        sink_kind: "http".to_owned(),
        labels: Vec::new(),
    };
    let exporter = Otlp::begin(context, Config::default()).unwrap();
    exporter.finish(report).unwrap();
    let sent = testing::deliveries("collector");
    let body: Value = serde_json::from_slice(&sent[0].body).unwrap();
    let requests = &body["resourceMetrics"][0]["scopeMetrics"][0]["metrics"][0];
    assert_eq!(requests["name"], "kperf.requests");
    let first = &requests["sum"]["dataPoints"][0];
    assert_eq!(
        first["attributes"][1]["value"]["stringValue"],
        "GET /version"
    );
    assert_eq!(first["asInt"], "3");
}
