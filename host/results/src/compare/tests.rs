use kperf_report::{Histogram, Outcome, Phase, Quantiles, Series, labels};

use super::*;

mod histories;

/// Deterministic, approximately standard normal values: each is the sum of twelve uniform values, minus 6.
struct NormalRng(u64);

impl NormalRng {
    fn next(&mut self) -> f64 {
        let uniform = |_| {
            self.0 = self
                .0
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (self.0 >> 11) as f64 / (1_u64 << 53) as f64
        };
        (0..12).map(uniform).sum::<f64>() - 6.0
    }
}

/// A run with one load per tuple of name, p50 and p99 (in seconds).
fn run(loads: &[(&str, f64, f64)]) -> Report {
    let ns = |seconds: f64| (seconds * 1e9) as u64;
    let phase = |(name, p50, p99): &(&str, f64, f64)| Phase {
        name: (*name).to_owned(),
        settings: labels([("rate", "100")]),
        overall: Series {
            sent: 1000,
            response_time: Histogram {
                percentiles_ns: Quantiles::new(&[(0.5, ns(*p50)), (0.99, ns(*p99))]),
                ..Histogram::default()
            },
            ..Series::default()
        },
        ..Phase::default()
    };
    Report {
        ended: "completed".to_owned(),
        phases: loads.iter().map(phase).collect(),
        ..Report::default()
    }
}

/// Runs with a p50 of about `seconds`. Most of the random variation is common to p50 and p99.
fn runs(
    count: usize,
    loads: usize,
    seconds: f64,
    variation: f64,
    rng: &mut NormalRng,
) -> Vec<Report> {
    let mut make_run = || {
        let names = ["a", "b", "c"].iter().take(loads);
        let loads = names.map(|name| {
            let common = rng.next() * 0.9;
            let mut latency = |seconds: f64| {
                let own = rng.next() * 0.436;
                seconds * (variation * (common + own)).exp()
            };
            (*name, latency(seconds), latency(seconds * 2.0))
        });
        run(&loads.collect::<Vec<_>>())
    };
    (0..count).map(|_| make_run()).collect()
}

fn verdict(comparison: &Comparison, name: &str, measure: Measure) -> Verdict {
    let row = comparison
        .rows
        .iter()
        .find(|row| row.measure == measure && row.name == name);
    row.unwrap().verdict
}

#[test]
fn detects_regressions_with_few_false_positives() {
    let mut rng = NormalRng(1);
    for loads in [1, 3] {
        let (mut false_positives, mut detected) = (0, 0);
        for _ in 0..500 {
            let mut five = |seconds| runs(5, loads, seconds, 0.015, &mut rng);
            let (before, same, slower) = (five(0.020), five(0.020), five(0.021));
            false_positives += u32::from(compare(&before, &same, &[]).has_regression());
            detected += u32::from(compare(&before, &slower, &[]).outcome() != Outcome::Completed);
        }
        assert!(
            false_positives <= 8,
            "{false_positives} false positives in 500 comparisons"
        );
        assert!(
            detected >= 475,
            "detected only {detected} of 500 regressions"
        );
    }
}

#[test]
fn change_within_tolerance_is_not_a_regression() {
    let mut rng = NormalRng(2);
    let mut five = |seconds| runs(5, 1, seconds, 0.002, &mut rng);
    let (before, slower) = (five(0.020), five(0.021));
    let tolerance = |measure, fraction| Tolerance {
        measure,
        fraction,
        ..Tolerance::default()
    };
    let tolerances = [tolerance(Some(Measure::P50), 0.1), tolerance(None, 0.01)];
    let comparison = compare(&before, &slower, &tolerances);
    assert_eq!(verdict(&comparison, "a", Measure::P50), Verdict::Equivalent);
    assert_eq!(verdict(&comparison, "a", Measure::P99), Verdict::Regression);
    assert_eq!(
        verdict(&comparison, "a", Measure::ErrorRatio),
        Verdict::Equivalent
    );
    assert_eq!(comparison.rows[0].verdict, Verdict::Regression);
    let reversed = compare(&slower, &before, &[]);
    assert_eq!(
        verdict(&reversed, OVERALL_LATENCY_NAME, Measure::OverallLatency),
        Verdict::Improvement
    );
    assert!(!reversed.has_regression());
    let report = comparison.report("r".to_owned(), std::time::UNIX_EPOCH);
    let failed = report
        .thresholds
        .iter()
        .find(|threshold| !threshold.passed)
        .unwrap();
    assert!(failed.measured.unwrap() > failed.limit, "{failed:?}");
    assert!(failed.reason.starts_with("2"), "{failed:?}");
}

