use kperf_report::{Histogram, Outcome, Phase, Quantiles, Series, labels};

use super::*;

/// Deterministic, approximately standard normal values: each is the sum of twelve uniform values, minus 6.
struct Draws(u64);

impl Draws {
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
    draws: &mut Draws,
) -> Vec<Report> {
    let mut one = || {
        let names = ["a", "b", "c"].iter().take(loads);
        let loads = names.map(|name| {
            let common = draws.next() * 0.9;
            let mut time = |seconds: f64| {
                let own = draws.next() * 0.436;
                seconds * (variation * (common + own)).exp()
            };
            (*name, time(seconds), time(seconds * 2.0))
        });
        run(&loads.collect::<Vec<_>>())
    };
    (0..count).map(|_| one()).collect()
}

fn verdict(comparison: &Comparison, name: &str, measure: Measure) -> Verdict {
    let mut rows = comparison.rows.iter();
    let row = rows.find(|row| row.measure == measure && row.name == name);
    row.unwrap().verdict
}

#[test]
fn what_is_slower_is_found_and_chance_is_not() {
    let mut draws = Draws(1);
    for loads in [1, 3] {
        let (mut wrong, mut found) = (0, 0);
        for _ in 0..500 {
            let mut five = |seconds| runs(5, loads, seconds, 0.015, &mut draws);
            let (before, same, slower) = (five(0.020), five(0.020), five(0.021));
            wrong += u32::from(compare(&before, &same, &[]).is_worse());
            found += u32::from(compare(&before, &slower, &[]).is_worse());
        }
        assert!(wrong <= 8, "{wrong} false positives in 500 comparisons");
        assert!(found >= 475, "detected only {found} of 500 regressions");
    }
}

#[test]
fn a_tolerance_says_what_is_the_same() {
    let mut draws = Draws(2);
    let mut five = |seconds| runs(5, 1, seconds, 0.002, &mut draws);
    let (before, slower) = (five(0.020), five(0.021));
    let of = |measure, part| Tolerance { measure, part };
    let tolerances = [of(Some(Measure::P50), 0.1), of(None, 0.01)];
    let compared = compare(&before, &slower, &tolerances);
    assert_eq!(verdict(&compared, "a", Measure::P50), Verdict::Same);
    assert_eq!(verdict(&compared, "a", Measure::P99), Verdict::Worse);
    assert_eq!(verdict(&compared, "a", Measure::Failed), Verdict::Same);
    assert_eq!(compared.rows[0].verdict, Verdict::Worse);
    let back = compare(&slower, &before, &[]);
    assert_eq!(
        verdict(&back, ALL_TIMES, Measure::Together),
        Verdict::Better
    );
    assert!(!back.is_worse());
    let report = compared.report("r".to_owned(), std::time::UNIX_EPOCH);
    let missed = report.thresholds.iter().find(|one| !one.passed).unwrap();
    assert!(missed.measured.unwrap() > missed.limit, "{missed:?}");
    assert!(missed.reason.starts_with("2"), "{missed:?}");
}

#[test]
fn with_one_run_on_each_side_nobody_can_tell() {
    let one = |seconds| [run(&[("a", seconds, seconds)])];
    let told = compare(&one(0.020), &one(0.100), &[]);
    let verdict = verdict(&told, "a", Measure::P50);
    assert_eq!(verdict, Verdict::CannotTell(Some(4)));
    assert_eq!(told.outcome(), Outcome::Inconclusive);
    assert_eq!(
        told.summary(),
        "inconclusive: too few runs to estimate the variance; use 5 interleaved runs on each side (1 run before, 1 after)"
    );
}

/// Runs whose requests were sent late by `lag`, and whose responses were read late by the same amount.
fn late(count: usize, seconds: f64, lag: f64, draws: &mut Draws) -> Vec<Report> {
    let later = |times: &Histogram, by: f64| {
        let mut times = times.clone();
        for quantile in &mut times.percentiles_ns.0 {
            quantile.value_ns += (by * 1e9) as u64;
        }
        times
    };
    let mut late = runs(count, 1, seconds, 0.015, draws);
    for run in &mut late {
        run.verdict = "invalid".to_owned();
        let message = "requests were sent late: free a core".to_owned();
        run.findings
            .push(Finding::new("error", "self-check/send-lag", message));
        let phase = &mut run.phases[0];
        let times = phase.overall.response_time.clone();
        phase.overall.service_time = later(&times, lag);
        phase.overall.response_time = later(&times, 2.0 * lag);
        phase.metrics.push(kperf_report::Metric {
            name: "send_lag_p99".to_owned(),
            value: lag,
            unit: "seconds".to_owned(),
            ..kperf_report::Metric::default()
        });
    }
    late
}

