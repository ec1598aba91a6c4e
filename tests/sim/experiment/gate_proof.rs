//! A gate passes only if its runs rule out a regression beyond the tolerance.

use kperf_tests::{Kperf, kperf};
use serde_json::{Value, json};

use super::{
    gate_evidence::{compare, with_failures, with_latencies},
    report_tables::{BASELINE, load, tabulate, write_runs},
    run_variation::write_series,
};

const TOLERANCE: &str = "--tolerance=10%";
pub(super) const OPT_OUT: &str = "--fail-on-inconclusive=false";

/// `write_runs` has a noise factor between 0.99 and 1.01, which the exponents amplify.
fn noisy_runs(p50_exponent: i32, p99_exponent: i32) -> Kperf {
    write_runs(&["a", "b"], |_, noise| {
        let mut report = load(20.0);
        let [p50, p99] = [(20e6, p50_exponent), (100e6, p99_exponent)]
            .map(|(ns, exponent)| (ns * noise.powi(exponent)) as u64);
        report["overall"]["response_time"]["percentiles_ns"] = json!({"p50": p50, "p99": p99});
        with_failures(report, 0)
    })
}

/// Returns the output of `compare`, with single spaces.
fn assert_gates(kperf: &Kperf, flags: &[&str], exit_code: i32) -> String {
    tabulate(kperf, &[flags, &[BASELINE]].concat(), exit_code);
    let text = compare(kperf, flags).assert_exit_code(exit_code).text();
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn noisy_median_is_inconclusive_unless_the_user_opts_out() {
    let text = assert_gates(&noisy_runs(1, 1), &[TOLERANCE], 0);
    assert!(text.contains("ruled out a regression above"), "{text}");

    let kperf = noisy_runs(25, 1);
    let text = assert_gates(&kperf, &[TOLERANCE], 3);
    assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
    assert_gates(&kperf, &[TOLERANCE, OPT_OUT], 0);
}

#[test]
fn comparison_without_a_tolerance_states_what_it_could_have_missed() {
    let text = compare(&noisy_runs(25, 1), &[]).assert_exit_code(0).text();
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    for expected in ["could have missed a regression of", "RESULT: COMPLETED"] {
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn tail_percentile_must_not_double_unless_a_tolerance_names_it() {
    let kperf = noisy_runs(1, 25);
    let text = assert_gates(&kperf, &[TOLERANCE], 0);
    assert!(text.contains("above 100% in p99"), "{text}");
    assert_gates(&kperf, &[TOLERANCE, "--tolerance=p99 10%"], 3);
    assert_gates(&noisy_runs(1, 100), &[TOLERANCE], 3);
}

fn load_at(rate: &str) -> Value {
    let mut report = with_failures(load(20.0), 0);
    report["phases"][0]["settings"]["rate"] = json!(rate);
    report
}

#[test]
fn lighter_load_rules_out_nothing() {
    for (rate, exit_code) in [("100", 0), ("10", 3)] {
        let kperf = write_runs(&["a", "b"], |index, _| {
            let mut report = load_at(["100", rate][index]);
            report["labels"]["release"] = json!(["old", "new"][index]);
            report
        });
        let table = ["report", "runs", "--by=release", "--baseline=release=old"];
        for output in [
            compare(&kperf, &[TOLERANCE]),
            kperf.run(&[&table[..], &[TOLERANCE]].concat()),
        ] {
            let text = output.assert_exit_code(exit_code).text();
            assert_eq!(
                text.contains("runs differ in their rate"),
                exit_code == 3,
                "{text}"
            );
        }
    }
}

#[test]
fn history_passes_only_if_its_latest_runs_rule_out_a_regression() {
    let steady = [20.0, 20.1, 19.9, 20.0, 20.1, 19.9];
    let regressed = [40.0, 40.1, 39.9, 40.0, 40.1, 39.9];
    for (recent_ms, exit_code) in [
        (vec![20.1], 0),
        (vec![24.0], 3),
        ([&regressed[..], &steady].concat(), 0),
        // The recovery may be incomplete.
        ([&regressed[..], &[20.0, 23.0, 21.0, 22.5]].concat(), 3),
    ] {
        let kperf = kperf!();
        let runs = steady.iter().chain(&recent_ms);
        write_series(
            &kperf,
            "nightly",
            runs.map(|ms| with_failures(load(*ms), 0)),
        );
        let output = kperf.run(&["compare", "--history", "nightly", TOLERANCE]);
        assert_eq!(output.code, Some(exit_code), "{recent_ms:?}: {output:?}");
    }
}

#[test]
fn markdown_of_a_gate_has_a_row_for_each_gated_measure() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        with_latencies(&[("job_completion", [100.0, 300.0][index] * noise)])
    });
    tabulate(&kperf, &[BASELINE, TOLERANCE, "--output=markdown=t.md"], 3);
    let text = std::fs::read_to_string(kperf.path("t.md")).unwrap();
    let header = "| metric | `x=a`, n = 5 | `x=b`, n = 5 | change |";
    assert!(text.contains(header), "{text}");
    for title in ["response p50", "overall latency", "`job_completion` p50"] {
        let mut rows = text.lines().filter(|line| line.starts_with('|'));
        assert!(rows.any(|row| row.contains(title)), "no {title} in {text}");
    }
}
