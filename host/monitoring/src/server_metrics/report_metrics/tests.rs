use super::*;

#[test]
fn no_scrapes_yield_no_metrics() {
    assert!(build(&Observations::default()).is_empty());
}

#[test]
fn overall_p99_weights_histograms_by_request_count() {
    let slow = |count| Buckets::from_counts([("0.1", 0.0), ("0.5", count), ("+Inf", count)]);
    let fast = Buckets::from_counts([("0.1", 900.0), ("0.5", 900.0), ("+Inf", 900.0)]);
    let overall_p99 = |rows: &[Buckets], served| {
        let mut builder = MetricsBuilder::default();
        builder.add_overall_p99(metric::SERVER_TIME_IN_ETCD_P99, rows.iter(), served);
        builder.0.first().map(|metric| metric.value)
    };
    assert_eq!(overall_p99(&[], 1000.0), None);
    assert_eq!(overall_p99(&[slow(0.0)], 1000.0), Some(0.0));
    assert_eq!(overall_p99(&[slow(5.0)], 1000.0), Some(0.0));
    assert_eq!(overall_p99(&[slow(5.0), fast.clone()], 900.0), Some(0.1));
    assert!(overall_p99(&[slow(100.0), fast], 900.0).is_some_and(|seconds| seconds > 0.4));
    assert!(overall_p99(&[slow(100.0)], 0.0).is_some_and(|seconds| seconds > 0.4));
}

#[test]
fn aggregates_request_types_beyond_row_limit() {
    let mut counters = Counters::default();
    for number in 0..200_u32 {
        let key = RequestKey {
            verb: "GET".to_owned(),
            resource: format!("r{number:03}"),
            ..RequestKey::default()
        };
        let requests = counters.requests.entry(key).or_default();
        requests
            .by_code
            .insert("200".to_owned(), f64::from(number + 1));
    }
    let mut builder = MetricsBuilder::default();
    add_requests(&counters, &mut builder);
    let counts: Vec<&report::Metric> = builder
        .0
        .iter()
        .filter(|metric| metric.name == "server_requests")
        .collect();
    assert_eq!(counts.len(), MAX_ROWS);
    assert_eq!(counts[0].value, 200.0);
    assert_eq!(counts[MAX_ROWS - 1].labels["verb"], OTHERS);
    let sum: f64 = counts.iter().map(|metric| metric.value).sum();
    assert_eq!(sum, 200.0 * 201.0 / 2.0);
}
