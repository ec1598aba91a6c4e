//! The metrics that decide a gate, which are the same in `compare`, in a history and in a table with default columns.

use kperf_report::{Finding, Outcome};
use kperf_tests::{Kperf, kperf, report_assertions::metric};
use serde_json::{Value, json};

use super::{
    gate_evidence::{assert_comparisons, compare, with_failures, with_latencies},
    gate_proof::OPT_OUT,
    report_tables::{BASELINE, load, tabulate, with_metric, write_runs},
    run_variation::write_series,
    table_uncertainty::{edit_run, with_phase},
};

/// Checks the outcomes of `compare` and of a table, and returns the table's report.
fn assert_outcome(kperf: &Kperf, tolerances: &[&str], columns: &[&str], outcome: Outcome) -> Value {
    let code = if outcome == Outcome::Passed { 0 } else { 3 };
    let flags = [tolerances, &["-o", "compare.json"]].concat();
    let _ = compare(kperf, &flags).assert_exit_code(code);
    tabulate(kperf, &[tolerances, columns, &[BASELINE]].concat(), code);
    for name in ["compare.json", "runs/table.json"] {
        let answer = &kperf.json(name)["answer"];
        assert_eq!(answer["outcome"], outcome.to_string(), "{name}: {answer}");
    }
    kperf.json("runs/table.json")
}

#[test]
fn table_gates_metrics_without_a_default_column() {
    for (ms, outcome) in [(100.0, Outcome::Passed), (300.0, Outcome::Failed)] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            with_latencies(&[("job_completion", [100.0, ms][index] * noise)])
        });
        let tolerances = ["--tolerance=10%", "--tolerance=together 500%"];
        let table = assert_outcome(&kperf, &tolerances, &[], outcome);
        let is_named = table["answer"].to_string().contains("job_completion p50");
        assert_eq!(is_named, outcome == Outcome::Failed, "{table}");
        assert!(!table["findings"].to_string().contains("no effect"));
        let chosen = [BASELINE, "--tolerance=10%", "--column=response p50"];
        tabulate(&kperf, &chosen, 0);
    }
}

#[test]
fn table_fails_a_rise_in_expected_rejections() {
    for (rejected, outcome) in [(0, Outcome::Passed), (13, Outcome::Failed)] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut report = with_failures(load(20.0 * noise), 0);
            let rejected = [0, rejected][index];
            report["overall"]["counters"] =
                json!({"status_200": 100 - rejected, "status_404": rejected});
            with_phase(report)
        });
        let tolerances = ["--tolerance=10%", "--tolerance=failed 1%"];
        assert_outcome(&kperf, &tolerances, &[], outcome);
    }
}

#[test]
fn lower_bounds_of_memory_have_one_rule() {
    // Whether each side has only lower bounds, and the factor of the increase.
    for (are_bounds, factor, outcome) in [
        ([true, true], 1.0, Outcome::Passed),
        ([true, true], 3.0, Outcome::Failed),
        ([false, true], 3.0, Outcome::Failed),
        ([false, true], 1.0, Outcome::Inconclusive),
        ([true, false], 3.0, Outcome::Passed),
    ] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut labels = json!({"component": "c"});
            let report = with_metric(load(20.0), "component_instances", 1.0, "count", &labels);
            labels["statistic"] = json!("max");
            if are_bounds[index] {
                labels["bound"] = json!("at-least");
            }
            let bytes = 1e8 * [1.0, factor][index] * noise;
            with_metric(report, "component_memory", bytes, "bytes", &labels)
        });
        let column = ["--column=component_memory max"];
        assert_outcome(&kperf, &["--tolerance=10%", OPT_OUT], &column, outcome);
        // A baseline with only a lower bound rules out nothing.
        let passes = are_bounds == [true, true] && outcome == Outcome::Passed;
        let strict = [BASELINE, "--tolerance=10%", column[0]];
        tabulate(&kperf, &strict, if passes { 0 } else { 3 });
    }
}

