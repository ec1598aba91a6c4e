//! `report DIR --by NAME` with modified copies of stored reports.

use kperf_tests::{Kperf, kperf, repo_root};
use run_result::experiment::{Bound, RunStatus, Table, Verdict};
use serde_json::{Value, json};

pub(super) const BASELINE: &str = "--baseline=x=a";

pub(super) fn stored(name: &str) -> Value {
    let path = repo_root().join(format!("tests/data/{name}.json"));
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// Writes five runs for each value of the variable `x`. `build` receives the value's index and a noise factor.
pub(super) fn write_runs(levels: &[&str], build: impl Fn(usize, f64) -> Value) -> Kperf {
    let kperf = kperf!();
    for (index, level) in levels.iter().enumerate() {
        for run in 0..5 {
            let mut report = build(index, [1.0, 0.99, 1.01, 1.005, 0.995][(run + index) % 5]);
            report["run_id"] = json!(format!("{level}-{run}"));
            report["environment"]["variable/x"] = json!(level);
            report["labels"]["repetition"] = json!((run + 1).to_string());
            kperf.write(&format!("runs/{level}-{run}.json"), &report.to_string());
        }
    }
    kperf
}

/// A load without failures and thresholds.
pub(super) fn load(latency_ms: f64) -> Value {
    let mut report = stored("summary/load");
    report["thresholds"] = json!([]);
    report["answer"] = json!(kperf_report::Answer::new(
        kperf_report::Outcome::Completed,
        ""
    ));
    let (overall, ns) = (&mut report["overall"], (latency_ms * 1e6) as u64);
    overall["failed"] = json!(0);
    overall["response_time"]["percentiles_ns"] = json!({"p50": ns, "p99": 2 * ns});
    report
}

pub(super) fn with_metric(
    mut report: Value,
    name: &str,
    value: f64,
    unit: &str,
    labels: &Value,
) -> Value {
    let metric = json!({"name": name, "value": value, "unit": unit, "labels": labels});
    report["metrics"].as_array_mut().unwrap().push(metric);
    report
}

pub(super) fn tabulate(kperf: &Kperf, flags: &[&str], exit_code: i32) -> Table {
    let arguments = [
        &["report", "runs", "-o", "runs/table.json", "--by", "x"],
        flags,
    ]
    .concat();
    let _ = kperf.run(&arguments).assert_exit_code(exit_code);
    Table::from_report(&serde_json::from_value(kperf.json("runs/table.json")).unwrap()).unwrap()
}

pub(super) fn verdict(table: &Table, column: usize) -> Verdict {
    table.rows[1].cells[column].change.unwrap().verdict
}

#[test]
fn concludes_with_the_range_of_the_first_column() {
    let kperf = write_runs(&["a", "b", "c", "d"], |index, noise| {
        let mut report = load([260.0, 10.0, 640.0, 20.0][index] * noise);
        report["labels"]["x"] = json!(["9", "10"][index / 2]);
        report["phases"][0]["settings"]["content_type"] = json!(["json", "protobuf"][index % 2]);
        report
    });
    let table = tabulate(&kperf, &["contentType"], 0);
    assert_eq!(
        table.conclusions[0],
        "contentType=protobuf lowers response p50 by a factor of 26 to 32"
    );
    assert_eq!(table.rows[3].levels, ["10", "protobuf"]);
    assert_eq!(table.rows[3].baseline_row, Some(2));
    let interval = table.rows[1].cells[0].interval.unwrap();
    assert!((interval.high - 0.010_098).abs() < 1e-6, "{interval:?}");
    tabulate(&kperf, &[], 0);
    assert!(
        kperf.json("runs/table.json")["findings"]
            .to_string()
            .contains("differ in content_type")
    );
}

#[test]
fn only_a_tolerance_makes_a_gate() {
    let kperf = write_runs(&["v1.9", "v1.10"], |index, noise| {
        load([10.0, 12.0][index] * noise)
    });
    assert_eq!(
        tabulate(&kperf, &[], 0).conclusions[0],
        "x=v1.10 raises response p50 by 20%"
    );
    let gate =
        |flags: &[&str], code| tabulate(&kperf, &[flags, &["--baseline=x=v1.9"]].concat(), code);
    gate(&["--tolerance=5%"], 3);
    tabulate(&kperf, &["--tolerance=5%", "--baseline=x=v1.10"], 0);
    gate(&["--tolerance=20%", "--fail-on-inconclusive=false"], 0);
    let message = kperf.json("runs/table.json")["answer"].to_string();
    assert!(message.contains("could hide a change"), "{message}");
    gate(&["--tolerance=20%"], 3);
    gate(&["--tolerance=30%", "--tolerance=p99 5%"], 3);
    let table = gate(&["--tolerance=30%", "--column=typo"], 3);
    assert!(table.rows[0].cells[0].reason.is_some());
}

#[test]
fn fast_failures_are_no_improvement() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load([10.0, 0.7][index] * noise);
        report["overall"]["failed"] = json!(60 * index);
        report["overall"]["sent"] = json!(76 + 60 * index);
        report
    });
    let table = tabulate(
        &kperf,
        &[
            "--column=response p50 as Median",
            "--tolerance=5%",
            BASELINE,
        ],
        3,
    );
    assert_eq!(table.columns[0].title, "Median");
    assert_eq!(table.rows[1].cells[0].bound, Some(Bound::AtLeast));
    assert_eq!(
        [verdict(&table, 0), verdict(&table, 1)],
        [Verdict::NotTested, Verdict::Regression]
    );
}

