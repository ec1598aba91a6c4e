//! The names, warnings and remedies of tables and comparisons.

use std::fs;

use kperf_report::{Answer, Finding, Outcome};
use kperf_tests::{Kperf, kperf, repo_root};
use run_result::comparison::format_interval;
use serde_json::json;

use super::{
    gate_evidence::{compare, with_failures},
    report_tables::{BASELINE, load, tabulate, with_metric, write_runs},
    table_uncertainty::{deviation, with_phase},
};

fn steady_runs() -> Kperf {
    write_runs(&["a", "b"], |_, noise| with_phase(load(20.0 * noise)))
}

/// The messages of the last table's findings.
fn warnings(kperf: &Kperf) -> Vec<String> {
    let findings: Vec<Finding> =
        serde_json::from_value(kperf.json("runs/table.json")["findings"].take()).unwrap();
    findings
        .into_iter()
        .map(|finding| finding.message)
        .collect()
}

#[test]
fn names_break_only_at_separators() {
    let long = "latency=20ms,5xx=0.03,respond=500:list:configmaps";
    for (level, words) in [
        ("latency=20ms,5xx=0.03", &["latency=20ms,5xx=0.03"][..]),
        (long, &["latency", "20ms", "0.03", "respond", "configmaps"]),
    ] {
        let kperf = write_runs(&["a", level], |_, noise| {
            load(20.0 * deviation(noise).exp())
        });
        let output = kperf.run(&["report", "runs", "--by=x", "--column=response p50"]);
        let (table, _) = output.stdout.split_once("n counts").unwrap();
        assert!(words.iter().all(|word| table.contains(word)), "{table}");
        assert!(
            table.lines().all(|line| line.chars().count() <= 80),
            "{table}"
        );
    }
}

#[test]
fn conclusion_quotes_the_interval_of_the_table() {
    let noisy = |spread: f64| {
        write_runs(&["a", "b"], |_, noise| {
            load(20.0 * (spread * deviation(noise)).exp())
        })
    };
    let table = tabulate(&noisy(0.1), &[], 0);
    let interval = table.rows[1].cells[0].change.unwrap().interval.unwrap();
    let interval = format_interval((interval.low, interval.high), "");
    let expected = format!("could hide a change of {interval}.");
    assert!(table.conclusions[0].contains(&expected), "{table:?}");

    let table = tabulate(&noisy(0.0175), &[], 0);
    let expected = "no significant difference in response p50 (without the correction, the 95%";
    assert!(table.conclusions[0].starts_with(expected), "{table:?}");
}

#[test]
fn empty_column_has_a_warning_with_the_closest_name() {
    let kperf = steady_runs();
    for (column, hint) in [
        ("respnse p50", "did you mean `response`?"),
        ("server_memroy", "did you mean `server_memory`?"),
        ("response p50 in \"other\"", "this load"),
    ] {
        let table = tabulate(&kperf, &["--column", column], 0);
        assert!(
            table.conclusions[0].starts_with("no run has a value"),
            "{table:?}"
        );
        let warning = &warnings(&kperf)[0];
        assert!(
            warning.contains(column) && warning.ends_with(hint),
            "{warning}"
        );
    }
}

#[test]
fn unused_tolerance_cannot_pass() {
    let kperf = steady_runs();
    let mut gate = vec![
        BASELINE,
        "--column=response p50",
        "--tolerance=50%",
        "--tolerance=failed 1%",
    ];
    tabulate(&kperf, &gate, 0);
    let has_warning = |text: &str| text.contains("has no effect");
    assert!(!has_warning(&warnings(&kperf).concat()));
    gate.push("--tolerance=p99 5%");
    tabulate(&kperf, &gate, 3);
    let expected = "the tolerance for `p99` has no effect; the measures of the columns are `p50` for response p50";
    assert!(
        warnings(&kperf)[0].starts_with(expected),
        "{:?}",
        warnings(&kperf)
    );

    fs::remove_file(kperf.path("runs/table.json")).unwrap();
    for (tolerance, is_unused) in [("--tolerance=rate 5%", true), ("--tolerance=p99 5%", false)] {
        let history = kperf.run(&["compare", "--history", tolerance, "runs"]);
        for output in [compare(&kperf, &[tolerance]), history] {
            let text = output
                .assert_exit_code(if is_unused { 3 } else { 0 })
                .text();
            assert_eq!(has_warning(&text), is_unused);
        }
    }
}

