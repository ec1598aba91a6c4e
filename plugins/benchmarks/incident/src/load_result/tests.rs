use super::*;

fn stats(p50: f64, p99: f64) -> RequestStats {
    RequestStats {
        scheduled: 200,
        failed: 0,
        never_sent: 0,
        p50_seconds: Some(p50),
        p99_seconds: Some(p99),
        longest_gap_seconds: Some(0.06),
    }
}

fn describe(measured: RequestStats, worsened: &[&str], recovery_seconds: Option<f64>) -> String {
    let result = LoadResult {
        name: "reads".to_owned(),
        phase: "reads during".to_owned(),
        is_delayed: false,
        has_failed_iterations: false,
        has_stalled_baseline: false,
        impact: LoadImpact {
            baseline: stats(0.009, 0.085),
            measured,
            worsened: worsened.iter().map(|name| (*name).to_owned()).collect(),
            is_valid: true,
        },
        diagnosis: Diagnosis {
            components: Vec::new(),
            cause: None,
            cause_share: 0.0,
            is_generator_limited: false,
            breakdown: String::new(),
            explanation: String::new(),
            server_pressure: None,
            findings: Vec::new(),
        },
        recovery_seconds,
        unobserved_seconds: None,
        thresholds: Vec::new(),
    };
    result.describe()
}

#[test]
fn describes_impact_and_recovery_time() {
    let stalled = RequestStats {
        failed: 6,
        never_sent: 40,
        longest_gap_seconds: Some(6.05),
        ..stats(0.476, 5.9)
    };
    assert_eq!(
        describe(stalled, &["p50", "p99", "errors", "gap"], Some(41.2)),
        "reads: degraded during the incident: p50 9.00ms → 476ms (× 52.9), p99 85.0ms → 5.90s, 3.0% of requests failed, \
         20.0% of requests were never sent, no successful response for 6.05s; recovery time 41 s"
    );
    assert_eq!(
        describe(stats(0.009, 7.6), &["p99"], None),
        "reads: degraded during the incident: p50 9.00ms → 9.00ms, p99 85.0ms → 7.60s; not recovered by the end of the run"
    );
    assert_eq!(
        describe(stats(0.01, 0.09), &[], Some(0.0)),
        "reads: no significant degradation (p50 9.00ms → 10.0ms, p99 85.0ms → 90.0ms)"
    );
}

#[test]
fn detects_a_stall_in_the_baseline() {
    let healthy = stats(0.01, 0.02);
    let stalled = RequestStats {
        longest_gap_seconds: Some(5.0),
        ..healthy
    };
    assert!(has_stalled(
        stalled.longest_gap_seconds,
        healthy.longest_gap_seconds
    ));
    assert!(
        !has_stalled(healthy.longest_gap_seconds, stalled.longest_gap_seconds)
            && !has_stalled(healthy.longest_gap_seconds, healthy.longest_gap_seconds)
    );
}
