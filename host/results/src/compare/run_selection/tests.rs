use kperf_report::{Facts, Histogram, Metric, Outcome, Phase, Quantiles, Series, Severity};

use super::*;
use crate::compare::{Comparison, compare};

/// A run of 200 requests with a latency of 10 ms and the given self-check errors.
fn run(succeeded: u64, errors: &[&str]) -> Report {
    let times = Histogram {
        percentiles_ns: Quantiles::new(&[(0.5, 10_000_000), (0.99, 10_000_000)]),
        ..Histogram::default()
    };
    let mut facts = Facts::default();
    for code in errors {
        crate::facts::record_self_check(&mut facts, code, Severity::Error);
    }
    Report {
        ended: "completed".to_owned(),
        verdict: "invalid".to_owned(),
        facts,
        phases: vec![Phase {
            name: "load".to_owned(),
            overall: Series {
                sent: 200,
                succeeded,
                failed: 200 - succeeded,
                response_time: times.clone(),
                service_time: times,
                ..Series::default()
            },
            ..Phase::default()
        }],
        ..Report::default()
    }
}

fn valid_run() -> Report {
    Report {
        verdict: "certified".to_owned(),
        ..run(200, &[])
    }
}

fn compare_five(before: [Report; 5], after: [Report; 5]) -> Comparison {
    compare(&before, &after, &[])
}

#[test]
fn runs_without_successful_requests_are_invalid() {
    for code in ["self-check/no-success", "self-check/dropped"] {
        let failed = || run(0, &[code]);
        let five = |make_run: &dyn Fn() -> Report| [(); 5].map(|()| make_run());
        let mostly_failed = || [failed(), failed(), failed(), valid_run(), valid_run()];
        for (before, after, outcome) in [
            (five(&failed), five(&failed), Outcome::Inconclusive),
            (five(&failed), five(&valid_run), Outcome::Inconclusive),
            (five(&valid_run), mostly_failed(), Outcome::Inconclusive),
            (five(&valid_run), five(&failed), Outcome::Failed),
            (five(&valid_run), five(&valid_run), Outcome::Completed),
        ] {
            let comparison = compare_five(before, after);
            assert_eq!(comparison.outcome(), outcome, "{comparison:#?}");
        }
    }
    let comparison = compare(
        &[valid_run(), valid_run()],
        &[valid_run(), run(0, &["self-check/no-success"])],
        &[],
    );
    let report = comparison.report("r".to_owned(), std::time::UNIX_EPOCH);
    let expected = "excluded 1 of 2 runs after (): no request succeeded";
    assert!(
        report.answer.message.ends_with(expected),
        "{:?}",
        report.answer
    );
}

#[test]
fn only_load_generator_errors_exclude_a_run() {
    let behind = run(100, &["self-check/dropped", "server/restarted"]);
    assert_eq!(valid(&[behind]).len(), 1);
    assert_eq!(valid(&[run(100, &["self-check/feed-starved"])]).len(), 0);
}

#[test]
fn cpu_saturated_run_is_valid_if_it_delivered_its_load() {
    let mut busy = run(200, &["self-check/shard-cpu"]);
    assert_eq!(valid(std::slice::from_ref(&busy)).len(), 0);
    let lag = Metric::new("send_lag_max", 0.004, "seconds");
    busy.phases[0].metrics.push(lag);
    assert_eq!(valid(std::slice::from_ref(&busy)).len(), 1);
    busy.facts.record(ConditionKind::ClosedLoop);
    assert_eq!(valid(&[busy]).len(), 0);
}

#[test]
fn metric_in_only_some_baseline_runs_is_not_reported_as_missing() {
    let with_phase = |name: &str| {
        let mut run = valid_run();
        let mut phase = run.phases[0].clone();
        phase.name = name.to_owned();
        run.phases.push(phase);
        run
    };
    let after = || [(); 5].map(|()| valid_run());
    let mut before = [(); 5].map(|()| with_phase("300/s"));
    assert_eq!(
        compare_five(before.clone(), after()).outcome(),
        Outcome::Failed
    );
    before[0] = with_phase("310/s");
    assert_eq!(compare_five(before, after()).outcome(), Outcome::Completed);
}
