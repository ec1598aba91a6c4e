use super::*;

#[test]
fn aggregates_prometheus_series_by_max_min_avg_last_sum() {
    let series = Series {
        labels: Vec::new(),
        values: vec![(1.0, 4.0), (2.0, 1.0), (3.0, 1.0)],
    };
    let empty = Series {
        labels: Vec::new(),
        values: Vec::new(),
    };
    for (aggregate, value) in [
        (Aggregate::Max, 4.0),
        (Aggregate::Min, 1.0),
        (Aggregate::Avg, 2.0),
        (Aggregate::Last, 1.0),
        (Aggregate::Sum, 6.0),
    ] {
        assert_eq!(aggregate.apply(&series), Some(value));
        assert_eq!(aggregate.apply(&empty), None);
    }
}

#[test]
fn empty_query_result_fails_passes_or_becomes_zero_as_configured() {
    for (empty, metrics, thresholds) in [
        (OnEmpty::Fail, 0, 1),
        (OnEmpty::Pass, 0, 0),
        (OnEmpty::Zero, 1, 1),
    ] {
        let mut query = Query::new("a", "up".to_owned(), "");
        query.empty = empty;
        query
            .thresholds
            .push(query.parse_threshold("<= 1").unwrap());
        let mut results = QueryResults::default();
        results.add_series(&query, Vec::new());
        assert_eq!(
            (results.metrics.len(), results.thresholds.len()),
            (metrics, thresholds)
        );
    }
}

#[test]
fn caps_reported_series_and_keeps_worst_values() {
    let mut query = Query::new("a", "up".to_owned(), "");
    query
        .thresholds
        .push(query.parse_threshold("<= 10").unwrap());
    query.warn_only.push(query.parse_threshold(">= 1").unwrap());
    let mut series = vec![(Vec::new(), 1.0); 1000];
    series[500].1 = 999.0;
    series[700].1 = -1.0;
    let mut results = QueryResults::default();
    results.add_series(&query, series);
    assert_eq!(results.metrics.len(), MAX_SERIES);
    assert_eq!(results.unreported_metrics.len(), 1000 - MAX_SERIES);
    assert_eq!(results.findings[0].code, "prometheus/series-cut");
    for worst in [999.0, -1.0] {
        assert!(results.metrics.iter().any(|metric| metric.value == worst));
    }
}
