use super::*;

#[test]
fn describes_impact_and_recovery_time() {
    let result = |impact| LoadResult {
        name: "reads".to_owned(),
        impact,
        failed_thresholds: Vec::new(),
        baseline: Metrics::default(),
        during: Metrics::default(),
    };
    let impact = Impact {
        baseline: 0.009,
        during: 0.476,
        is_slower: true,
        error_ratio: 0.031,
        recovery_seconds: Some(41.2),
    };
    assert_eq!(
        result(impact.clone()).describe(),
        "reads: median latency degraded from a baseline of 9.00ms to 476ms during the incident (× 52.9), \
             3.1% of requests failed; recovery time 41 s"
    );
    let no_impact = Impact {
        is_slower: false,
        error_ratio: 0.0,
        ..impact
    };
    assert_eq!(
        result(no_impact).describe(),
        "reads: no significant latency increase during the incident (baseline 9.00ms)"
    );
}
