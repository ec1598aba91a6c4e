use super::*;

#[test]
fn alerts_become_thresholds_by_severity() {
    let profile = json!([
        {"expr": "up == 0", "description": "{{$labels.job}} is down", "severity": "critical"},
        {"expr": "x > 1", "severity": "warning"},
        {"expr": "y > 1"},
    ]);
    let queries = &from_profile(&profile).unwrap()["queries"];
    assert_eq!(queries[0]["name"], "is down");
    assert_eq!(queries[0]["expr"], "count(up == 0)");
    let severities = [0, 1, 2].map(|index| queries[index]["severity"].as_str().unwrap());
    assert_eq!(severities, ["error", "warning", "warning"]);
}

#[test]
fn metrics_profile_becomes_queries_without_thresholds() {
    let profile = json!([
        {"query": "rate(x[{{.elapsed}}])", "metricName": "x"},
        {"query": "y", "metricName": "y", "instant": true},
    ]);
    let expected = json!([
        {"name": "x", "expr": "rate(x[$window])", "aggregate": "avg", "empty": "pass"},
        {"name": "y", "expr": "y", "aggregate": null, "empty": "pass"},
    ]);
    assert_eq!(from_profile(&profile).unwrap()["queries"], expected);
}