#[test]
fn handles_directions_negative_values_and_several_matches() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let report = with_metric(
            load(1.0),
            "balance",
            [0.0, -5.0][index] * noise,
            "count",
            &json!({}),
        );
        [1.0, 2.0].into_iter().fold(report, |report, shard| {
            with_metric(
                report,
                "speed",
                [10.0, 20.0][index] * shard * noise,
                "objects-per-second",
                &json!({"shard": shard.to_string()}),
            )
        })
    });
    let table = tabulate(&kperf, &["--column=speed", "--column=balance"], 0);
    assert_eq!(
        [verdict(&table, 0), verdict(&table, 1)],
        [Verdict::Improvement, Verdict::Changed]
    );
    let cell = &table.rows[0].cells[0];
    assert_eq!(cell.values[0], Some(10.0));
    assert!(cell.reason.as_ref().unwrap().contains("worst of 2"));
    assert_eq!(table.conclusions[1], "x=b lowers balance by 5");
}

#[test]
fn reports_slopes_only_for_linear_columns() {
    let kperf = write_runs(&["500", "2k", "10k"], |index, noise| {
        let x = [500.0, 2000.0, 10_000.0][index];
        let report = with_metric(
            load(x * x / 1e4 * noise),
            "component_instances",
            1.0,
            "count",
            &json!({"component": "etcd"}),
        );
        with_metric(
            report,
            "component_memory",
            (5e7 + 16_384.0 * x) * noise,
            "bytes",
            &json!({"component": "etcd", "statistic": "max"}),
        )
    });
    let table = tabulate(&kperf, &[], 0);
    assert_eq!(table.slopes.len(), 1, "{table:?}");
    let expected = "etcd memory max grows by 7.81 MiB when x rises by 500";
    assert_eq!(table.conclusions.last().unwrap(), expected);
}

#[test]
fn finds_a_slope_over_a_wide_range_of_durations() {
    let kperf = write_runs(&["1m", "10m", "100m"], |index, noise| {
        load([1.0, 10.0, 110.0][index] * noise)
    });
    let table = tabulate(&kperf, &["--column=response p50"], 0);
    assert_eq!(
        table.factors[0].numeric_values,
        Some(vec![60.0, 600.0, 6000.0])
    );
    assert!(table.conclusions[1].ends_with("ms when x rises by 1m"));
}

#[test]
fn concludes_with_the_largest_effect() {
    let kperf = write_runs(&["a", "b", "c", "d", "e"], |index, noise| {
        load([1.0, 9.0, 1.2, 1.2, 1.2][index] * noise)
    });
    assert!(tabulate(&kperf, &[], 0).conclusions[0].starts_with("x=b raises"));
}

#[test]
fn single_variant_has_its_value_target_titles_and_units() {
    let kperf = write_runs(&["a"], |_, noise| {
        let mut report = load(20.0 * noise);
        (report["environment"], report["server"]) = (json!({}), json!("https://127.0.0.1:1"));
        report
    });
    let columns = [
        "--column=response p50 as time as seen",
        "--column=uncompressed_bytes",
        "--column=server_memory{when=\"before\"}",
    ];
    let table = tabulate(&kperf, &columns, 0);
    assert_eq!(table.conclusions, ["time as seen: 20.0 ms ±1%"]);
    assert_eq!(table.columns[1].unit, "bytes");
    assert_eq!(table.columns[2].title, "server memory before");
    let text = kperf.run(&["report", "runs/table.json"]).text();
    assert!(text.contains("Target https://127.0.0.1:1"), "{text}");
}

#[test]
fn default_column_of_a_later_run_includes_earlier_runs() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load(noise);
        report["metrics"] = json!([]);
        let name = ["other", "server_interval_memory"][index];
        let report = with_metric(report, name, 1e9, "bytes", &json!({}));
        with_metric(
            report,
            "server_memory",
            1e9,
            "bytes",
            &json!({"when": "max"}),
        )
    });
    let row = tabulate(&kperf, &[], 0).rows.remove(0);
    assert_eq!(row.cells.last().unwrap().values, [Some(1e9); 5]);
}

