//! Outages, searches, watches and bounds, which a gate must neither overlook nor take for a regression.

use kperf_report::{Answer, Finding, Labels, Outcome};
use kperf_results::report_builder::distribution;
use kperf_tests::{Kperf, ProcessOutput, kperf};
use serde_json::{Value, json};

use super::{
    gate_proof::OPT_OUT,
    report_tables::{BASELINE, load, stored, tabulate, with_metric, write_runs},
    run_variation::write_series,
    table_uncertainty::{assert_gates, edit_run, with_phase},
};

/// Compares the levels `a` and `b` of `write_runs`.
pub(super) fn compare(kperf: &Kperf, flags: &[&str]) -> ProcessOutput {
    let files = |level| (0..5).map(move |run| format!("runs/{level}-{run}.json"));
    let files = Vec::from_iter(files("a").chain(["--".to_owned()]).chain(files("b")));
    let mut arguments = [&["compare"], flags].concat();
    arguments.extend(files.iter().map(String::as_str));
    kperf.run(&arguments)
}

/// Sends 100 requests.
pub(super) fn with_failures(mut report: Value, failed: u64) -> Value {
    let overall = &mut report["overall"];
    (overall["sent"], overall["failed"], overall["succeeded"]) =
        (json!(100), json!(failed), json!(100 - failed));
    with_phase(report)
}

#[test]
fn errors_in_two_of_five_runs_are_not_noise() {
    for (runs, outcome) in [
        (&[1, 3][..], Outcome::Inconclusive),
        (&[1], Outcome::Passed),
    ] {
        let kperf = write_runs(&["a", "b"], |_, noise| with_failures(load(20.0 * noise), 0));
        for run in runs {
            edit_run(&kperf, "b", *run, |report| {
                *report = with_failures(report.take(), 40);
            });
        }
        let tolerances = ["--tolerance=10%", "--tolerance=failed 1%"];
        assert_gates(&kperf, &tolerances, &Outcome::Inconclusive.to_string());
        let lenient = [&tolerances[..], &[OPT_OUT]].concat();
        assert_gates(&kperf, &lenient, &outcome.to_string());
    }
}

#[test]
fn partial_outage_of_some_runs_is_not_noise() {
    for (level, outcome) in [("b", Outcome::Inconclusive), ("a", Outcome::Passed)] {
        let kperf = write_runs(&["a", "b"], |_, noise| with_failures(load(20.0 * noise), 0));
        for run in [1, 3] {
            edit_run(&kperf, level, run, |report| {
                *report = with_failures(report.take(), 90);
            });
        }
        let message = assert_gates(&kperf, &["--tolerance=10%"], &outcome.to_string());
        assert_eq!(
            message.contains("% of the requests"),
            level == "b",
            "{message}"
        );
    }
}

#[test]
fn table_and_comparison_agree_on_the_failures_of_two_runs() {
    for failed in 0..12 {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            with_failures(load(20.0 * noise), [0, failed][index])
        });
        let [before, after] =
            ["a", "b"].map(|level| format!("runs/{level}-0.json runs/{level}-1.json"));
        let [table, comparison] = [
            format!("report --by x {BASELINE} --tolerance=10% {before} {after}"),
            format!("compare --tolerance=10% {before} -- {after}"),
        ]
        .map(|command| kperf.run(&Vec::from_iter(command.split(' '))));
        assert!(matches!(table.code, Some(0 | 3)), "{table:?}");
        assert!(
            table.code >= comparison.code,
            "{failed}: {table:?} {comparison:?}"
        );
    }
}

#[test]
fn surviving_runs_do_not_stand_in_for_those_that_the_server_ended() {
    for (code, level, exit_code) in [
        ("target/away", "b", 3),
        ("threshold/aborted", "b", 3),
        ("target/away", "a", 0),
        ("other", "b", 0),
    ] {
        let kperf = write_runs(&["a", "b"], |_, noise| with_phase(load(20.0 * noise)));
        edit_run(&kperf, level, 2, |report| {
            report["ended"] = json!("interrupted");
            report["findings"] = json!([Finding::error(code, "planted")]);
        });
        let _ = compare(&kperf, &[]).assert_exit_code(exit_code);
    }
}

