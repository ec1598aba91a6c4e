//! Metrics that can rise on a better server fail no gate, and each column has the tolerance of its measure.

use serde_json::{Value, json};

use super::{
    gate_evidence::{assert_comparisons, with_latencies},
    gate_proof::OPT_OUT,
    report_tables::{BASELINE, load, tabulate, with_metric, write_runs},
    table_uncertainty::with_phase,
};

fn with_peak_memory(report: Value, bytes: f64, runner: Option<usize>) -> Value {
    let mut labels = json!({"when": "max"});
    if let Some(runner) = runner {
        labels["runner"] = json!(runner.to_string());
    }
    with_metric(report, "server_memory", bytes, "bytes", &labels)
}

#[test]
fn resource_usage_of_a_whole_search_is_no_regression() {
    for (is_search, exit_code) in [(true, 0), (false, 3)] {
        let build = |index: usize| {
            let count = [100.0, 300.0][index / 5];
            let mut report = with_peak_memory(load(20.0), count * 1e7, None);
            for name in ["search_step", "highest_count"]
                .iter()
                .filter(|_| is_search)
            {
                report = with_metric(report, name, count, "count", &json!({}));
            }
            report
        };
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn tolerance_can_name_any_percentile() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load(20.0 * noise);
        let p90_ns = [25e6, 30e6][index] * noise;
        report["overall"]["response_time"]["percentiles_ns"]["p90"] = json!(p90_ns as u64);
        with_phase(report)
    });
    for (tolerance, exit_code) in [("--tolerance=p90 10%", 3), ("--tolerance=p90 30%", 0)] {
        tabulate(&kperf, &[BASELINE, tolerance], exit_code);
        tabulate(
            &kperf,
            &[BASELINE, tolerance, "--column=response p90"],
            exit_code,
        );
        let findings = kperf.json("runs/table.json")["findings"].to_string();
        assert!(!findings.contains("has no effect"), "{findings}");
    }
    // Without a tolerance of its own, the column has that of the overall latency.
    tabulate(
        &kperf,
        &[
            BASELINE,
            "--tolerance=together 30%",
            "--column=response p90",
        ],
        0,
    );
    tabulate(&kperf, &[BASELINE, "--tolerance=10%"], 0);
}

#[test]
fn peak_memory_of_merged_runs_is_not_summed() {
    let build = |index: usize| {
        let runners = 0..[2, 6][index / 5];
        runners.fold(load(20.0), |report, runner| {
            with_peak_memory(report, 1e9, Some(runner))
        })
    };
    assert_comparisons(build, 0);
}

#[test]
fn only_the_measured_loads_of_an_incident_are_gated() {
    for (slower, exit_code) in [("storm", 0), ("reads during", 3)] {
        let build = |index: usize| {
            let phases = ["reads during", "storm"].map(|name| {
                let ms = if name == slower && index >= 5 {
                    200.0
                } else {
                    20.0
                };
                let mut phase = with_phase(load(ms))["phases"][0].take();
                phase["name"] = json!(name);
                phase
            });
            let mut report = with_metric(load(20.0), "incident_begin", 8.0, "seconds", &json!({}));
            report["phases"] = json!(phases);
            let labels = json!({"load": "reads", "phase": "reads during"});
            with_metric(report, "impact_error_ratio", 0.0, "ratio", &labels)
        };
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn removed_threshold_is_no_missing_result() {
    for (name, exit_code) in [("api_call_latency", 0), ("pod_startup", 3)] {
        let build = |index| match index {
            0..5 => with_latencies(&[(name, 100.0)]),
            _ => with_latencies(&[]),
        };
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn step_of_one_second_in_the_recovery_time_passes_a_table() {
    for (seconds, exit_code) in [(1.0, 0), (6.0, 3)] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let labels = json!({"load": "reads"});
            let mut report = with_phase(load(20.0 * noise));
            report["phases"][0]["name"] = json!("reads during");
            report = with_metric(report, "incident_slowdown", 2.0 * noise, "times", &labels);
            let recovery = [0.0, seconds][index];
            with_metric(report, "incident_recovery", recovery, "seconds", &labels)
        });
        tabulate(&kperf, &[BASELINE, "--tolerance=10%"], exit_code);
    }
}

#[test]
fn columns_have_the_tolerances_of_their_measures() {
    let latency = |quantile: &str| {
        let column = format!("server_latency{{quantile=\"{quantile}\"}}");
        (
            "server_latency",
            "seconds",
            json!({"quantile": quantile}),
            column,
        )
    };
    let capacity = (
        "highest_rate",
        "objects-per-second",
        json!({}),
        "highest_rate".to_owned(),
    );
    for ((name, unit, labels, column), measure) in [
        (latency("0.99"), "p99"),
        (latency("mean"), "mean"),
        (capacity, "rate"),
    ] {
        let kperf = write_runs(&["a", "b"], |_, noise| {
            with_metric(load(20.0), name, noise, unit, &labels)
        });
        let column = format!("--column={column}");
        let tolerance = format!("--tolerance={measure} 30%");
        let table = tabulate(&kperf, &[BASELINE, &column, &tolerance, OPT_OUT], 0);
        assert_eq!(table.columns[0].tolerance, Some(0.3), "{column}");
    }
}

#[test]
fn server_latency_that_only_a_named_request_may_explain_is_informational() {
    for (series, exit_code) in [("read", 0), ("POST /api/v1/namespaces/a/configmaps", 3)] {
        let build = |index: usize| {
            let mut report = load(20.0);
            report["phases"][0]["series"][0]["name"] = json!(series);
            let mut labels = json!({"verb": "POST", "resource": "configmaps"});
            report = with_metric(report, "server_requests", 1e4, "requests", &labels);
            labels["quantile"] = json!("mean");
            let seconds = [0.05, 0.3][index / 5];
            with_metric(report, "server_latency", seconds, "seconds", &labels)
        };
        assert_comparisons(build, exit_code);
    }
}

#[test]
fn tolerated_errors_do_not_fail_the_throughput_of_an_open_loop() {
    for (tolerance, is_gated) in [("--tolerance=failed 5%", false), ("--tolerance=10%", true)] {
        let kperf = write_runs(&["a", "b"], |_, noise| {
            let unit = "requests-per-second";
            with_metric(
                load(20.0 * noise),
                "request_throughput",
                19.0,
                unit,
                &json!({}),
            )
        });
        let table = tabulate(&kperf, &[BASELINE, tolerance], 0);
        let throughput = table
            .columns
            .iter()
            .find(|column| column.title == "throughput");
        assert_eq!(throughput.unwrap().tolerance.is_some(), is_gated);
    }
}

#[test]
fn lower_requested_rate_is_no_throughput_regression() {
    for (rates, exit_code) in [(["20", "10"], 0), (["20", "20"], 3)] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut report = with_phase(load(20.0 * noise));
            let phase = &mut report["phases"][0];
            phase["settings"]["rate"] = json!(rates[index]);
            phase["length_ns"] = json!([10, 20][index] * 1_000_000_000_u64);
            with_metric(
                report,
                "request_throughput",
                [20.0, 10.0][index],
                "requests-per-second",
                &json!({}),
            )
        });
        tabulate(&kperf, &[BASELINE, "--tolerance=10%"], exit_code);
    }
}
