use kperf_report::{Histogram, Metric, Outcome, Phase, Quantiles, Series, labels};

use super::*;
use crate::compare::{Comparison, compare};

/// A run of 200 requests with a latency of 10 ms and the given self-check errors.
fn run(succeeded: u64, errors: &[&str]) -> Report {
    let times = Histogram {
        percentiles_ns: Quantiles::new(&[(0.5, 10_000_000), (0.99, 10_000_000)]),
        ..Histogram::default()
    };
    let errors = errors.iter();
    Report {
        ended: "completed".to_owned(),
        verdict: "invalid".to_owned(),
        findings: errors
            .map(|code| Finding::new("error", code, "details"))
            .collect(),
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

fn good() -> Report {
    Report {
        verdict: "certified".to_owned(),
        ..run(200, &[])
    }
}

fn told(before: [Report; 5], after: [Report; 5]) -> Comparison {
    compare(&before, &after, &[])
}

#[test]
fn runs_without_a_success_are_no_evidence() {
    for code in ["self-check/no-success", "self-check/dropped"] {
        let failed = || run(0, &[code]);
        let all = |one: &dyn Fn() -> Report| [(); 5].map(|()| one());
        let some = || [failed(), failed(), failed(), good(), good()];
        for (before, after, outcome) in [
            (all(&failed), all(&failed), Outcome::Inconclusive),
            (all(&failed), all(&good), Outcome::Inconclusive),
            (all(&good), some(), Outcome::Inconclusive),
            (all(&good), all(&failed), Outcome::Failed),
            (all(&good), all(&good), Outcome::Passed),
        ] {
            let told = told(before, after);
            assert_eq!(told.outcome(), outcome, "{told:#?}");
        }
    }
    let told = compare(
        &[good(), good()],
        &[good(), run(0, &["self-check/no-success"])],
        &[],
    );
    let report = told.report("r".to_owned(), std::time::UNIX_EPOCH);
    let says = "excluded 1 of 2 runs after (): no request succeeded";
    assert!(report.answer.message.ends_with(says), "{:?}", report.answer);
}

#[test]
fn only_errors_of_the_load_leave_a_run_out() {
    let behind = run(100, &["self-check/dropped", "server/restarted"]);
    assert_eq!(usable(&[behind]).len(), 1);
    assert_eq!(usable(&[run(100, &["self-check/feed-starved"])]).len(), 0);
}

#[test]
fn a_busy_core_is_known_by_its_lag() {
    let busy = |sent: u64, [p50, p99]: [f64; 2], tick: &str| {
        let mut busy = run(200, &["self-check/shard-cpu"]);
        let phase = &mut busy.phases[0];
        phase.overall.sent = sent;
        phase.settings = labels([("tick", tick)]);
        for (name, value) in [("send_lag_p50", p50), ("send_lag_p99", p99)] {
            phase.metrics.push(Metric {
                name: name.to_owned(),
                value,
                ..Metric::default()
            });
        }
        busy
    };
    let late = |run: &Report| {
        let numbers = numbers(run).into_iter();
        let late: Vec<bool> = numbers.map(|one| one.late > 0.0).take(2).collect();
        (late, usable(std::slice::from_ref(run)).len())
    };
    let lags = [0.0001, 0.004];
    assert_eq!(late(&busy(200, lags, "0s")), (vec![false, true], 1));
    assert_eq!(late(&busy(200, lags, "3.90ms")), (vec![false, false], 0));
    assert_eq!(late(&busy(99, lags, "0s")), (vec![false, false], 0));
    let mut idle = busy(200, lags, "0s");
    idle.findings.clear();
    assert_eq!(late(&idle).0, [false, false]);
}

#[test]
fn what_only_some_runs_had_is_not_gone() {
    let with = |name: &str| {
        let mut run = good();
        let mut phase = run.phases[0].clone();
        phase.name = name.to_owned();
        run.phases.push(phase);
        run
    };
    let after = || [(); 5].map(|()| good());
    let mut before = [(); 5].map(|()| with("300/s"));
    assert_eq!(told(before.clone(), after()).outcome(), Outcome::Failed);
    before[0] = with("310/s");
    assert_eq!(told(before, after()).outcome(), Outcome::Passed);
}