#[test]
fn gate_does_not_pass_on_a_bound_without_a_direction() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let (value, labels) = &[(100.0, json!({})), (99.0, json!({"bound": "at-least"}))][index];
        with_metric(load(1.0), "depth", value * noise, "count", labels)
    });
    tabulate(&kperf, &["--column=depth", "--tolerance=5%", BASELINE], 3);
}

#[test]
fn gate_does_not_pass_if_all_requests_of_a_run_failed() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load(noise);
        if index == 1 && noise < 1.0 {
            report["phases"][0]["overall"]["succeeded"] = json!(0);
            report["findings"] =
                json!([{"severity": "error", "code": "self-check/no-success", "message": ""}]);
        }
        report
    });
    assert_eq!(
        tabulate(&kperf, &[], 3).rows[1].count(RunStatus::Invalid),
        2
    );
    tabulate(&kperf, &["--tolerance=5%", BASELINE], 3);
}

#[test]
fn keeps_the_table_despite_duplicate_invalid_and_corrupt_reports() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load(noise);
        if index == 1 && noise != 1.0 {
            report["verdict"] = json!(kperf_report::LoadGeneratorStatus::Saturated.to_string());
        }
        report
    });
    std::fs::copy(kperf.path("runs/a-0.json"), kperf.path("runs/copy.json")).unwrap();
    let table = tabulate(&kperf, &[], 0);
    assert_eq!(table.rows[0].runs.len(), 5);
    assert_eq!(table.rows[1].count(RunStatus::Invalid), 4);
    assert_eq!(table.rows[1].cells[0].interval, None);
    assert_eq!(verdict(&table, 0), Verdict::NotTested);
    tabulate(&kperf, &["--tolerance=5%", BASELINE], 3);
    kperf.write("runs/truncated.json", "{\"schema\":");
    assert_eq!(tabulate(&kperf, &[], 3).rows, table.rows);
}

#[test]
fn chooses_columns_for_each_kind_of_run() {
    for (name, title) in [
        ("summary/search", "capacity"),
        ("summary/incident", "reads slowdown"),
        ("summary/benchmark", "pod startup p50"),
        (
            "released/2026-12-27/reports/operator",
            "create to ready p50",
        ),
        ("released/2026-12-27/reports/workflow", "workflow p50"),
    ] {
        let table = tabulate(
            &write_runs(&["a", "b"], |_, _| stored(name)),
            &["--tolerance=5%", BASELINE, "--fail-on-inconclusive=false"],
            0,
        );
        assert_eq!(table.columns[0].title, title);
        assert_eq!(verdict(&table, 0), Verdict::NotSignificant);
    }
}

#[test]
fn search_without_a_failed_step_is_a_lower_bound() {
    let kperf = write_runs(&["a", "b"], |index, _| {
        let mut report = stored("summary/search");
        if index == 0 {
            return report;
        }
        report["metrics"] = json!([]);
        with_metric(
            report,
            "highest_rate",
            113.0,
            "requests-per-second",
            &json!({}),
        )
    });
    assert_eq!(
        tabulate(&kperf, &[], 0).conclusions,
        // The capacity of the baseline may be as high as its lowest failing step, which is 16 req/s.
        ["x=b raises capacity by at least a factor of 7.1"]
    );
}

#[test]
fn footnotes_explain_a_coarse_search_and_a_table_without_valid_runs() {
    let mut invalid = load(1.0);
    invalid["verdict"] = json!(kperf_report::LoadGeneratorStatus::Saturated.to_string());
    for (report, expected) in [
        (invalid, "[1] invalid (5 of 5 runs)"),
        (
            stored("summary/search"),
            "[1] capacity between 11.3 req/s and 16 req/s",
        ),
    ] {
        let kperf = write_runs(&["a"], |_, _| report.clone());
        let text = kperf.run(&["report", "runs", "--by=x"]).text();
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn rejects_invalid_options() {
    let kperf = write_runs(&["a"], |_, noise| load(noise));
    for (flag, expected) in [
        ("--by=y", "content_type"),
        ("--column=response p99 < 1s", "a column has no limit"),
        ("--baseline=x=c", "x=a"),
        ("--tolerance=5%", "add --baseline x=VALUE"),
        ("--tolerance=some", "invalid tolerance"),
        ("--output=runs/a-0.json", "would overwrite"),
    ] {
        let output = kperf
            .run(&["report", "runs", "--by=x", flag])
            .assert_exit_code(2);
        output.assert_stderr_contains(&[expected]);
    }
}