#[test]
fn runs_without_the_report_of_a_runner_do_not_pass() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = with_phase(load(20.0 * noise));
        if index == 1 {
            let message = "no report from 1 of 2 runners".to_owned();
            report["answer"] = json!(Answer::new(Outcome::Incomplete, message));
        }
        report
    });
    let text = compare(&kperf, &[]).assert_exit_code(3).text();
    assert!(text.contains("no report from 1 of 2 runners"), "{text}");
}

/// Like a real search, names its steps after their rates.
fn search(capacity: f64, precision: f64) -> Value {
    let mut report = stored("summary/search");
    report["metrics"] = json!([]);
    for (index, phase) in report["phases"]
        .as_array_mut()
        .unwrap()
        .iter_mut()
        .enumerate()
    {
        phase["name"] = json!(format!("{}/s", capacity + index as f64 / 10.0));
    }
    [
        ("highest_rate", capacity),
        ("lowest_rate_missed", capacity * (1.0 + precision)),
    ]
    .into_iter()
    .fold(report, |report, (name, rate)| {
        with_metric(report, name, rate, "requests-per-second", &json!({}))
    })
}

#[test]
fn searches_are_compared_by_their_capacity() {
    for (capacity, precision, exit_code, expected) in [
        (30.0, 0.03, 0, "PASS (capacity 3.0× higher)"),
        (10.0, 0.03, 0, "overall: capacity 10 req/s 10 req/s +0.0%"),
        (6.0, 0.03, 3, "FAIL (capacity -40%"),
        (8.0, 0.5, 3, "lower --precision"),
    ] {
        let kperf = write_runs(&["a", "b"], |index, _| {
            search([10.0, capacity][index], precision)
        });
        let output = compare(&kperf, &["--tolerance=10%"]);
        let text = output.assert_exit_code(exit_code).text();
        assert!(text.contains(expected), "{text}");
        tabulate(&kperf, &[BASELINE, "--tolerance=10%"], exit_code);
    }
}

#[test]
fn search_without_a_passing_step_hides_a_regression() {
    // The candidate's last step is at the rate that the baseline has passed.
    for (removed, exit_code) in [("lowest_rate_missed", 0), ("highest_rate", 3)] {
        let kperf = write_runs(&["a", "b"], |index, _| {
            let mut report = search(10.0, 0.0);
            let metrics = report["metrics"].as_array_mut().unwrap();
            let missing = ["lowest_rate_missed", removed][index];
            metrics.retain(|metric| metric["name"] != missing);
            report
        });
        let _ = compare(&kperf, &["--tolerance=10%", OPT_OUT]).assert_exit_code(exit_code);
        // The capacity of the baseline may be any higher.
        let _ = compare(&kperf, &["--tolerance=10%"]).assert_exit_code(3);
    }
}

#[test]
fn one_incomplete_value_does_not_hide_a_regression() {
    for (factor, exit_code) in [(3.0, 3), (1.0, 0)] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut labels = json!({"component": "c"});
            let report = with_metric(load(20.0), "component_instances", 1.0, "count", &labels);
            labels["statistic"] = json!("max");
            if index == 0 && noise == 1.0 {
                labels["bound"] = json!("at-least");
            }
            let bytes = 1e8 * [1.0, factor][index] * noise;
            with_metric(report, "component_memory", bytes, "bytes", &labels)
        });
        let text = compare(&kperf, &[]).assert_exit_code(exit_code).text();
        assert!(text.contains("some runs have only a bound"), "{text}");
    }
}

#[test]
fn default_columns_include_the_delivery_of_events() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load(20.0 * noise);
        let times = load([5.0, 50.0][index] * noise)["overall"]["response_time"].take();
        report["distributions"] = json!([{"name": "watch_delivery", "times": times, "missing": 0}]);
        report
    });
    let table = tabulate(&kperf, &[BASELINE, "--tolerance=10%"], 3);
    let expected = "x=b raises watch delivery p50 by a factor of 10";
    assert_eq!(table.conclusions[1], expected);
}

#[test]
fn comparison_warns_about_failed_thresholds() {
    let kperf = write_runs(&["a", "b"], |_, noise| {
        let mut report = with_phase(load(20.0 * noise));
        report["thresholds"] = json!([
            {"expression": "response p50 < 1ms", "measured": 0.02, "limit": 0.001, "unit": "seconds", "passed": false}
        ]);
        report["answer"] = json!(Answer::new(Outcome::Failed, "planted"));
        report
    });
    let text = compare(&kperf, &[]).assert_exit_code(0).text();
    assert!(
        text.contains("do not affect the comparison: `response p50 < 1ms`"),
        "{text}"
    );
}