#[test]
fn late_sends_matter_where_they_could_change_the_answer() {
    let mut draws = Draws(4);
    let quiet = runs(5, 1, 0.010, 0.015, &mut draws);
    let late_and = |seconds, draws: &mut Draws| late(5, seconds, 0.025, draws);
    // A 30-fold latency is a clear regression, even with send lag.
    let slow = late_and(0.3, &mut draws);
    for before in [&quiet, &late_and(0.010, &mut draws)] {
        let told = compare(before, &slow, &[]);
        assert!(told.is_worse() && told.runs == (5, 5), "{told:#?}");
        assert!(!compare(&slow, before, &[]).is_worse());
    }
    // The lag is negligible compared with a latency of two seconds.
    let long = [late_and(2.0, &mut draws), late_and(2.0, &mut draws)];
    let told = compare(&long[0], &long[1], &[]);
    assert_eq!((told.runs, told.outcome()), ((5, 5), Outcome::Passed));
    // These runs look six times slower, but only because of the lag.
    let told = compare(&quiet, &late_and(0.010, &mut draws), &[]);
    assert_eq!(told.outcome(), Outcome::Inconclusive, "{told:#?}");
    let says = "inconclusive: only 5 of 5 runs before and 0 of 5 after are valid";
    assert!(told.summary().starts_with(says), "{}", told.summary());
}

#[test]
fn that_runs_are_left_out_is_said_first() {
    let mut draws = Draws(5);
    let before = runs(5, 1, 0.020, 0.001, &mut draws);
    let mut after = runs(5, 1, 0.020, 0.001, &mut draws);
    for (left_out, says) in [
        (2, "with 5 of 5 runs before and 3 of 5 after: no "),
        (3, "inconclusive: only 5 of 5 runs before and 2 of 5 after"),
    ] {
        for run in after.iter_mut().take(left_out) {
            run.ended = "interrupted".to_owned();
            run.labels.insert("file".to_owned(), "after/1".to_owned());
        }
        let told = compare(&before, &after, &[]);
        assert!(told.summary().starts_with(says), "{}", told.summary());
        let finding = &told.findings[0].message;
        assert!(finding.contains("of 5 runs after (after/1, "), "{finding}");
    }
}

#[test]
fn the_interval_is_that_of_the_verdict() {
    let mut draws = Draws(6);
    for variation in [0.002, 0.02, 0.2] {
        let mut five = |seconds| runs(5, 3, seconds, variation, &mut draws);
        let (before, after) = (five(0.020), five(0.021));
        for row in compare(&before, &after, &[]).rows {
            let Some((low, high)) = row.interval else {
                continue;
            };
            let fits = match row.verdict {
                Verdict::Worse => low > 0.0,
                Verdict::Better => high < 0.0,
                Verdict::Same => low >= -0.0501 && high <= 0.0501,
                _ => low <= 0.0 && high >= 0.0,
            };
            assert!(fits, "{row:?}");
        }
    }
    assert_eq!(percent(1.0e13), "over +10000 %");
    assert_eq!(percent(32.24), "+3224 %");
}

#[test]
fn few_failures_are_chance_and_many_are_not() {
    let failed = |count: u64| {
        let mut one = run(&[("a", 0.02, 0.02)]);
        one.phases[0].overall.failed = count;
        one
    };
    let told = |after: [u64; 3]| {
        let compared = compare(&[0; 3].map(failed), &after.map(failed), &[]);
        verdict(&compared, "a", Measure::Failed)
    };
    assert!(matches!(told([1; 3]), Verdict::CannotTell(_)));
    assert_eq!(told([400; 3]), Verdict::Worse);
    assert_eq!(told([0; 3]), Verdict::Same);
}