#[test]
fn large_changes_in_the_results_of_a_benchmark_are_regressions() {
    let throughput = ("speed", "objects-per-second", json!({"value": "max"}));
    let latency = ("api_call_latency", "seconds", json!({"quantile": "0.99"}));
    let recovery = ("incident_recovery", "seconds", json!({"load": "reads"}));
    let start = ("job_start", "seconds", json!({}));
    for ((name, unit, labels), values, exit_code) in [
        (&throughput, [100.0, 25.0], 3),
        (&throughput, [100.0, 0.0], 3),
        (&throughput, [25.0, 100.0], 0),
        (&latency, [0.1, 0.5], 3),
        (&recovery, [0.0, 6.0], 3),
        (&start, [1.0, 10.0], 0),
        // Steps of the resolution.
        (&throughput, [2.0, 1.8], 0),
        (&latency, [0.004_95, 0.0248], 0),
        (&recovery, [0.0, 1.0], 0),
    ] {
        let build = |index: usize| with_metric(load(20.0), name, values[index / 5], unit, labels);
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn only_the_highest_value_of_a_throughput_is_compared() {
    let build = |index: usize| {
        let [median, max] = [[20.0, 20.0], [0.0, 60.0]][index / 5];
        [("perc50", median), ("max", max)]
            .into_iter()
            .fold(load(20.0), |report, (label, value)| {
                with_metric(
                    report,
                    "speed",
                    value,
                    "objects-per-second",
                    &json!({"value": label}),
                )
            })
    };
    assert_comparisons(build, 0);
}

#[test]
fn steps_of_a_search_are_no_results_of_their_own() {
    let build = |index: usize| {
        let (rate, unit) = ([10.0, 30.0][index / 5], "objects-per-second");
        let mut report = with_metric(load(20.0), "search_step", rate, unit, &json!({}));
        report = with_metric(report, "highest_rate", rate, unit, &json!({}));
        match index / 5 {
            0 => with_metric(report, "lowest_rate_missed", 11.0, unit, &json!({})),
            _ => report,
        }
    };
    assert_comparisons(build, 0);
}

#[test]
fn recovery_time_that_several_candidates_lack_is_inconclusive() {
    for (lacking, outcome) in [(1, Outcome::Passed), (4, Outcome::Inconclusive)] {
        let kperf = write_runs(&["a", "b"], |_, noise| {
            let labels = json!({"load": "reads"});
            with_metric(
                load(20.0 * noise),
                "incident_recovery",
                0.0,
                "seconds",
                &labels,
            )
        });
        for run in 0..lacking {
            edit_run(&kperf, "b", run, |report| {
                let metrics = report["metrics"].as_array_mut().unwrap();
                metrics.retain(|metric| metric["name"] != "incident_recovery");
            });
        }
        assert_outcome(&kperf, &["--tolerance=10%"], &[], outcome);
    }
}

#[test]
fn idle_time_of_the_scrapes_does_not_block_a_gate() {
    for (cores, exit_code) in [(1.0, 0), (2.0, 3)] {
        let kperf = write_runs(&["a", "b"], |index, _| {
            let (mut report, labels) = (load(20.0), json!({}));
            report["length_ns"] = json!(2_000_000_000);
            report = with_metric(report, "server_observed_time", 2.5, "seconds", &labels);
            with_metric(
                report,
                "server_cores_used",
                [1.0, cores][index],
                "cores",
                &labels,
            )
        });
        let flags = [BASELINE, "--tolerance=10%", "--column=server_cores_used"];
        tabulate(&kperf, &flags, exit_code);
    }
}

#[test]
fn history_warns_about_changed_settings_without_a_change_point() {
    for last_rate in ["100", "10"] {
        let kperf = kperf!();
        let runs = (0..10).map(|run| {
            let mut report = with_phase(with_failures(load(20.0), 0));
            report["phases"][0]["settings"]["rate"] =
                json!(if run == 9 { last_rate } else { "100" });
            report
        });
        write_series(&kperf, "nightly", runs);
        let output = kperf.run(&["compare", "--history", "nightly"]);
        let text = output.assert_exit_code(0).text();
        assert_eq!(
            text.contains("conditions differ"),
            last_rate == "10",
            "{text}"
        );
    }
}

#[test]
fn history_does_not_pass_if_its_newest_run_is_invalid() {
    let abort: fn(&mut Value) = |report| report["ended"] = json!("interrupted");
    let outage: fn(&mut Value) = |report| {
        *report = with_failures(report.take(), 100);
        report["findings"] = json!([Finding::error("self-check/no-success", "planted")]);
    };
    for invalidate in [abort, outage] {
        for (invalid, exit_code) in [(9, 3), (4, 0)] {
            let mut runs = vec![with_failures(load(20.0), 0); 10];
            invalidate(&mut runs[invalid]);
            let kperf = kperf!();
            write_series(&kperf, "nightly", runs);
            let output = kperf.run(&["compare", "--history", "nightly"]);
            let text = output.assert_exit_code(exit_code).text();
            assert_eq!(
                text.contains("newest run is invalid"),
                exit_code == 3,
                "{text}"
            );
        }
    }
}

#[test]
fn partial_latencies_do_not_widen_other_intervals() {
    let [gated, partial] = ["other", "sent_to_ready"].map(|whole| {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let ms = [100.0, 200.0][index] * noise;
            with_latencies(&[(whole, ms), ("created_to_ready", 8.0)])
        });
        let _ = compare(&kperf, &["-o", "compare.json"]).assert_exit_code(3);
        let labels = [("number", whole), ("measure", "p50")];
        metric(&kperf.json("compare.json"), "change_low", &labels)
    });
    assert!(partial > gated, "{partial:?}, {gated:?}");
}
