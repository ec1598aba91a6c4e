use super::*;

fn buckets(bounds: &[(&str, u32)]) -> kperf_cluster::server_metrics::Buckets {
    kperf_cluster::server_metrics::Buckets::from_counts(
        bounds
            .iter()
            .map(|(bound, count)| (*bound, f64::from(*count))),
    )
}

fn client_stats(service_ms: u64) -> ClientStats {
    ClientStats {
        responses: 1000,
        succeeded: 1000,
        has_unserved_latencies: false,
        service_time: [service_ms * 1_000_000; 1000].into_iter().collect(),
    }
}

#[test]
fn client_server_latency_mismatch_is_reported_only_beyond_bucket_bounds() {
    // Between 25 and 50 ms.
    let server = buckets(&[("0.005", 0), ("0.025", 0), ("0.05", 1000), ("+Inf", 1000)]);
    let finding_code =
        |ms| compare_latency("GET pods", &client_stats(ms), &server).map(|finding| finding.code);
    assert_eq!(finding_code(30), None);
    assert_eq!(finding_code(99), None);
    assert_eq!(
        finding_code(102).as_deref(),
        Some("server/client-sees-more")
    );
    assert_eq!(finding_code(17), None);
    assert_eq!(finding_code(10).as_deref(), Some("server/server-sees-more"));
    // The first bucket gives no lower bound, and small differences are not reported.
    let fast = buckets(&[("0.005", 1000), ("+Inf", 1000)]);
    assert!(compare_latency("GET pods", &client_stats(1), &fast).is_none());
    assert!(compare_latency("GET pods", &client_stats(14), &fast).is_none());
    assert!(compare_latency("GET pods", &client_stats(16), &fast).is_some());
    // The last bucket has no upper bound.
    let slow = buckets(&[("0.005", 0), ("+Inf", 1000)]);
    assert!(compare_latency("GET pods", &client_stats(60_000), &slow).is_none());
}
