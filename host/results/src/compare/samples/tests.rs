use super::*;

/// Three runs of 100 ms, and two runs of this latency with 60 ms of send lag.
fn runs_without_lagged(lagged_seconds: f64) -> usize {
    let reason = Uncertainty::SendLag { seconds: 0.06 };
    let lagged =
        Estimate::exact(lagged_seconds).widen(lagged_seconds - 0.12, lagged_seconds, reason);
    let regular = Estimate::exact(0.1);
    let estimates = [&regular, &regular, &regular, &lagged, &lagged];
    let samples = estimates.map(|estimate| Sample::default().with_estimate(estimate, true, false));
    Samples(samples.to_vec()).without_lagged(0.1).len()
}

#[test]
fn excludes_a_lagged_run_only_if_the_lag_explains_a_difference() {
    assert_eq!(runs_without_lagged(0.1), 5);
    assert_eq!(runs_without_lagged(0.2), 3);
    assert_eq!(runs_without_lagged(0.6), 5);
}