/// Checks `compare` and `--history` on ten consecutive runs, and returns their outputs.
pub(super) fn assert_comparisons(build: impl Fn(usize) -> Value, exit_code: i32) -> [String; 2] {
    let kperf = write_runs(&["a", "b"], |_, _| load(20.0));
    for index in 0..10 {
        edit_run(&kperf, ["a", "b"][index / 5], index % 5, |report| {
            *report = build(index);
            report["run_id"] = json!(index.to_string());
            report["start_unix_us"] = json!(index + 1);
        });
    }
    [
        compare(&kperf, &[]),
        kperf.run(&["compare", "--history", "runs"]),
    ]
    .map(|output| output.assert_exit_code(exit_code).text())
}

/// A load, and latencies of objects in milliseconds.
pub(super) fn with_latencies(latencies: &[(&str, f64)]) -> Value {
    let mut report = with_phase(load(20.0));
    let distributions = latencies.iter().map(|(name, ms)| {
        json!({"name": name, "times": load(*ms)["overall"]["response_time"], "missing": 0})
    });
    report["distributions"] = distributions.collect();
    report
}

#[test]
fn only_the_whole_latency_of_an_object_decides() {
    for (whole_ms, exit_code) in [(150.0, 0), (3000.0, 3)] {
        let build = |index| match index {
            0..5 => with_latencies(&[("sent_to_ready", 1000.0), ("created_to_ready", 8.0)]),
            _ => with_latencies(&[("sent_to_ready", whole_ms), ("created_to_ready", 148.0)]),
        };
        assert_comparisons(build, exit_code);
    }
}

/// A histogram of 20 equal samples.
fn constant_latency(ms: u64) -> Value {
    json!(distribution(String::new(), Labels::new(), vec![ms * 1_000_000; 20], 0).times)
}

#[test]
fn whole_seconds_show_only_a_change_of_more_than_their_resolution() {
    for (before, after, exit_code) in [(0, 30, 3), (0, 0, 0), (1, 2, 0), (1, 0, 0), (30, 0, 0)] {
        let build = |index| {
            let seconds = if index < 5 { before } else { after };
            let mut report = with_latencies(&[("create_to_complete", 1.0)]);
            let latency = &mut report["distributions"][0];
            latency["labels"] = json!({"clock": "api"});
            latency["times"] = constant_latency(1000 * seconds);
            report
        };
        for text in assert_comparisons(build, exit_code) {
            assert!(!text.contains("500 ms"), "{text}");
            assert_eq!(text.contains("up from 0"), exit_code == 3, "{text}");
        }
    }
}

