//! Change points and drifts in a history of runs.

use super::*;

/// One run per day, with these response times.
fn nightly_runs(seconds: &[f64], rng: &mut NormalRng) -> Vec<Report> {
    let nights = seconds.iter().enumerate().flat_map(|(night, seconds)| {
        let mut run = runs(1, 2, *seconds, 0.015, rng);
        for run in &mut run {
            run.run_id = format!("night-{night}");
            run.start_unix_us = night as u64 * 86_400_000_000;
        }
        run
    });
    nights.collect()
}

#[test]
fn history_locates_change_point_with_few_false_positives() {
    let mut rng = NormalRng(7);
    for count in [10, 40] {
        let (mut false_positives, mut detected) = (0, 0);
        for _ in 0..200 {
            let stable = nightly_runs(&vec![0.020; count], &mut rng);
            false_positives += u32::from(
                history(&stable, &[])
                    .trends
                    .iter()
                    .any(Trend::is_regression),
            );
            let changed = [vec![0.020; count - 4], vec![0.022; 4]].concat();
            let mut changed = nightly_runs(&changed, &mut rng);
            // Runs are ordered by start time, not by input order.
            changed.reverse();
            let result = history(&changed, &[]);
            let expected = format!("regression since night-{}: overall latency +", count - 4);
            detected += u32::from(result.summary().starts_with(&expected));
        }
        assert!(
            false_positives <= 5,
            "{false_positives} false positives in 200 histories"
        );
        assert!(
            detected >= 190,
            "located only {detected} of 200 change points"
        );
    }
}

#[test]
fn steady_slowdown_is_a_regression() {
    let mut rng = NormalRng(13);
    for (count, first, step, outcome) in [
        (8, 0.050, 0.005, Outcome::Failed),
        (30, 0.050, 0.001, Outcome::Failed),
        (8, 0.085, -0.005, Outcome::Completed),
        (8, 0.050, 0.0002, Outcome::Completed),
    ] {
        let seconds = (0..count).map(|night| first + step * f64::from(night));
        let result = history(&nightly_runs(&Vec::from_iter(seconds), &mut rng), &[]);
        assert_eq!(result.outcome(), outcome, "{step}: {}", result.summary());
    }
}

#[test]
fn worse_runs_do_not_erase_a_regression() {
    let tolerances = ["10%".parse().unwrap()];
    for (recent_ms, passes) in [
        (&[30, 30, 30, 45][..], false),
        (&[30, 30, 30, 30, 30, 100], false),
        (&[22, 24, 26, 28, 30], false),
        (&[40, 40, 40, 40, 23, 25, 23], false),
        (&[30, 30, 30, 20, 20, 20], true),
        (&[20, 21, 20, 45], false),
    ] {
        let seconds = [20; 10]
            .iter()
            .chain(recent_ms)
            .map(|ms| f64::from(*ms) / 1e3);
        let result = history(
            &nightly_runs(&Vec::from_iter(seconds), &mut NormalRng(13)),
            &tolerances,
        );
        assert_eq!(
            result.outcome() == Outcome::Passed,
            passes,
            "{recent_ms:?}: {}",
            result.summary()
        );
    }
}

#[test]
fn regression_that_keeps_growing_is_a_lower_bound() {
    let seconds = [&[0.02; 10][..], &[0.024, 0.04, 0.08, 0.16]].concat();
    let runs = nightly_runs(&seconds, &mut NormalRng(13));
    let summary = history(&runs, &["10%".parse().unwrap()]).summary();
    assert!(summary.contains("(lower bound)"), "{summary}");
}

#[test]
fn late_drift_is_a_regression() {
    let noisy = [21.4, 21.3, 21.9, 22.3, 22.8, 21.2, 21.3, 21.2, 21.3, 21.9];
    let improved = [31.3, 31.9, 31.4, 32.6, 31.9, 21.2, 21.7, 21.5, 21.4, 21.3];
    for (earlier_ms, recent_ms, outcome) in [
        (noisy, &[23.8, 26.0, 27.3, 29.3, 31.3][..], Outcome::Failed),
        (improved, &[23.3, 25.3, 27.3, 29.3], Outcome::Failed),
        (noisy, &[22.0, 22.4, 22.8, 23.2, 23.6], Outcome::Passed),
        (noisy, &[23.8, 26.0, 27.3, 21.3, 21.5], Outcome::Passed),
    ] {
        let reports = earlier_ms
            .iter()
            .chain(recent_ms)
            .zip(0..)
            .map(|(ms, night)| Report {
                start_unix_us: night,
                ..run(&[("a", ms / 1e3, 0.05)])
            });
        let result = history(&Vec::from_iter(reports), &["10%".parse().unwrap()]);
        assert_eq!(
            result.outcome(),
            outcome,
            "{recent_ms:?}: {}",
            result.summary()
        );
    }
}

