use super::*;

fn buckets(text: &[(&str, u32)]) -> kperf_cluster::server_metrics::Buckets {
    kperf_cluster::server_metrics::Buckets::of(
        text.iter()
            .map(|(bound, count)| (*bound, f64::from(*count))),
    )
}

fn of(service_ms: u64) -> Ours {
    Ours {
        answered: 1000,
        succeeded: 1000,
        service: [service_ms * 1_000_000; 1000].into_iter().collect(),
    }
}

#[test]
fn times_disagree_only_beyond_their_bucket() {
    // Between 25 and 50 ms.
    let server = buckets(&[("0.005", 0), ("0.025", 0), ("0.05", 1000), ("+Inf", 1000)]);
    let said = |ms| times("GET pods", &of(ms), &server).map(|finding| finding.code);
    assert_eq!(said(30), None);
    assert_eq!(said(99), None);
    assert_eq!(said(102).as_deref(), Some("server/client-sees-more"));
    assert_eq!(said(17), None);
    assert_eq!(said(10).as_deref(), Some("server/server-sees-more"));
    // The first bucket gives no lower bound, and small differences are not reported.
    let quick = buckets(&[("0.005", 1000), ("+Inf", 1000)]);
    assert!(times("GET pods", &of(1), &quick).is_none());
    assert!(times("GET pods", &of(14), &quick).is_none());
    assert!(times("GET pods", &of(16), &quick).is_some());
    // The last bucket has no upper bound.
    let slow = buckets(&[("0.005", 0), ("+Inf", 1000)]);
    assert!(times("GET pods", &of(60_000), &slow).is_none());
}