#[test]
fn slower_bulk_operations_are_a_regression() {
    for (after_ms, exit_code) in [(100, 3), (5, 0)] {
        let build = |index| {
            let mut report = load(5.0);
            report["overall"]["service_time"] =
                constant_latency(if index < 5 { 5 } else { after_ms });
            report["phases"][0]["settings"]["kind"] = json!("bulk");
            with_phase(report)
        };
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn failed_benchmark_does_not_pass_unless_only_its_threshold_failed() {
    for (code, outcome, exit_code) in [
        ("step-failed", Outcome::Failed, 3),
        ("threshold-exceeded", Outcome::Failed, 0),
        ("inconclusive", Outcome::Inconclusive, 0),
    ] {
        let build = |index| {
            let mut report = with_phase(load(20.0));
            report["plugins"][0]["world"] = json!("benchmark");
            if index >= 5 {
                report["answer"] = json!(Answer::new(outcome, "planted"));
                report["findings"] =
                    json!([code, "benchmark/failed"].map(|code| Finding::error(code, "planted")));
            }
            report
        };
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn metric_that_only_the_first_runs_have_is_missing() {
    for (runs_with_metric, exit_code) in [(2, 3), (3, 3), (10, 0)] {
        let kperf = kperf!();
        let run = |index| match index < runs_with_metric {
            true => with_latencies(&[("job_completion", 100.0)]),
            false => with_latencies(&[]),
        };
        write_series(&kperf, "nightly", (0..6).map(run));
        let output = kperf.run(&["compare", "--history", "nightly"]);
        let text = output.assert_exit_code(exit_code).text();
        assert_eq!(text.contains("is missing"), exit_code == 3, "{text}");
    }
}

#[test]
fn steps_of_earlier_searches_are_not_missing() {
    assert_comparisons(|index| search([10.0, 30.0][index / 5], 0.03), 0);
}

#[test]
fn component_that_lost_its_metrics_does_not_pass() {
    let build = |index| {
        let mut labels = json!({"component": "c"});
        let report = with_metric(load(20.0), "component_instances", 1.0, "count", &labels);
        labels["statistic"] = json!("max");
        match index {
            0..5 => with_metric(report, "component_memory", 1e8, "bytes", &labels),
            _ => report,
        }
    };
    for text in assert_comparisons(build, 3) {
        assert!(text.contains("lack `c: peak memory`"), "{text}");
    }
}

#[test]
fn stored_comparison_keeps_its_result_line() {
    for latency_ms in [10.0, 20.0, 30.0] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            with_phase(load([20.0, latency_ms][index] * noise))
        });
        let outputs = [
            compare(&kperf, &["-o", "c.json"]),
            kperf.run(&["report", "c.json"]),
        ];
        let [live, stored] = outputs
            .each_ref()
            .map(|output| output.stdout.lines().last().unwrap());
        assert_eq!(live, stored);
        assert!(!live.contains("threshold"), "{live}");
    }
}

#[test]
fn own_thresholds_of_a_benchmark_make_an_experiment_pass() {
    for outcome in [Outcome::Passed, Outcome::Completed] {
        let kperf = write_runs(&["a"], |_, noise| {
            let mut report = load(20.0 * noise);
            report["answer"] = json!(Answer::new(Outcome::Passed, "planted"));
            if outcome == Outcome::Passed {
                report["findings"] = json!([Finding::info("threshold-passed", "fast")]);
                let subjects = json!({"fast": "podLatency"}).to_string();
                report["documents"] = json!([{"name": "finding-subjects", "text": subjects}]);
            }
            report
        });
        tabulate(&kperf, &[], 0);
        let answer = &kperf.json("runs/table.json")["answer"];
        assert_eq!(answer["outcome"], outcome.to_string());
    }
}

#[test]
fn footnote_counts_each_reason() {
    let kperf = write_runs(&["a"], |_, noise| load(20.0 * noise));
    for (run, reason) in ["slow", "errors", "slow"].into_iter().enumerate() {
        edit_run(&kperf, "a", run, |report| {
            report["answer"] = json!(Answer::new(Outcome::Failed, reason));
        });
    }
    assert_eq!(
        tabulate(&kperf, &[], 3).rows[0].problems(),
        ["failed (3 of 5 runs): in 2, slow; in 1, errors"]
    );
}

#[test]
fn run_without_a_distribution_does_not_change_the_overall_latency() {
    for (after_ms, exit_code) in [(900.0, 3), (100.0, 0)] {
        let build = |index| match index {
            1 => with_latencies(&[]),
            0..5 => with_latencies(&[("create_to_ready", 100.0)]),
            _ => with_latencies(&[("create_to_ready", after_ms)]),
        };
        for text in assert_comparisons(build, exit_code) {
            assert_eq!(
                text.contains("overall latency 3.0× higher"),
                exit_code == 3,
                "{text}"
            );
        }
    }
}

#[test]
fn lost_cost_does_not_pass_unless_it_is_zero() {
    for (name, title) in [
        ("controller_cpu_per_object", "CPU per object"),
        ("controller_requests_per_object", "requests per object"),
    ] {
        for (after, exit_code) in [(None, 3), (Some(0.0), 0), (Some(2.0), 0)] {
            let build = |index| match if index < 5 { Some(2.0) } else { after } {
                Some(cost) => with_metric(load(20.0), name, cost, "count", &json!({})),
                None => load(20.0),
            };
            for text in assert_comparisons(build, exit_code) {
                let is_named = text.contains(&format!("lack `controller: {title}`"));
                assert_eq!(is_named, exit_code == 3, "{text}");
            }
        }
    }
}

#[test]
fn metric_of_a_single_baseline_run_is_not_lost() {
    let build = |index| match index {
        0 => with_metric(
            load(20.0),
            "controller_cpu_per_object",
            2.0,
            "count",
            &json!({}),
        ),
        _ => load(20.0),
    };
    assert_comparisons(build, 0);
}
