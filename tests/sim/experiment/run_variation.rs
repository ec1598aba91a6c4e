//! Outliers and other differences between runs, in histories, comparisons and tables.

use kperf_report::{Finding, LoadGeneratorStatus, Outcome};
use kperf_tests::{Kperf, ProcessOutput, kperf};
use run_result::experiment::Verdict;
use serde_json::{Value, json};

use super::{
    gate_evidence::with_failures,
    report_tables::{BASELINE, load, tabulate, verdict, with_metric, write_runs},
    table_uncertainty::{assert_gates, deviation, edit_run, with_phase},
};

pub(super) fn write_series(
    kperf: &Kperf,
    directory: &str,
    reports: impl IntoIterator<Item = Value>,
) {
    for (run, mut report) in reports.into_iter().enumerate() {
        report["run_id"] = json!(format!("{directory}-{run}"));
        report["start_unix_us"] = json!(run);
        kperf.write(
            &format!("{directory}/{run}.json"),
            &with_phase(report).to_string(),
        );
    }
}

fn compare(before: [Value; 2], after: [Value; 2]) -> ProcessOutput {
    let kperf = kperf!();
    write_series(&kperf, "before", before);
    write_series(&kperf, "after", after);
    kperf.run(&["compare", "before", "after"])
}

#[test]
fn old_outlier_does_not_hide_a_regression() {
    for (position, outlier, recent, exit_code) in [
        (9, 202.0, 88.0, 3),
        (0, 202.0, 88.0, 3),
        (5, 2.0, 88.0, 3),
        (9, 202.0, 22.0, 0),
    ] {
        let mut latencies = [vec![22.0; 14], vec![recent; 3]].concat();
        latencies[position] = outlier;
        let noise = [1.0, 1.02, 0.99].into_iter().cycle();
        let runs = latencies
            .iter()
            .zip(noise)
            .map(|(ms, noise)| load(ms * noise));
        let kperf = kperf!();
        write_series(&kperf, "nightly", runs);
        let output = kperf.run(&["compare", "--history", "nightly"]);
        let text = output.assert_exit_code(exit_code).text();
        assert!(text.contains("excluded outliers"), "{text}");
        assert!(text.contains(&format!("runs: {position};")), "{text}");
    }
}

/// A valid run whose requests were sent `lag_ms` late.
fn degraded(latency_ms: f64, lag_ms: f64) -> Value {
    let mut report = load(latency_ms);
    report["overall"]["service_time"] =
        load(latency_ms - lag_ms)["overall"]["response_time"].clone();
    // The stored buckets do not match the edited percentiles.
    report["overall"]["service_time"]["hdr_v2_deflate_base64"] = json!("");
    report["phases"][0]["metrics"] = ["send_lag_p50", "send_lag_p99", "send_lag_max"]
        .map(|name| json!({"name": name, "value": lag_ms / 1e3, "unit": "seconds"}))
        .into();
    report["verdict"] = json!(LoadGeneratorStatus::Degraded.to_string());
    report["findings"] = json!([Finding::warning("self-check/send-lag", "late")]);
    report
}

#[test]
fn history_neither_passes_nor_fails_an_unconfirmed_regression() {
    for (recent, outcome) in [
        (vec![load(23.0), load(24.0)], Outcome::Inconclusive),
        (vec![degraded(30.0, 25.0); 5], Outcome::Inconclusive),
        (vec![load(40.0), load(40.2)], Outcome::Failed),
        (vec![load(20.1), load(19.9)], Outcome::Completed),
    ] {
        let kperf = kperf!();
        let baseline = [20.0, 20.2, 19.8, 20.1].repeat(5).into_iter().map(load);
        write_series(&kperf, "nightly", baseline.chain(recent));
        let output = kperf.run(&["compare", "--history", "nightly", "-o", "h.json"]);
        let result = &kperf.json("h.json")["answer"]["outcome"];
        assert_eq!(*result, outcome.to_string(), "{}", output.text());
    }
}

#[test]
fn other_runs_do_not_stand_in_for_an_outage() {
    let kperf = write_runs(&["a", "b"], |_, noise| with_phase(load(20.0 * noise)));
    edit_run(&kperf, "b", 2, |report| {
        let overall = &mut report["overall"];
        (overall["failed"], overall["succeeded"]) = (overall["sent"].clone(), json!(0));
        report["findings"] = json!([Finding::error("self-check/no-success", "none")]);
        *report = with_phase(report.take());
    });
    let outcome = Outcome::Inconclusive.to_string();
    assert_gates(&kperf, &["--tolerance=50%"], &outcome);
}