#[test]
fn rise_of_expected_rejections_is_a_regression() {
    let five = |seconds: f64, counter: &str| {
        let mut reports = runs(5, 1, seconds, 0.002, &mut NormalRng(3));
        for report in &mut reports {
            report.phases[0].overall.counters = kperf_report::counts([(counter, 1000)]);
        }
        reports
    };
    let name = "a: expected 4xx/5xx";
    let (served, rejected) = (five(0.020, "status_200"), five(0.001, "status_429"));
    let comparison = compare(&served, &rejected, &[]);
    assert!(comparison.has_regression());
    assert_eq!(
        verdict(&comparison, name, Measure::ErrorRatio),
        Verdict::Regression
    );
    assert!(!compare(&rejected, &rejected, &[]).has_regression());

    let without_expect = five(0.020, "retries");
    let comparison = compare(&without_expect, &without_expect, &[]);
    assert!(comparison.rows.iter().all(|row| row.name != name));
}

#[test]
fn single_run_per_side_is_inconclusive() {
    let single_run = |seconds| [run(&[("a", seconds, seconds)])];
    let comparison = compare(&single_run(0.020), &single_run(0.100), &[]);
    let verdict = verdict(&comparison, "a", Measure::P50);
    assert_eq!(verdict, Verdict::Inconclusive(Some(4)));
    assert_eq!(comparison.outcome(), Outcome::Inconclusive);
    assert_eq!(
        comparison.summary(),
        "inconclusive: too few runs to estimate the variance; use 5 runs before and 5 after, interleaved (1 run before, 1 after)"
    );
}

/// Runs whose requests were sent late by `lag`, and whose responses were read late by the same amount.
fn lagging_runs(count: usize, seconds: f64, lag: f64, rng: &mut NormalRng) -> Vec<Report> {
    let delayed = |times: &Histogram, delay: f64| {
        let mut times = times.clone();
        for quantile in &mut times.percentiles_ns.0 {
            quantile.value_ns += (delay * 1e9) as u64;
        }
        times
    };
    let mut reports = runs(count, 1, seconds, 0.015, rng);
    for run in &mut reports {
        run.verdict = "invalid".to_owned();
        let message = "requests were sent late: free a core".to_owned();
        run.findings
            .push(Finding::new("error", "self-check/send-lag", message));
        crate::stored_report::infer_facts(run);
        let phase = &mut run.phases[0];
        let times = phase.overall.response_time.clone();
        phase.overall.service_time = delayed(&times, lag);
        phase.overall.response_time = delayed(&times, 2.0 * lag);
        phase.metrics.push(kperf_report::Metric {
            name: "send_lag_max".to_owned(),
            value: lag,
            unit: "seconds".to_owned(),
            ..kperf_report::Metric::default()
        });
    }
    reports
}

#[test]
fn long_pause_of_a_benchmark_is_no_jitter() {
    for (pause, is_jitter) in [(0.05, true), (1.0, false)] {
        let bulk = Phase {
            settings: labels([("kind", "bulk")]),
            metrics: vec![kperf_report::Metric::new("send_lag_max", pause, "seconds")],
            ..Phase::default()
        };
        let report = Report {
            verdict: "certified".to_owned(),
            phases: vec![bulk],
            ..Report::default()
        };
        assert_eq!(samples::has_only_jitter(&report), is_jitter);
    }
}

#[test]
fn send_lag_voids_only_what_it_could_have_changed() {
    let mut rng = NormalRng(4);
    let baseline = runs(5, 1, 0.010, 0.015, &mut rng);
    let lagging = |seconds, rng: &mut NormalRng| lagging_runs(5, seconds, 0.025, rng);
    // A 30-fold latency is a clear regression, even with send lag.
    let slow = lagging(0.3, &mut rng);
    for before in [&baseline, &lagging(0.010, &mut rng)] {
        let comparison = compare(before, &slow, &[]);
        assert!(
            comparison.has_regression() && comparison.runs == (5, 5),
            "{comparison:#?}"
        );
        assert!(!compare(&slow, before, &[]).has_regression());
    }
    // The lag is negligible compared with a latency of two seconds.
    let long = [lagging(2.0, &mut rng), lagging(2.0, &mut rng)];
    let comparison = compare(&long[0], &long[1], &[]);
    assert_eq!(
        (comparison.runs, comparison.outcome()),
        ((5, 5), Outcome::Completed)
    );
    // These runs look six times slower, but only because of the lag.
    let comparison = compare(&baseline, &lagging(0.010, &mut rng), &[]);
    assert_eq!(
        comparison.outcome(),
        Outcome::Inconclusive,
        "{comparison:#?}"
    );
    let expected = "inconclusive: the send lag is too high";
    assert!(
        comparison.summary().starts_with(expected),
        "{}",
        comparison.summary()
    );
}

