use kperf_report::{Phase, Series, labels};

use super::*;

#[test]
fn parses_request_types_from_series_names() {
    for (name, expected) in [
        ("GET /api/v1/namespaces/a?timeout=1m0s", "GET namespaces"),
        (
            "PUT /api/v1/namespaces/a/finalize",
            "PUT namespaces/finalize",
        ),
        ("LIST /api/v1/namespaces/a/pods (all pages)", "LIST pods"),
        ("GET /api/v1/pods", "LIST pods"),
        ("WATCHLIST /api/v1/pods?watch=true", "WATCH pods"),
        ("POD_LOG /api/v1/namespaces/a/pods/b/log", "GET pods/log"),
        (
            "APPLY /apis/apps/v1/namespaces/:namespace/deployments/:name/scale",
            "PATCH deployments.apps/scale",
        ),
    ] {
        let SeriesClass { verb, resource, .. } = SeriesClass::from_name(name).unwrap();
        assert_eq!(format!("{verb} {resource}"), expected);
    }
    for name in [
        "",
        "LIST pods",
        "POST /:node-or-lease",
        "GET /api/v1",
        "BIND /api/v1/pods",
    ] {
        assert_eq!(StoredClasses::default().request_type(name), None, "{name}");
    }
}

/// Returns true if a run that sent 1,000 requests in `series` includes an etcd operation on pods with this count.
fn includes_etcd(series: &str, operation: &str, count: f64) -> bool {
    let metric = |name, value| Metric {
        labels: labels([("operation", operation), ("type", "pods")]),
        ..Metric::new(name, value, "")
    };
    let report = Report {
        phases: vec![Phase {
            series: vec![Series {
                name: series.to_owned(),
                sent: 1000,
                ..Series::default()
            }],
            ..Phase::default()
        }],
        metrics: vec![metric("server_etcd_requests", count)],
        ..Report::default()
    };
    OwnTraffic::from_report(&report).includes(&metric("server_etcd_latency", 0.001))
}

#[test]
fn etcd_operation_needs_matching_requests_and_a_plausible_count() {
    for (series, operation, count, expected) in [
        ("GET /api/v1/namespaces/a/pods/b", "get", 1000.0, true),
        ("GET /api/v1/namespaces/a/pods/b", "get", 3.0, false),
        ("GET /api/v1/namespaces/a/pods/b", "update", 1000.0, false),
        ("GET /api/v1/nodes/a", "get", 1000.0, false),
        ("POST /api/v1/namespaces/a/pods", "create", 1000.0, true),
        ("POST /api/v1/namespaces/a/pods", "update", 1000.0, false),
        ("my requests", "update", 1000.0, true),
        ("my requests", "update", 3.0, false),
    ] {
        let is_included = includes_etcd(series, operation, count);
        assert_eq!(is_included, expected, "{series}: {count} x {operation}");
    }
}
