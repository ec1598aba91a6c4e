//! Thresholds, tables, `compare` and the summaries read a value with the same bounds.

use kperf_tests::{Kperf, kperf};
use run_result::{Change, experiment::Verdict};
use serde_json::{Value, json};

use super::report_tables::{BASELINE, load, tabulate, verdict, with_metric, write_runs};

/// Returns the verdict of the first row of `compare` whose name starts with `name`.
fn compared_verdict(kperf: &Kperf, name: &str) -> String {
    let [before, after] =
        ["a", "b"].map(|level| (0..5).map(move |run| format!("runs/{level}-{run}.json")));
    let files = Vec::from_iter(before.chain(["--".to_owned()]).chain(after));
    let mut arguments = vec!["compare", "-o", "compare.json"];
    arguments.extend(files.iter().map(String::as_str));
    let _ = kperf.run(&arguments);
    let report = serde_json::from_value(kperf.json("compare.json")).unwrap();
    let row = Change::from_report(&report)
        .find(|row| row.name.starts_with(name) && row.measure != "failed");
    row.unwrap().verdict.to_owned()
}

/// A run whose objects took `seconds`, after a first watch event that may have been `delay_seconds` late.
fn run_with_objects(seconds: f64, delay_seconds: u64) -> Value {
    let (mut report, ns) = (load(1.0), (seconds * 1e9) as u64);
    let mut times = report["overall"]["response_time"].clone();
    times["percentiles_ns"] = json!({"p50": ns, "p99": ns});
    report["distributions"] = json!([{"name": "created_to_ready", "times": times, "missing": 0}]);
    let delay_ns = delay_seconds * 1_000_000_000;
    let description = json!([{
        "distribution": "created_to_ready",
        "start_delay": {"mean_ns": delay_ns, "quantiles_ns": vec![delay_ns; 5]},
    }]);
    report["documents"] = json!([{"name": "missing-samples", "text": description.to_string()}]);
    report
}

#[test]
fn late_first_events_in_the_baseline_are_no_regression() {
    for (delay_seconds, is_regression) in [(0, true), (2, false)] {
        let kperf = write_runs(&["a", "b"], |index, noise| match index {
            0 => run_with_objects(1.1 * noise, delay_seconds),
            _ => run_with_objects(2.1 * noise, 0),
        });
        let table = tabulate(&kperf, &[BASELINE, "--column=created_to_ready p50"], 0);
        assert_eq!(verdict(&table, 0) == Verdict::Regression, is_regression);
        let compared = compared_verdict(&kperf, "created_to_ready");
        assert_eq!(compared == "worse", is_regression, "{compared}");
    }
}

#[test]
fn upper_bound_of_a_benchmark_result_is_no_improvement() {
    for (labels, expected) in [
        (json!({}), "better"),
        (json!({"bound": "at-most"}), "cannot tell"),
    ] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let labels = [json!({}), labels.clone()];
            let rate = [10.0, 50.0][index] * noise;
            with_metric(
                load(1.0),
                "churn",
                rate,
                "objects-per-second",
                &labels[index],
            )
        });
        assert_eq!(compared_verdict(&kperf, "highest churn"), expected);
    }
}

#[test]
fn every_summary_marks_a_bound() {
    for (bound, text) in [
        ("at-least", "≥ 2.50 s"),
        ("at-most", "≤ 2.50 s"),
        ("partial", "~ 2.50 s"),
    ] {
        let kperf = kperf!();
        let labels = json!({"bound": bound});
        let report = with_metric(load(1.0), "drain_time", 2.5, "seconds", &labels);
        kperf.write("r.json", &report.to_string());
        let arguments = ["report", "r.json", "-o", "r.html", "-o", "markdown=r.md"];
        let summary = kperf.run(&arguments).assert_exit_code(0).stdout;
        let [html, markdown] =
            ["r.html", "r.md"].map(|name| std::fs::read_to_string(kperf.path(name)).unwrap());
        for output in [summary, html, markdown] {
            let output = output.replace('\u{a0}', " ");
            assert!(output.contains(text), "{bound}: {output}");
        }
    }
}
