//! Commands on stored reports, each with a situation that causes a warning.

use kperf_report::{Answer, EndState, Outcome, Report, labels};
use kperf_tests::Kperf;

use super::reports;

type Arguments = &'static [&'static str];

/// Writes the input files, with the situation if the flag is set, and returns the arguments.
pub(super) type Command = fn(&Kperf, bool) -> Arguments;

const COMPARE: Arguments = &["compare", "runs/a", "runs/b", "--tolerance=10%"];
const TABLE: Arguments = &[
    "report",
    "runs/a",
    "runs/b",
    "--by=x",
    "--baseline=x=a",
    "--tolerance=10%",
];
const MERGE: Arguments = &["merge", "runs/b", "--threshold=failed<1"];
const NOISE: [f64; 5] = [1.0, 0.99, 1.01, 1.005, 0.995];

/// Writes five runs of each variant. `edit` receives the runs of the second variant, each with its index.
fn write_runs(kperf: &Kperf, is_planted: bool, edit: impl Fn(usize, &mut Report)) {
    for variant in ["a", "b"] {
        for (index, noise) in NOISE.into_iter().enumerate() {
            let mut report = reports::load(100.0 * noise);
            report.answer = Answer::new(Outcome::Completed, "");
            if is_planted && variant == "b" {
                edit(index, &mut report);
            }
            report.run_id = format!("{variant}-{index}");
            report.labels = labels([("x", variant)]);
            let text = serde_json::to_string(&report).unwrap();
            kperf.write(&format!("runs/{variant}/{index}.json"), &text);
        }
    }
}

fn set_latency(report: &mut Report, latency_ms: f64) {
    *report = Report {
        answer: report.answer.clone(),
        ..reports::load(latency_ms)
    };
}

fn lower_rate(_: usize, report: &mut Report) {
    report.phases[0].settings = labels([("rate", "10")]);
}

pub(super) fn compare_noisy_runs(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, is_planted, |index, report| {
        set_latency(report, [60.0, 160.0, 80.0, 140.0, 100.0][index]);
    });
    COMPARE
}

pub(super) fn compare_with_outlier(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, is_planted, |index, report| {
        set_latency(report, [200.0, 201.0, 199.0, 200.0, 2000.0][index]);
    });
    COMPARE
}

pub(super) fn compare_aborted_runs(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, is_planted, |index, report| {
        if index == 0 {
            reports::abort(report);
        }
    });
    COMPARE
}

pub(super) fn compare_other_rates(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, is_planted, lower_rate);
    COMPARE
}

pub(super) fn compare_unmeasured_metric(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, false, lower_rate);
    if is_planted {
        &[
            "compare",
            "runs/a",
            "runs/b",
            "--tolerance=10%",
            "--tolerance=memory 10%",
        ]
    } else {
        COMPARE
    }
}

pub(super) fn tabulate_other_rates(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, is_planted, lower_rate);
    TABLE
}

pub(super) fn tabulate_truncated_file(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, false, lower_rate);
    if is_planted {
        kperf.write("runs/b/0.json", r#"{"schema": "kperf-host/report/v1", "#);
    }
    TABLE
}

pub(super) fn merge_interrupted_run(kperf: &Kperf, is_planted: bool) -> Arguments {
    write_runs(kperf, is_planted, |index, report| {
        if index == 0 {
            report.ended = EndState::Interrupted.to_string();
            report.answer = Answer::new(Outcome::Interrupted, "");
        }
    });
    MERGE
}