#[test]
fn noise_is_rarely_mistaken_for_a_late_drift() {
    let mut rng = NormalRng(17);
    let histories = (0..500).map(|_| history(&runs(15, 1, 0.020, 0.15, &mut rng), &[]));
    let failed = histories
        .filter(|result| result.outcome() == Outcome::Failed)
        .count();
    assert!(failed <= 5, "{failed} false positives in 500 histories");
}

#[test]
fn history_reports_regression_and_recovery() {
    let mut rng = NormalRng(8);
    let levels = [(0.020, 20), (0.030, 6), (0.020, 20)];
    let levels = levels.map(|(seconds, count)| vec![seconds; count]).concat();
    let result = history(&nightly_runs(&levels, &mut rng), &[]);
    let overall = result
        .trends
        .iter()
        .filter(|trend| trend.last.measure == Measure::OverallLatency);
    let changes: Vec<_> = overall
        .flat_map(|trend| &trend.changes)
        .map(|change| (change.run, change.row.verdict))
        .collect();
    assert_eq!(
        changes,
        [(20, Verdict::Regression), (26, Verdict::Improvement)]
    );
    assert_eq!(result.outcome(), Outcome::Completed);
    let expected = "improvement since night-26: overall latency -";
    assert!(
        result.summary().starts_with(expected),
        "{}",
        result.summary()
    );
}

#[test]
fn partial_recovery_is_still_a_regression() {
    let mut rng = NormalRng(11);
    let levels = [(0.020, 20), (0.030, 10), (0.0285, 10)];
    let levels = levels.map(|(seconds, count)| vec![seconds; count]).concat();
    let result = history(&nightly_runs(&levels, &mut rng), &[]);
    let expected = "regression since night-20: overall latency +4";
    assert!(
        result.summary().starts_with(expected),
        "{}",
        result.summary()
    );
}

/// A single run without the load is treated as an outlier.
#[test]
fn phase_missing_from_last_two_runs_is_a_regression() {
    let mut rng = NormalRng(12);
    let mut runs = nightly_runs(&[0.020; 12], &mut rng);
    runs[11].phases.truncate(1);
    let summary = history(&runs, &[]).summary();
    assert!(!summary.contains("missing"), "{summary}");
    runs[10].phases.truncate(1);
    let result = history(&runs, &[]);
    let expected = "regression since night-10: b p50 is missing and 2 more";
    assert!(
        result.summary().starts_with(expected),
        "{}",
        result.summary()
    );
}

#[test]
fn history_is_inconclusive_without_valid_recent_runs() {
    let mut rng = NormalRng(9);
    let mut runs = nightly_runs(&[0.020; 12], &mut rng);
    runs[3].ended = "interrupted".to_owned();
    let result = history(&runs, &[]);
    assert_eq!(result.outcome(), Outcome::Completed);
    let summary = result.summary();
    assert!(summary.ends_with(" (11 of 12 runs)"), "{summary}");
    runs[11].ended = "interrupted".to_owned();
    assert_eq!(
        history(&runs, &[]).summary(),
        "inconclusive: the newest run is invalid (10 of 12 runs)"
    );
    runs[10].ended = "interrupted".to_owned();
    let result = history(&runs, &[]);
    assert_eq!(result.outcome(), Outcome::Inconclusive);
    let expected = "inconclusive: the newest run is invalid";
    assert!(
        result.summary().starts_with(expected),
        "{}",
        result.summary()
    );
    assert_eq!(
        history(&runs[..3], &[]).summary(),
        "inconclusive: only 3 runs can be used; change point detection needs at least 4 valid runs"
    );
}

/// One such run may be an outlier; two are a regression.
#[test]
fn two_consecutive_runs_without_successful_requests_are_a_regression() {
    let mut rng = NormalRng(10);
    let mut runs = nightly_runs(&[0.020; 12], &mut rng);
    for (night, outcome) in [(11, Outcome::Inconclusive), (10, Outcome::Failed)] {
        let run = &mut runs[night];
        run.verdict = "invalid".to_owned();
        run.findings
            .push(Finding::new("error", "self-check/no-success", "none"));
        crate::stored_report::infer_facts(run);
        for phase in &mut run.phases {
            phase.overall.failed = phase.overall.sent;
        }
        let result = history(&runs, &[]);
        assert_eq!(result.outcome(), outcome, "{}", result.summary());
    }
}