#[test]
fn one_stalled_run_does_not_hide_a_regression() {
    for (stalled, latency_ms, outcome) in [
        ("b", 100.0, Outcome::Inconclusive),
        ("a", 100.0, Outcome::Inconclusive),
        ("b", 50.0, Outcome::Passed),
    ] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            with_phase(load([50.0, latency_ms][index] * noise))
        });
        edit_run(&kperf, stalled, 2, |report| {
            report["overall"] = load(4000.0)["overall"].take();
            *report = with_phase(report.take());
        });
        assert_gates(
            &kperf,
            &["--tolerance=10%", "--fail-on-inconclusive=false"],
            &outcome.to_string(),
        );
    }
}

#[test]
fn stalled_runs_that_hide_a_regression_are_named() {
    for (stalled, latency_ms) in [("a", 100.0), ("b", 100.0), ("b", 50.0)] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            with_phase(load([50.0, latency_ms][index] * noise))
        });
        for (run, stall_ms) in [(1, 4000.0), (3, 2500.0)] {
            edit_run(&kperf, stalled, run, |report| {
                report["overall"] = load(stall_ms)["overall"].take();
                *report = with_phase(report.take());
            });
        }
        let table = assert_gates(
            &kperf,
            &["--tolerance=10%", "--fail-on-inconclusive=false"],
            "passed",
        );
        for text in [table, kperf.json("compare.json")["findings"].to_string()] {
            let is_named = |run| text.contains(&format!("{stalled}-{run}"));
            let is_hidden = latency_ms > 50.0;
            assert_eq!(
                [1, 2, 3].map(is_named),
                [is_hidden, false, is_hidden],
                "{text}"
            );
            assert_eq!(
                text.to_lowercase().contains("outliers hide"),
                is_hidden,
                "{text}"
            );
        }
        assert_gates(
            &kperf,
            &["--tolerance=10%"],
            &Outcome::Inconclusive.to_string(),
        );
    }
}

#[test]
fn history_excludes_a_run_that_was_cancelled_before_its_load() {
    let kperf = kperf!();
    write_series(
        &kperf,
        "nightly",
        [20.0, 20.2, 19.8, 20.0, 20.1, 19.9, 20.0].map(load),
    );
    let mut cancelled = kperf.json("nightly/2.json");
    cancelled["phases"] = json!([]);
    cancelled["ended"] = "interrupted".into();
    kperf.write("nightly/2.json", &cancelled.to_string());
    let text = kperf
        .run(&["compare", "--history", "nightly"])
        .assert_exit_code(0)
        .text();
    assert!(text.contains("excluded 1 of 7 runs"), "{text}");
}

#[test]
fn history_does_not_pass_a_slow_newest_run() {
    for (earlier, newest_ms, flags, code) in [
        (3, 200.0, &[][..], 3),
        (30, 200.0, &[], 3),
        (30, 23.0, &[], 0),
        (30, 24.0, &["--tolerance=10%"], 3),
        (6, 200.0, &["--tolerance=100%"], 3),
        (6, 30.0, &["--tolerance=100%"], 0),
        (6, 2.0, &[], 0),
    ] {
        let kperf = kperf!();
        let baseline = [20.0, 20.2, 19.8].into_iter().cycle().take(earlier);
        write_series(&kperf, "nightly", baseline.chain([newest_ms]).map(load));
        let output = kperf.run(&[&["compare", "--history", "nightly"], flags].concat());
        let text = output.assert_exit_code(code).text();
        let warning = "the newest run is significantly worse; add one more run";
        assert_eq!(text.contains(warning), code == 3, "{text}");
    }
}

#[test]
fn history_names_a_newest_run_with_many_errors() {
    for (earlier, failed, is_named) in
        [(3, 100, true), (4, 100, true), (4, 40, true), (4, 1, false)]
    {
        let kperf = kperf!();
        let failures = std::iter::repeat_n(0, earlier).chain([failed]);
        write_series(
            &kperf,
            "nightly",
            failures.map(|failed| with_failures(load(20.0), failed)),
        );
        let text = kperf.run(&["compare", "--history", "nightly"]).text();
        assert_eq!(
            text.contains("the newest run is significantly worse"),
            is_named,
            "{text}"
        );
    }
}

#[test]
fn zero_tolerance_fails_a_small_but_significant_change() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        with_phase(load([20.0, 20.16][index] * (1e-4 * deviation(noise)).exp()))
    });
    assert_gates(&kperf, &["--tolerance=0%"], &Outcome::Failed.to_string());
}