#[test]
fn size_row_names_the_failed_requests() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        with_failures(load(20.0 * noise), 8 * index as u64)
    });
    let text = compare(&kperf, &[]).text();
    let expected = "the size includes the responses to failed requests load response size";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn remedy_names_the_reports_to_remove() {
    let kperf = kperf!();
    let stored = repo_root().join("tests/data/released/2026-12-29/experiment/finished");
    for file in fs::read_dir(stored).unwrap().map(Result::unwrap) {
        let name = format!("results/{}", file.file_name().display());
        kperf.write(&name, &fs::read_to_string(file.path()).unwrap());
    }
    let name = "001-sim-faults=latency=100ms.json";
    let path = format!("results/{name}");
    let mut report = kperf.json(&path);
    report["answer"] = json!(Answer::new(Outcome::Unreachable, "planted"));
    kperf.write(&path, &report.to_string());
    let output = kperf.run(&["report", "results", "--tolerance=1000%"]);
    let text = output.assert_exit_code(4).text();
    let expected = format!("remove the reports of those runs ({name}), and repeat the command");
    assert!(text.contains(&expected), "{text}");
}

#[test]
fn failure_of_a_benchmark_is_listed_once() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load([20.0, 40.0][index] * noise);
        report["findings"] = json!([
            Finding::error("objects-missing", "objects were not ready"),
            Finding::error("benchmark/failed", "operator: objects were not ready"),
        ]);
        report["answer"] = json!(Answer::new(Outcome::Failed, "planted"));
        report
    });
    tabulate(&kperf, &[BASELINE, "--tolerance=5%"], 3);
    assert_eq!(
        warnings(&kperf),
        ["in 10 of 10 runs: objects were not ready"]
    );
    let text = kperf.run(&["report", "runs/table.json"]).text();
    assert!(
        text.contains("(2 regressions; 10 of 10 runs failed"),
        "{text}"
    );
}

#[test]
fn conclusion_names_the_variants_that_failed_and_passed() {
    let kperf = write_runs(&["a", "b", "c", "d"], |index, noise| {
        let mut report = load(20.0 * noise);
        if index == 0 {
            report["thresholds"] = json!([{
                "expression": "response p50 < 1ms", "measured": 0.02, "limit": 0.001, "unit": "seconds", "passed": false,
            }]);
            report["answer"] = json!(Answer::new(Outcome::Failed, "planted"));
        } else if index == 3 {
            report["answer"] = json!(Answer::new(Outcome::Inconclusive, "planted"));
        }
        report
    });
    tabulate(&kperf, &[], 3);
    assert_eq!(
        kperf.json("runs/table.json")["answer"]["message"],
        "x=a failed in 5 of 5 runs (threshold `response p50 < 1ms`); x=b and x=c passed all thresholds; \
         x=d had runs without a conclusive result"
    );
}

#[test]
fn kubeconfig_of_the_simulator_is_no_run_condition() {
    for is_simulated in [true, false] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut report = with_phase(load(20.0 * noise));
            report["environment"] =
                json!({"target": format!("context of /tmp/{index}/kubeconfig")});
            if is_simulated {
                report["environment"]["simulator"] = json!("true");
            }
            report
        });
        assert_eq!(
            compare(&kperf, &[]).text().contains("target was"),
            !is_simulated
        );
    }
}

