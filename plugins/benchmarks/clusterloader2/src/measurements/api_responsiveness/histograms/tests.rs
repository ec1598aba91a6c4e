use super::*;

fn histogram(verb: &str, group: &str, scope: &str, buckets: &[(f64, u64)]) -> Answered {
    Answered {
        verb: verb.to_owned(),
        group: group.to_owned(),
        resource: "pods".to_owned(),
        subresource: String::new(),
        scope: scope.to_owned(),
        times: buckets
            .iter()
            .map(|&(at_most_seconds, count)| Bucket {
                at_most_seconds,
                count,
            })
            .collect(),
    }
}

fn thresholds() -> ApiCallThresholds {
    ApiCallThresholds {
        summary_name: String::new(),
        are_enforced: true,
        use_simple_query: true,
        allowed_slow_calls: 0,
        single_object_ns: SEC,
        custom: Vec::new(),
    }
}

#[test]
fn percentiles_match_prometheus_histogram_quantile() {
    let buckets = [(0.1, 50), (1.0, 90), (2.0, 100), (f64::INFINITY, 100)];
    let stats = stats_from_histograms(&[
        histogram("POST", "", "resource", &buckets),
        histogram("WATCH", "", "cluster", &buckets),
        histogram("GET", "a", "resource", &[(1.0, 1), (f64::INFINITY, 2)]),
        histogram("GET", "b", "resource", &[(1.0, 1), (f64::INFINITY, 2)]),
    ]);
    // Sorted slowest first. Resources with the same name in two API groups are summed.
    let [post, get] = &stats[..] else {
        panic!("{stats:?}");
    };
    assert_eq!(post.percentiles_ns, [100_000_000, SEC, 1_900_000_000]);
    assert_eq!((post.count, post.slow), (100, 10));
    assert_eq!((get.count, get.slow), (4, 2));
    assert_eq!(get.percentiles_ns, [SEC, SEC, SEC]);
    assert!(!thresholds().is_met_by(post) && thresholds().is_met_by(get));
}

#[test]
fn counts_requests_exceeding_slo_as_slow() {
    let buckets = [(1.0, 1), (5.0, 2), (30.0, 3), (f64::INFINITY, 4)];
    let slow = |verb, scope| stats_from_histograms(&[histogram(verb, "", scope, &buckets)])[0].slow;
    assert_eq!(slow("GET", "resource"), 3);
    assert_eq!(slow("LIST", "namespace"), 2);
    assert_eq!(slow("LIST", "cluster"), 1);
}

#[test]
fn watch_lists_never_count_as_slow() {
    let slow = |verb: &str| {
        let call = ApiCall {
            resource: "pods".to_owned(),
            verb: verb.to_owned(),
            scope: "cluster".to_owned(),
            ..ApiCall::default()
        };
        let mut results = PrometheusResults::default();
        results.set_latency(&call, "0.99", 2.0);
        results.count(&call, 3.0);
        let all_stats = results.finish();
        let [stats] = &all_stats[..] else {
            panic!("expected exactly one kind of call");
        };
        assert_eq!((stats.count, stats.percentiles_ns), (3, [0, 0, 2 * SEC]));
        stats.slow
    };
    assert_eq!((slow("WATCHLIST"), slow("LIST")), (0, 3));
}

#[test]
fn allowed_slow_calls_and_custom_thresholds_override_defaults() {
    let stats = &stats_from_histograms(&[histogram("LIST", "", "cluster", &[(60.0, 100)])])[0];
    assert!(!thresholds().is_met_by(stats));
    let tolerant = ApiCallThresholds {
        allowed_slow_calls: 100,
        ..thresholds()
    };
    assert!(tolerant.is_met_by(stats));
    let custom = ApiCallThresholds {
        custom: vec![(stats.call.clone(), 60 * SEC)],
        ..thresholds()
    };
    assert!(custom.is_met_by(stats));
}
