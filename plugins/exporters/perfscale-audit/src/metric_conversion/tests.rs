use kperf_formats::go_json;
use kperf_sdk::report::labels;

use super::*;

fn limit(expression: &str, measured: f64, limit: f64) -> Threshold {
    Threshold {
        expression: expression.to_owned(),
        measured: Some(measured),
        limit,
        unit: String::new(),
        passed: measured <= limit,
        reason: String::new(),
        cause: None,
        implicit: false,
    }
}

#[test]
fn writes_values_and_thresholds_in_perfscale_audit_format() {
    let count = |verb: &str, resource: &str, value| Metric {
        labels: labels([("resource", resource), ("verb", verb)]),
        ..Metric::new("count", value, "requests")
    };
    let report = Report {
        metrics: vec![
            Metric::new("avgVirtAPICPUUsage", 0.5, "cores"),
            Metric::new("PATCH-vmis/status-count/CREATE-pods-count", 3.0, ""),
            Metric::new("avgVirtHandlerCPUUsage", f64::NAN, "cores"),
            count("PATCH", "vmis/status", 30.0),
            count("CREATE", "pods", 10.0),
            Metric {
                labels: labels([("phase", "Running")]),
                ..Metric::new("phase-count", 10.0, "objects")
            },
        ],
        thresholds: vec![
            limit("\"avgVirtAPICPUUsage\" <= 1", 0.5, 1.0),
            limit(
                "\"PATCH-vmis/status-count/CREATE-pods-count\" <= 2",
                3.0,
                2.0,
            ),
        ],
        ..Report::default()
    };
    let mut text = Vec::new();
    go_json::write(&mut text, &from_report(&report)).unwrap();
    let expected = r#"{
  "Values": {
    "CREATE-pods-count": {
      "value": 10
    },
    "PATCH-vmis/status-count": {
      "value": 30,
      "thresholdResult": {
        "thresholdValue": 20,
        "thresholdMetric": "CREATE-pods-count",
        "thresholdRatio": 3,
        "thresholdExceeded": true
      }
    },
    "Running-phase-count": {
      "value": 10
    },
    "avgVirtAPICPUUsage": {
      "value": 0.5,
      "thresholdResult": {
        "thresholdValue": 1,
        "thresholdExceeded": false
      }
    }
  }
}
"#;
    assert_eq!(String::from_utf8(text).unwrap(), expected);
}
