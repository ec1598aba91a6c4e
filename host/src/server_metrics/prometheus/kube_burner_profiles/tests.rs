use serde_json::json;

use super::*;

#[test]
fn alerts_become_thresholds_by_severity() {
    let profile = json!([
        {"expr": "up == 0", "description": "{{$labels.job}} is down", "severity": "critical"},
        {"expr": "x > 1", "severity": "warning"},
        {"expr": "y > 1"},
    ]);
    assert!(is_profile(&profile));
    let queries = to_queries(profile).unwrap().queries;
    assert_eq!(
        (&*queries[0].name, &*queries[0].expr),
        ("is down", "count(up == 0)")
    );
    assert_eq!(
        (queries[0].thresholds.len(), queries[0].warn_only.len()),
        (1, 0)
    );
    for query in &queries[1..] {
        assert_eq!((query.thresholds.len(), query.warn_only.len()), (0, 1));
    }
}

#[test]
fn metrics_profile_becomes_queries_without_thresholds() {
    let profile = json!([
        {"query": "rate(x[{{.elapsed}}])", "metricName": "x"},
        {"query": "y", "metricName": "y", "instant": true},
    ]);
    let queries = to_queries(profile).unwrap().queries;
    assert_eq!(queries[0].expr, "rate(x[$window])");
    assert_eq!(queries[0].aggregate, Some(Aggregate::Avg));
    assert_eq!(queries[1].aggregate, None);
    assert!(queries.iter().all(|query| query.thresholds.is_empty()));
}