#[test]
fn table_warns_if_its_rows_differ_in_another_setting() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load(noise);
        report["phases"][0]["settings"]["rate"] = json!(["50", "10"][index]);
        report["findings"] = json!([]);
        report
    });
    tabulate(&kperf, &[], 0);
    assert!(warnings(&kperf)[0].starts_with("the rows also differ in rate;"));
    tabulate(&kperf, &["rate"], 0);
    assert_eq!(warnings(&kperf), [""; 0]);
}

#[test]
fn interval_that_says_nothing_is_too_few_runs() {
    let kperf = write_runs(&["a", "b"], |_, noise| {
        with_phase(load(20.0 * (3.0 * deviation(noise)).exp()))
    });
    let table = ["report", "runs", "--by=x", "--column=response p50"];
    for flags in [&[][..], &["--output=markdown"], &["--output=html"]] {
        let text = kperf.run(&[&table, flags].concat()).text();
        // Both values, and the change.
        assert!(
            text.matches(" ms ±?").count() >= 2 && text.contains("(±?)"),
            "{text}"
        );
        assert!(text.contains("means too few runs"), "{text}");
        assert!(
            text.contains("too few runs to estimate the change"),
            "{text}"
        );
        let comparison = compare(&kperf, flags).text();
        assert!(comparison.contains("too few runs"), "{comparison}");
        assert!(!(text + &comparison).contains("× higher"), "{comparison}");
    }
}

#[test]
fn noisy_gate_states_its_conclusion_once() {
    let kperf = write_runs(&["a", "b"], |_, noise| {
        with_phase(load(20.0 * (0.05 * deviation(noise)).exp()))
    });
    let table = tabulate(&kperf, &[BASELINE, "--tolerance=5%"], 3);
    let report = serde_json::from_value(kperf.json("runs/table.json")).unwrap();
    assert_eq!(table.further_conclusions(&report), [""; 0]);
    let message = &report.answer.message;
    assert!(
        message.ends_with("; the gate compared x=b with x=a"),
        "{message}"
    );
}

#[test]
fn round_trip_explains_an_equal_difference() {
    for (round_trip, is_explained) in [(0.1, true), (0.03, false), (0.0002, false)] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let report = load([2.0, 102.0][index] * noise);
            with_metric(
                report,
                "round_trip",
                [0.0002, round_trip][index],
                "seconds",
                &json!({}),
            )
        });
        let table = tabulate(&kperf, &[], 0);
        let expected = "the network round trip explains the difference in response p50. \
                        The round trip is 100 ms with x=b, and 200 us with x=a";
        assert_eq!(table.conclusions[0] == expected, is_explained, "{table:?}");
        // The p99 has grown by twice the round trip.
        assert!(
            table.conclusions.concat().contains("raises response p99"),
            "{table:?}"
        );
    }
}

#[test]
fn round_trip_explains_no_insignificant_change() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let report = load([100.0, 110.0][index] * (3.0 * deviation(noise)).exp());
        with_metric(
            report,
            "round_trip",
            [0.001, 0.011][index],
            "seconds",
            &json!({}),
        )
    });
    let table = tabulate(&kperf, &[], 0);
    let change = table.rows[1].cells[0].change.unwrap();
    assert!((change.absolute - 0.01).abs() < 0.002, "{change:?}");
    assert!(
        !table.conclusions.concat().contains("round trip"),
        "{table:?}"
    );
}

#[test]
fn many_metrics_share_one_table() {
    let columns = Vec::from_iter((1..=6).map(|n| format!("--column=response p50 as latency {n}")));
    let mut arguments = vec!["report", "runs", "--by=x"];
    arguments.extend(columns.iter().map(String::as_str));
    // Three variants do not fit side by side.
    for levels in [&["a", "b"][..], &["a", "b", "c"]] {
        let kperf = write_runs(levels, |index, noise| {
            load([2.0, 102.0, 2.0][index] * noise)
        });
        let summary = kperf.run(&arguments).stdout;
        let (table, _) = summary.split_once("n counts").unwrap();
        assert_eq!(table.matches("change").count(), 1, "{table}");
        assert_eq!(table.matches("51× higher").count(), 6, "{table}");
    }
}