#[test]
fn summary_starts_with_run_counts_if_runs_are_excluded() {
    let mut rng = NormalRng(5);
    let before = runs(5, 1, 0.020, 0.001, &mut rng);
    let mut after = runs(5, 1, 0.020, 0.001, &mut rng);
    for (excluded, expected) in [
        (2, "with 5 of 5 runs before and 3 of 5 after: no "),
        (3, "inconclusive: only 5 of 5 runs before and 2 of 5 after"),
    ] {
        for run in after.iter_mut().take(excluded) {
            run.ended = "interrupted".to_owned();
            run.labels.insert("file".to_owned(), "after/1".to_owned());
        }
        let comparison = compare(&before, &after, &[]);
        assert!(
            comparison.summary().starts_with(expected),
            "{}",
            comparison.summary()
        );
        let finding = &comparison.findings[0].message;
        assert!(finding.contains("of 5 runs after (after/1, "), "{finding}");
    }
}

#[test]
fn confidence_interval_is_consistent_with_verdict() {
    let mut rng = NormalRng(6);
    for variation in [0.002, 0.02, 0.2] {
        let mut five = |seconds| runs(5, 3, seconds, variation, &mut rng);
        let (before, after) = (five(0.020), five(0.021));
        for row in compare(&before, &after, &[]).rows {
            let Some((low, high)) = row.interval else {
                continue;
            };
            let is_consistent = match row.verdict {
                Verdict::Regression => low > 0.0,
                Verdict::Improvement => high < 0.0,
                Verdict::Equivalent => low >= -0.0501 && high <= 0.0501,
                _ => low <= 0.0 && high >= 0.0,
            };
            assert!(is_consistent, "{row:?}");
        }
    }
}

#[test]
fn error_ratio_regression_requires_enough_failures() {
    let failed = |count: u64| {
        let mut report = run(&[("a", 0.02, 0.02)]);
        report.phases[0].overall.failed = count;
        report
    };
    let verdict_for = |after: [u64; 3]| {
        let comparison = compare(&[0; 3].map(failed), &after.map(failed), &[]);
        verdict(&comparison, "a", Measure::ErrorRatio)
    };
    assert!(matches!(verdict_for([1; 3]), Verdict::Inconclusive(_)));
    assert_eq!(verdict_for([400; 3]), Verdict::Regression);
    assert_eq!(verdict_for([0; 3]), Verdict::Equivalent);
}

#[test]
fn phases_with_duplicate_names_are_compared_separately() {
    let twice = run(&[("a", 0.02, 0.02), ("a", 0.04, 0.04)]);
    let comparison = compare(
        &[twice.clone(), twice.clone()],
        &[twice.clone(), twice],
        &[],
    );
    assert_eq!(comparison.findings, []);
    let second = verdict(&comparison, "a #2", Measure::P50);
    assert_eq!(second, Verdict::Equivalent);
}

#[test]
fn reports_missing_metrics_and_differing_conditions() {
    let before = run(&[("a", 0.02, 0.03), ("b", 0.02, 0.03)]);
    let mut after = run(&[("a", 0.02, 0.03), ("c", 0.02, 0.03)]);
    after.phases[0].settings = labels([("rate", "200")]);
    let broken = Report {
        run_id: "after/2".to_owned(),
        ended: "interrupted".to_owned(),
        ..after.clone()
    };
    let comparison = compare(&[before], &[after, broken.clone()], &[]);
    assert_eq!(verdict(&comparison, "b", Measure::P50), Verdict::Missing);
    assert!(comparison.has_regression());
    assert_eq!(comparison.runs, (1, 1));
    let messages: Vec<&str> = comparison
        .findings
        .iter()
        .map(|finding| &*finding.message)
        .collect();
    let messages = messages.join("\n");
    for expected in [
        "rate of a was 100 before and 200 after",
        "excluded 1 of 2 runs after (after/2): the run did not complete",
        "metrics without a baseline were not compared: c",
    ] {
        assert!(messages.contains(expected), "{expected}: {messages}");
    }
    let broken = std::slice::from_ref(&broken);
    assert_eq!(compare(broken, broken, &[]).rows, []);
}