#[test]
fn each_run_counts_once_however_its_phases_are_called() {
    let twice = run(&[("a", 0.02, 0.02), ("a", 0.04, 0.04)]);
    let compared = compare(
        &[twice.clone(), twice.clone()],
        &[twice.clone(), twice],
        &[],
    );
    assert_eq!(compared.findings, []);
    let second = verdict(&compared, "a #2", Measure::P50);
    assert_eq!(second, Verdict::Same);
}

#[test]
fn what_is_lost_is_worse_and_unlike_runs_are_findings() {
    let before = run(&[("a", 0.02, 0.03), ("b", 0.02, 0.03)]);
    let mut after = run(&[("a", 0.02, 0.03), ("c", 0.02, 0.03)]);
    after.phases[0].settings = labels([("rate", "200")]);
    let broken = Report {
        run_id: "after/2".to_owned(),
        ended: "interrupted".to_owned(),
        ..after.clone()
    };
    let compared = compare(&[before], &[after, broken.clone()], &[]);
    assert_eq!(verdict(&compared, "b", Measure::P50), Verdict::Gone);
    assert!(compared.is_worse());
    assert_eq!(compared.runs, (1, 1));
    let all: Vec<&str> = compared.findings.iter().map(|one| &*one.message).collect();
    let all = all.join("\n");
    for part in [
        "rate of a was 100 before and 200 after",
        "excluded 1 of 2 runs after (after/2): the run did not complete",
        "metrics without a baseline were not compared: c",
    ] {
        assert!(all.contains(part), "{part}: {all}");
    }
    let broken = std::slice::from_ref(&broken);
    assert_eq!(compare(broken, broken, &[]).rows, []);
}

#[test]
fn a_server_that_does_not_keep_up_is_worse_and_a_busy_client_says_nothing() {
    let slow = |code: &str| {
        let mut one = run(&[("a", 0.6, 0.7)]);
        one.verdict = "invalid".to_owned();
        one.findings.push(Finding::new(
            "error",
            code,
            "all clients were busy".to_owned(),
        ));
        one
    };
    let mut draws = Draws(3);
    let before = runs(5, 1, 0.020, 0.015, &mut draws);
    let behind = [0; 5].map(|_| slow("self-check/dropped"));
    assert!(compare(&before, &behind, &[]).is_worse());
    let busy = [0; 5].map(|_| slow("self-check/shard-cpu"));
    assert_eq!(compare(&before, &busy, &[]).runs, (5, 0));
}

#[test]
fn a_tolerance_of_times_allows_no_failures() {
    let failed = |count: u64| {
        let mut one = run(&[("a", 0.02, 0.02)]);
        one.phases[0].overall.failed = count;
        one
    };
    let (before, after) = ([0; 5].map(failed), [127; 5].map(failed));
    let of = |measure| Tolerance { measure, part: 0.2 };
    let told = |tolerance| compare(&before, &after, &[tolerance]).is_worse();
    assert!(told(of(None)));
    assert!(!told(of(Some(Measure::Failed))));
}

#[test]
fn other_requests_are_no_comparison() {
    let of_plugin = |name: &str| {
        let mut one = run(&[("a", 0.02, 0.02)]);
        one.plugins.push(kperf_report::Plugin {
            name: name.to_owned(),
            world: "generator".to_owned(),
            ..kperf_report::Plugin::default()
        });
        one.phases[0].series.push(Series {
            name: format!("{name} pods"),
            sent: 1000,
            ..Series::default()
        });
        one
    };
    let compared = compare(&[of_plugin("get")], &[of_plugin("list")], &[]);
    let unlike = compared.findings.iter();
    let unlike: Vec<&String> = unlike.map(|one| &one.message).collect();
    for part in [
        "plugins was get before and list after",
        "requests of a was get pods",
    ] {
        assert!(unlike.iter().any(|one| one.contains(part)), "{unlike:?}");
    }
}

/// One run per day, with these response times.
fn nights(seconds: &[f64], draws: &mut Draws) -> Vec<Report> {
    let nights = seconds.iter().enumerate();
    let nights = nights.flat_map(|(night, seconds)| {
        let mut run = runs(1, 2, *seconds, 0.015, draws);
        for run in &mut run {
            run.run_id = format!("night-{night}");
            run.start_unix_us = night as u64 * 86_400_000_000;
        }
        run
    });
    nights.collect()
}

