//! Benchmark runs that failed with unfinished work, in comparisons and histories.

use kperf_report::Finding;
use kperf_tests::kperf;
use serde_json::{Value, json};

use super::{
    gate_evidence::{assert_comparisons, with_failures},
    gate_proof::OPT_OUT,
    report_tables::{BASELINE, load, tabulate, with_metric, write_runs},
    run_variation::write_series,
};

/// An operator run with 20 objects. A stuck object costs nothing.
fn operator_run(stuck: u32, cpu_per_object: f64) -> Value {
    let mut report = load(20.0);
    let times = report["overall"]["response_time"].clone();
    report["distributions"] =
        json!([{"name": "create_to_ready", "times": times, "missing": stuck}]);
    report["distributions"][0]["times"]["count"] = json!(20 - stuck);
    if stuck > 0 {
        report["findings"] = json!([Finding::error("benchmark/failed", "planted")]);
    }
    let cpu = cpu_per_object * f64::from(20 - stuck) / 20.0;
    with_metric(
        report,
        "controller_cpu_per_object",
        cpu,
        "seconds",
        &json!({}),
    )
}

#[test]
fn repeated_failures_with_stuck_objects_do_not_pass() {
    for (first_stuck, exit_code) in [(5, 3), (9, 3), (0, 0)] {
        let build = |index| operator_run(u32::from(index >= first_stuck), 0.015);
        for text in assert_comparisons(build, exit_code) {
            let is_reported = text.contains("after the change failed with unfinished");
            assert_eq!(is_reported, exit_code == 3, "{text}");
            assert!(!text.contains("improvement since"), "{text}");
            assert!(!text.contains("improvement controller"), "{text}");
        }
    }
}

#[test]
fn repeated_failures_with_failed_creates_do_not_pass() {
    for (first_failed, exit_code) in [(8, 3), (9, 3), (0, 0)] {
        let build = |index| {
            let has_failed = index >= first_failed;
            let mut report = with_failures(operator_run(0, 0.015), u64::from(has_failed));
            report["phases"][0]["settings"]["kind"] = json!("bulk");
            if has_failed {
                report["findings"] = json!([Finding::error("benchmark/failed", "planted")]);
            }
            report
        };
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn fix_of_stuck_objects_is_no_cost_regression() {
    for (cpu, exit_code) in [(0.015, 0), (0.03, 3)] {
        let build = |index| match index {
            0..5 => operator_run(1, 0.015),
            _ => operator_run(0, cpu),
        };
        assert_comparisons(build, exit_code);
        let kperf = write_runs(&["a", "b"], |index, _| build(5 * index));
        let gate = [
            BASELINE,
            "--column=controller_cpu_per_object",
            "--tolerance=1%",
            OPT_OUT,
        ];
        tabulate(&kperf, &gate, exit_code);
    }
}

#[test]
fn objects_without_a_timestamp_are_no_errors() {
    let build = |index| {
        let mut report = operator_run(if index < 5 { 0 } else { 8 }, 0.0);
        report["findings"] = json!([]);
        let untimed = json!([{"distribution": "create_to_ready"}]).to_string();
        report["documents"] = json!([{"name": "missing-samples", "labels": {}, "text": untimed}]);
        report
    };
    // The unknown latencies could hide a regression.
    for text in assert_comparisons(build, 3) {
        assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
    }
}

#[test]
fn controller_memory_of_only_the_baseline_does_not_pass() {
    let build = |index| {
        let mut labels = json!({"component": "controller"});
        let report = with_metric(
            operator_run(0, 0.015),
            "component_instances",
            1.0,
            "count",
            &labels,
        );
        labels["statistic"] = json!("mean");
        let report = with_metric(report, "component_cpu", 0.1, "cores", &labels);
        match index {
            0..5 => with_metric(report, "controller_peak_memory", 1e8, "bytes", &json!({})),
            _ => report,
        }
    };
    for text in assert_comparisons(build, 3) {
        assert!(text.contains("lack `controller: peak memory`"), "{text}");
        assert!(!text.contains("measured components"), "{text}");
        assert!(!text.contains("without a baseline"), "{text}");
    }
}

#[test]
fn failed_baseline_run_does_not_hide_a_cost_regression() {
    for (cpu, exit_code) in [(0.03, 3), (0.015, 0)] {
        let build = |index| match index {
            1 => operator_run(12, 0.015),
            0..5 => operator_run(0, 0.015),
            _ => operator_run(0, cpu),
        };
        for text in assert_comparisons(build, exit_code) {
            assert_eq!(
                text.contains("FAIL (CPU usage 2.0× higher"),
                exit_code == 3,
                "{text}"
            );
            assert!(text.contains("count only in the error ratios"), "{text}");
        }
    }
}

#[test]
fn one_failed_run_passes_only_among_ten_or_if_the_baseline_has_one() {
    for (runs, baseline_stuck, exit_code) in [(3, 0, 3), (3, 2, 0), (10, 0, 0)] {
        let kperf = kperf!();
        for (side, stuck) in [("before", baseline_stuck), ("after", 2)] {
            for run in 0..runs {
                let mut report = operator_run(if run == 0 { stuck } else { 0 }, 0.015);
                report["run_id"] = json!(format!("{side}-{run}"));
                kperf.write(&format!("{side}/{run}.json"), &report.to_string());
            }
        }
        let output = kperf.run(&["compare", "before", "--", "after"]);
        let _ = output.assert_exit_code(exit_code);
    }
}

#[test]
fn failed_baseline_run_does_not_excuse_two_failed_candidates() {
    let build = |index| operator_run(if [0, 8, 9].contains(&index) { 12 } else { 0 }, 0.015);
    assert_comparisons(build, 3);
}

#[test]
fn regressed_run_with_unfinished_objects_counts_among_the_newest() {
    let kperf = kperf!();
    let runs = (0..10).map(|index| match index {
        0..8 => operator_run(0, 0.015),
        8 => operator_run(2, 0.045),
        _ => operator_run(0, 0.045),
    });
    write_series(&kperf, "nightly", runs);
    let output = kperf.run(&["compare", "--history", "nightly"]);
    let text = output.assert_exit_code(3).text();
    assert!(text.contains("2.8× higher"), "{text}");
}
