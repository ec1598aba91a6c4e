use super::*;
use crate::measurements::api_responsiveness::histograms::ApiCall;

/// Keys and labels as ClusterLoader2 writes them.
#[test]
fn api_calls_summary_matches_clusterloader2_format() {
    let summary = api_calls_summary(&[ApiCallStats {
        call: ApiCall {
            resource: "pods".to_owned(),
            verb: "LIST".to_owned(),
            scope: "namespace".to_owned(),
            ..ApiCall::default()
        },
        count: 9,
        slow: 2,
        percentiles_ns: [500_000_000, 6_000_000_000, 6_500_000_000],
    }]);
    assert_eq!(
        serde_json::to_value(summary).unwrap(),
        serde_json::json!({"version": "v1", "dataItems": [{
            "data": { "Perc50": 500.0, "Perc90": 6000.0, "Perc99": 6500.0 },
            "unit": "ms",
            "labels": {
                "Count": "9", "Resource": "pods", "Scope": "namespace", "SlowCount": "2", "Subresource": "", "Verb": "LIST",
            },
        }]})
    );
}