#[test]
fn a_history_says_since_when_and_chance_says_nothing() {
    let mut draws = Draws(7);
    for count in [10, 40] {
        let (mut wrong, mut found) = (0, 0);
        for _ in 0..200 {
            let calm = nights(&vec![0.020; count], &mut draws);
            wrong += u32::from(history(&calm, &[]).courses.iter().any(Course::is_worse));
            let changed = [vec![0.020; count - 4], vec![0.022; 4]].concat();
            let mut changed = nights(&changed, &mut draws);
            // Runs are ordered by start time, not by input order.
            changed.reverse();
            let told = history(&changed, &[]);
            let says = format!("regression since night-{}: all times together +", count - 4);
            found += u32::from(told.summary().starts_with(&says));
        }
        assert!(wrong <= 5, "{wrong} false positives in 200 histories");
        assert!(found >= 190, "located only {found} of 200 change points");
    }
}

#[test]
fn what_came_and_went_is_in_the_history() {
    let mut draws = Draws(8);
    let levels = [(0.020, 20), (0.030, 6), (0.020, 20)];
    let levels = levels.map(|(seconds, count)| vec![seconds; count]).concat();
    let told = history(&nights(&levels, &mut draws), &[]);
    let all = told.courses.iter();
    let all = all.filter(|one| one.last.measure == Measure::Together);
    let changes: Vec<_> = all
        .flat_map(|one| &one.changes)
        .map(|change| (change.run, change.row.verdict))
        .collect();
    assert_eq!(changes, [(20, Verdict::Worse), (26, Verdict::Better)]);
    assert_eq!(told.outcome(), Outcome::Passed);
    let says = "no regression; improvement since night-26: all times together -";
    assert!(told.summary().starts_with(says), "{}", told.summary());
}

#[test]
fn what_is_only_somewhat_better_again_is_still_worse() {
    let mut draws = Draws(11);
    let levels = [(0.020, 20), (0.030, 10), (0.0285, 10)];
    let levels = levels.map(|(seconds, count)| vec![seconds; count]).concat();
    let told = history(&nights(&levels, &mut draws), &[]);
    let says = "regression since night-20: all times together +4";
    assert!(told.summary().starts_with(says), "{}", told.summary());
}

/// A single run without the load is treated as an outlier.
#[test]
fn a_load_that_the_newest_nights_do_not_have_is_gone() {
    let mut draws = Draws(12);
    let mut runs = nights(&[0.020; 12], &mut draws);
    runs[11].phases.truncate(1);
    let told = history(&runs, &[]).summary();
    assert!(!told.contains("missing"), "{told}");
    runs[10].phases.truncate(1);
    let told = history(&runs, &[]);
    let says = "regression since night-10: b p50 is missing and 2 more";
    assert!(told.summary().starts_with(says), "{}", told.summary());
}

#[test]
fn a_history_without_its_newest_runs_has_no_answer() {
    let mut draws = Draws(9);
    let mut runs = nights(&[0.020; 12], &mut draws);
    runs[3].ended = "interrupted".to_owned();
    runs[11].ended = "interrupted".to_owned();
    let told = history(&runs, &[]);
    assert_eq!(told.outcome(), Outcome::Passed);
    let says = told.summary();
    assert!(says.ends_with(" (10 of 12 runs)"), "{says}");
    runs[10].ended = "interrupted".to_owned();
    let told = history(&runs, &[]);
    assert_eq!(told.outcome(), Outcome::Inconclusive);
    let says = "inconclusive: the most recent runs were excluded";
    assert!(told.summary().starts_with(says), "{}", told.summary());
    assert_eq!(
        history(&runs[..3], &[]).summary(),
        "inconclusive: only 3 runs can be used; change point detection needs at least 4 valid runs"
    );
}

/// One such run is treated as an outlier; two are a regression.
#[test]
fn nights_without_a_success_are_worse() {
    let mut draws = Draws(10);
    let mut runs = nights(&[0.020; 12], &mut draws);
    for (night, outcome) in [(11, Outcome::Passed), (10, Outcome::Failed)] {
        let run = &mut runs[night];
        run.verdict = "invalid".to_owned();
        run.findings
            .push(Finding::new("error", "self-check/no-success", "none"));
        for phase in &mut run.phases {
            phase.overall.failed = phase.overall.sent;
        }
        let told = history(&runs, &[]);
        assert_eq!(told.outcome(), outcome, "{}", told.summary());
    }
}