#[test]
fn server_overload_is_regression_but_saturated_load_generator_excludes_run() {
    let slow = |code: &str| {
        let mut report = run(&[("a", 0.6, 0.7)]);
        report.verdict = "invalid".to_owned();
        report.findings.push(Finding::new(
            "error",
            code,
            "all clients were busy".to_owned(),
        ));
        crate::stored_report::infer_facts(&mut report);
        report
    };
    let mut rng = NormalRng(3);
    let before = runs(5, 1, 0.020, 0.015, &mut rng);
    let behind = [0; 5].map(|_| slow("self-check/dropped"));
    assert!(compare(&before, &behind, &[]).has_regression());
    let busy = [0; 5].map(|_| slow("self-check/shard-cpu"));
    assert_eq!(compare(&before, &busy, &[]).runs, (5, 0));
}

#[test]
fn tolerance_without_metric_name_does_not_apply_to_error_ratio() {
    let failed = |count: u64| {
        let mut report = run(&[("a", 0.02, 0.02)]);
        report.phases[0].overall.failed = count;
        report
    };
    let (before, after) = ([0; 5].map(failed), [127; 5].map(failed));
    let tolerance_for = |measure| Tolerance {
        measure,
        fraction: 0.2,
        ..Tolerance::default()
    };
    let regresses = |tolerance| compare(&before, &after, &[tolerance]).has_regression();
    assert!(regresses(tolerance_for(None)));
    assert!(!regresses(tolerance_for(Some(Measure::ErrorRatio))));
}

#[test]
fn warns_about_different_plugins_and_request_types() {
    let run_with_plugin = |name: &str| {
        let mut report = run(&[("a", 0.02, 0.02)]);
        report.plugins.push(kperf_report::Plugin {
            name: name.to_owned(),
            world: "generator".to_owned(),
            ..kperf_report::Plugin::default()
        });
        report.phases[0].series.push(Series {
            name: format!("{name} pods"),
            sent: 1000,
            ..Series::default()
        });
        report
    };
    let comparison = compare(&[run_with_plugin("get")], &[run_with_plugin("list")], &[]);
    let messages: Vec<&String> = comparison
        .findings
        .iter()
        .map(|finding| &finding.message)
        .collect();
    for expected in [
        "plugins was get before and list after",
        "requests of a was get pods",
    ] {
        assert!(
            messages.iter().any(|message| message.contains(expected)),
            "{messages:?}"
        );
    }
}

#[test]
fn informational_rows_decide_only_with_their_own_tolerance() {
    let mut rng = NormalRng(3);
    let plain = runs(10, 1, 0.02, 0.01, &mut rng);
    let mut reports = plain.clone();
    for (index, report) in (0..).zip(&mut reports) {
        let factor = 1 + index / 5;
        let load = &mut report.phases[0];
        (load.overall.succeeded, load.overall.received_bytes) = (1000, factor * 100_000 + index);
        load.series = vec![load.overall.clone()];
        report.metrics = vec![
            Metric::new("server_etcd_cores_used", factor as f64, "cores"),
            Metric::new("server_observed_time", 10.0, "seconds"),
        ];
    }
    let (before, after) = reports.split_at(5);
    let general = [Tolerance {
        fraction: 0.1,
        ..Tolerance::default()
    }];
    let comparison = compare(before, after, &general);
    assert_eq!(
        verdict(&comparison, "a response", Measure::Size),
        Verdict::Increase
    );
    assert_eq!(
        verdict(&comparison, "server: per-request", Measure::EtcdCpu),
        Verdict::Increase
    );
    assert_eq!(comparison.outcome(), Outcome::Passed);
    assert_eq!(history(&reports, &general).outcome(), Outcome::Passed);
    let thresholds = |comparison: Comparison| {
        comparison
            .report(String::new(), std::time::UNIX_EPOCH)
            .thresholds
    };
    assert_eq!(
        thresholds(comparison),
        thresholds(compare(&plain[..5], &plain[5..], &general))
    );

    let named = [Tolerance {
        measure: Some(Measure::Size),
        fraction: 0.1,
        ..Tolerance::default()
    }];
    assert_eq!(compare(before, after, &named).outcome(), Outcome::Failed);
    assert_eq!(history(&reports, &named).outcome(), Outcome::Failed);
}

#[test]
fn parses_global_and_per_metric_tolerances() {
    let parse = |text: &str| {
        text.parse::<Tolerance>()
            .map(|tolerance| (tolerance.measure, tolerance.fraction))
    };
    assert_eq!(parse("5%"), Ok((None, 0.05)));
    assert_eq!(parse("p99 10%"), Ok((Some(Measure::P99), 0.1)));
    for invalid in ["", "p980 1%", "-1%", "p99 x", "a b c"] {
        assert!(parse(invalid).is_err(), "{invalid}");
    }
}