#[test]
fn send_lag_is_not_blamed_for_noise() {
    let lagging = |latency_ms| degraded(latency_ms, 8.0);
    let output = compare([23.0, 24.0].map(lagging), [102.0, 202.0].map(load));
    let text = output.assert_exit_code(0).text();
    assert!(text.contains("more runs per side"), "{text}");
    assert!(!text.contains("needs a free CPU"), "{text}");
}

fn failing(failed: u64) -> Value {
    with_failures(load(20.0), failed)
}

#[test]
fn history_tests_error_ratios_as_counts() {
    let kperf = kperf!();
    write_series(
        &kperf,
        "nightly",
        [0, 0, 0, 0, 0, 0, 20, 20, 20].map(failing),
    );
    let output = kperf.run(&["compare", "--history", "nightly"]);
    let text = output.assert_exit_code(3).text();
    assert!(text.contains("regression since 6"), "{text}");
}

#[test]
fn cheap_failures_are_no_improvement() {
    for (failed, is_improvement) in [(0, true), (40, false)] {
        let run = |failed, megabytes: f64| {
            let labels = json!({"when": "max"});
            with_metric(
                failing(failed),
                "server_memory",
                megabytes * 1e6,
                "bytes",
                &labels,
            )
        };
        let before = [run(0, 9000.0), run(0, 9000.1)];
        let text = compare(before, [run(failed, 1000.0), run(failed, 1000.01)]).text();
        assert_eq!(text.contains("improvement:"), is_improvement, "{text}");
    }
}

#[test]
fn memory_of_identical_processes_is_no_regression() {
    let run = |megabytes: f64| {
        let labels = json!({"when": "max"});
        with_metric(
            failing(0),
            "server_memory",
            megabytes * 1e6,
            "bytes",
            &labels,
        )
    };
    for (megabytes, exit_code) in [(105.0, 0), (150.0, 3)] {
        let after = [run(megabytes), run(megabytes + 0.001)];
        let _ = compare([run(100.0), run(100.001)], after).assert_exit_code(exit_code);
    }
}

#[test]
fn lower_bound_above_an_exact_baseline_is_a_regression() {
    let run = |(megabytes, bound): (f64, Option<&str>)| {
        let mut labels = json!({"component": "c", "statistic": "max"});
        if let Some(bound) = bound {
            labels["bound"] = json!(bound);
        }
        let component = json!({"component": "c"});
        with_metric(
            with_metric(load(20.0), "component_instances", 1.0, "count", &component),
            "component_memory",
            megabytes * 1e6,
            "bytes",
            &labels,
        )
    };
    let bound = Some("at-least");
    for (before, after, exit_code) in [(None, bound, 3), (bound, None, 0)] {
        let before = [(100.0, before), (100.001, before)].map(run);
        let after = [(900.0, after), (900.01, after)].map(run);
        let _ = compare(before, after).assert_exit_code(exit_code);
    }
}

#[test]
fn component_without_metrics_after_the_change_does_not_pass() {
    let run = |memory: Option<f64>| {
        let labels = json!({"component": "c"});
        let report = with_metric(load(20.0), "component_instances", 1.0, "count", &labels);
        let labels = json!({"component": "c", "statistic": "max"});
        memory.into_iter().fold(report, |report, bytes| {
            with_metric(report, "component_memory", bytes, "bytes", &labels)
        })
    };
    for (before, exit_code) in [(Some(1e8), 3), (None, 0)] {
        let _ = compare([before; 2].map(run), [None; 2].map(run)).assert_exit_code(exit_code);
    }
}

#[test]
fn interval_of_an_error_ratio_ends_at_100_points() {
    let kperf = kperf!();
    write_series(&kperf, "before", [0, 0].map(failing));
    write_series(&kperf, "after", [0, 86].map(failing));
    let _ = kperf.run(&["compare", "before", "after", "--output=json=compare.json"]);
    let report = serde_json::from_value(kperf.json("compare.json")).unwrap();
    let mut changes = run_result::Change::from_report(&report);
    let errors = changes.find(|change| change.measure == "failed").unwrap();
    assert_eq!([errors.low, errors.high], [Some(-1.0), Some(1.0)]);
}

