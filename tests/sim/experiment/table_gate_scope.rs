//! A table's gate covers all measured work, and no other work.

use serde_json::{Value, json};

use super::{
    gate_evidence::{compare, with_latencies},
    report_tables::{BASELINE, load, tabulate, with_metric, write_runs},
};

/// A benchmark whose only result is its duration. The arguments are in seconds.
fn benchmark(setup: f64, work: f64, cleanup: f64) -> Value {
    let mut report = load(20.0);
    let start_us = report["start_unix_us"].as_u64().unwrap();
    let phase = |name: &str, offset: f64| {
        let mut phase = report["phases"][0].clone();
        phase["name"] = json!(name);
        phase["start_unix_us"] = json!(start_us + (offset * 1e6) as u64);
        phase["length_ns"] = json!(100_000_000);
        phase["settings"] = match name {
            "create" => json!({"kind": "bulk"}),
            _ => json!({"kind": "bulk", "setup": "true"}),
        };
        phase
    };
    let phases = [
        phase("setup", 0.0),
        phase("create", setup),
        phase("cleanup", setup + work),
    ];
    report["phases"] = json!(phases);
    report["plugins"][0]["world"] = json!("benchmark");
    report["metrics"] = json!([]);
    report["length_ns"] = json!(((setup + work + cleanup) * 1e9) as u64);
    report
}

fn assert_duration(build: impl Fn(usize, f64) -> Value, seconds: f64, exit_code: i32) {
    let table = tabulate(
        &write_runs(&["a", "b"], build),
        &[BASELINE, "--tolerance=20%"],
        exit_code,
    );
    let mut columns = table.columns.iter();
    let column = columns.position(|column| column.expression == "run_duration");
    for value in &table.rows[1].cells[column.unwrap()].values {
        assert!((value.unwrap() / seconds - 1.0).abs() < 0.02, "{value:?}");
    }
}

#[test]
fn duration_excludes_setup_and_cleanup() {
    for (setup, work, cleanup, exit_code) in
        [(9.0, 2.0, 1.0, 0), (1.0, 2.0, 9.0, 0), (0.5, 3.0, 0.5, 3)]
    {
        let build = |index, noise: f64| match index {
            0 => benchmark(1.0, 2.0 * noise, 1.0),
            _ => benchmark(setup, work * noise, cleanup),
        };
        assert_duration(build, work, exit_code);
    }
}

#[test]
fn duration_covers_jobs_and_final_wait_but_not_cleanup_between_jobs() {
    for (cleanup, final_wait, exit_code) in [(9.0, 0.0, 0), (0.0, 2.0, 3)] {
        let build = |index: usize, noise: f64| {
            let (cleanup, final_wait) = [(0.0, 0.0), (cleanup, final_wait)][index];
            let mut report = benchmark(1.0, 2.0 * noise + cleanup + final_wait, 1.0);
            for (job, start) in [("first", 1.0), ("second", 1.0 + noise + cleanup)] {
                for (name, value) in [("job_start", start), ("job_elapsed", noise)] {
                    report = with_metric(report, name, value, "seconds", &json!({"job": job}));
                }
            }
            report
        };
        assert_duration(build, 2.0 + final_wait, exit_code);
    }
}

#[test]
fn table_shows_an_undecided_metric_without_a_default_column() {
    for (exponent, strict_exit_code) in [(1, 0), (40, 3)] {
        let kperf = write_runs(&["a", "b"], |_, noise| {
            with_latencies(&[("update_to_reconciled", 100.0 * noise.powi(exponent))])
        });
        let strict = [BASELINE, "--tolerance=10%"];
        let table = tabulate(&kperf, &strict, strict_exit_code);
        let mut columns = table.columns.iter();
        let column = columns.position(|column| column.title == "update_to_reconciled p50");
        assert_eq!(column.is_some(), strict_exit_code == 3, "{table:?}");
        let cell = column.map(|column| &table.rows[1].cells[column]);
        assert!(cell.is_none_or(
            |cell| cell.change.unwrap().inconclusive && cell.values.iter().all(Option::is_some)
        ));
        let _ = compare(&kperf, &strict[1..]).assert_exit_code(strict_exit_code);
    }
}

#[test]
fn table_shows_a_regression_without_a_default_column() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        with_latencies(&[("job_completion", [100.0, 300.0][index] * noise)])
    });
    let output = kperf.run(&["report", "runs", "--by=x", BASELINE, "--tolerance=10%"]);
    let text = output.assert_exit_code(3).text();
    assert!(
        text.contains("job_completion p50 100 ms 300 ms 3.0× higher FAIL"),
        "{text}"
    );
}