/// Sends 100 requests in one second. The last response comes `drain` seconds later.
fn open_loop(latency_ms: f64, drain: f64) -> Value {
    let mut report = load(latency_ms);
    let overall = &mut report["overall"];
    (overall["sent"], overall["succeeded"]) = (json!(100), json!(100));
    overall["service_time"]["max_ns"] = json!((latency_ms * 1e6) as u64);
    report["phases"][0]["metrics"] = [("arrival_period", 1.0), ("completion_period", 1.0 + drain)]
        .map(|(name, value)| json!({"name": name, "value": value, "unit": "seconds"}))
        .into();
    let (throughput, unit) = (100.0 / (1.0 + drain), "requests-per-second");
    with_phase(with_metric(
        report,
        "request_throughput",
        throughput,
        unit,
        &json!({}),
    ))
}

#[test]
fn later_last_response_is_no_throughput_regression() {
    let tolerances = ["--tolerance=150%", "--tolerance=rate 2%"];
    let gate = [&tolerances[..], &[BASELINE, "--column=request_throughput"]].concat();
    let served = write_runs(&["a", "b"], |index, noise| {
        let latency_ms = [100.0, 200.0][index] * noise;
        open_loop(latency_ms, latency_ms / 1e3)
    });
    // `compare` has no throughput for an open loop that keeps up.
    assert_gates(&served, &tolerances[..1], "passed");
    assert_eq!(
        verdict(&tabulate(&served, &gate, 0), 0),
        Verdict::NotSignificant
    );

    let waiting_for_clients = write_runs(&["a", "b"], |index, noise| {
        open_loop(100.0, [0.1, 1.0][index] * noise)
    });
    tabulate(&waiting_for_clients, &gate, 3);
    let backlog = write_runs(&["a", "b"], |index, noise| {
        let mut report = open_loop(1000.0, [0.1, 1.0][index] * noise);
        report["findings"] = json!(vec![Finding::warning("target/backlog", "grew"); index]);
        report
    });
    tabulate(&backlog, &gate, 3);
}

#[test]
fn result_line_of_a_gate_shows_weak_evidence() {
    for (spread, reason) in [
        (
            0.05,
            "no significant regression; 1 of 1 change inconclusive",
        ),
        (0.001, "2 variants, 10 runs"),
    ] {
        let kperf = write_runs(&["a", "b"], |_, noise| {
            load(20.0 * (spread * deviation(noise)).exp())
        });
        tabulate(
            &kperf,
            &[
                BASELINE,
                "--column=response p50",
                "--tolerance=5%",
                "--fail-on-inconclusive=false",
            ],
            0,
        );
        let text = kperf.run(&["report", "runs/table.json"]).text();
        assert!(text.contains(&format!("RESULT: PASS ({reason})")), "{text}");
    }
}

#[test]
fn merged_warning_has_the_range_of_its_figures() {
    for (figures, expected) in [
        (
            ["2.2 ms", "18.0 ms", "9.0 ms"],
            "late (p99 2.2 to 18.0 ms); wait",
        ),
        (
            ["1.5 s", "900 ms", "20 ms"],
            "late (p99 20 ms to 1.5 s); wait",
        ),
        (
            ["a1 ms", "b2 ms", "c3 ms"],
            "for example, late (p99 a1 ms); wait",
        ),
    ] {
        let kperf = write_runs(&["a"], |_, noise| load(noise));
        for (run, figure) in figures.into_iter().enumerate() {
            let warning = Finding::warning(
                "self-check/stream-wait",
                format!("late (p99 {figure}); wait"),
            );
            edit_run(&kperf, "a", run, |report| {
                report["findings"] = json!([warning])
            });
        }
        tabulate(&kperf, &[], 0);
        assert_eq!(
            kperf.json("runs/table.json")["findings"][0]["message"],
            format!("in 3 of 5 runs (x=a): {expected}")
        );
    }
}

#[test]
fn footnote_covers_the_buckets_of_all_runs() {
    let kperf = write_runs(&["a"], |_, noise| {
        let labels = json!({"verb": "GET", "resource": "pods", "quantile": "0.5"});
        let latency = if noise > 1.007 { 0.5 } else { 0.3 };
        let report = with_metric(load(1.0), "server_latency", latency, "seconds", &labels);
        [0.2, 0.4, 0.6]
            .into_iter()
            .fold(report, |report, boundary| {
                let labels = json!({"metric": "server_latency", "le": boundary.to_string()});
                with_metric(
                    report,
                    "server_bucket_boundary",
                    boundary,
                    "seconds",
                    &labels,
                )
            })
    });
    let column = "--column=server_latency{resource=\"pods\",quantile=\"0.5\"}";
    let table = tabulate(&kperf, &[column], 0);
    let reason = table.rows[0].cells[0].reason.as_ref().unwrap();
    assert!(reason.contains("between 200 ms and 600 ms"), "{reason}");
}
