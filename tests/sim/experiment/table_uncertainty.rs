//! Noise, bounds and warnings in tables, and the agreement of their gates with `compare`.

use kperf_tests::Kperf;
use run_result::experiment::{Bound, Verdict};
use serde_json::{Value, json};

use super::report_tables::{BASELINE, load, stored, tabulate, verdict, with_metric, write_runs};

/// The noise factors of `write_runs`, as multiples of their step: -2 to 2.
pub(super) fn deviation(noise: f64) -> f64 {
    ((noise - 1.0) * 200.0).round()
}

/// `compare` reads the phases, and the columns read the totals.
pub(super) fn with_phase(mut report: Value) -> Value {
    report["phases"][0]["overall"] = report["overall"].clone();
    report
}

/// Checks that the table and `compare` have this outcome, and returns the table's message.
pub(super) fn assert_gates(kperf: &Kperf, tolerances: &[&str], outcome: &str) -> String {
    let code = if outcome == "passed" { 0 } else { 3 };
    let files = |level: &str| {
        (0..5)
            .map(|run| format!("runs/{level}-{run}.json"))
            .collect::<Vec<_>>()
    };
    let (before, after) = (files("a"), files("b"));
    let mut arguments = [&["compare", "-o", "compare.json"], tolerances].concat();
    arguments.extend(
        before
            .iter()
            .map(String::as_str)
            .chain(["--"])
            .chain(after.iter().map(String::as_str)),
    );
    let _ = kperf.run(&arguments).assert_exit_code(code);
    tabulate(
        kperf,
        &[tolerances, &[BASELINE, "--column=response p50"]].concat(),
        code,
    );
    let [table, comparison] =
        ["runs/table.json", "compare.json"].map(|name| kperf.json(name)["answer"].clone());
    assert_eq!(
        [&table["outcome"], &comparison["outcome"]],
        [outcome; 2],
        "{table} {comparison}"
    );
    table["message"].to_string()
}

fn inconclusive() -> String {
    kperf_report::Outcome::Inconclusive.to_string()
}

#[test]
fn error_ratios_are_tested_as_counts() {
    for (mean, step, outcome) in [
        (9.0, 2.0, "missed"),
        (9.0, 4.0, &inconclusive()),
        (1.0, 0.5, &inconclusive()),
        (0.0, 0.5, "passed"),
    ] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut report = load(20.0 * noise);
            let failed = index as u64 * (mean + step * deviation(noise)) as u64;
            let overall = &mut report["overall"];
            (overall["sent"], overall["failed"], overall["succeeded"]) =
                (json!(100), json!(failed), json!(100 - failed));
            with_phase(report)
        });
        let tolerances = ["--tolerance=100%", "--tolerance=failed 1%"];
        assert_gates(&kperf, &tolerances, outcome);
    }
}

#[test]
fn regression_that_needs_equal_variances_is_inconclusive() {
    // t = 3.0 lies between the critical values of Student's test and of Welch's test.
    let kperf = write_runs(&["a", "b"], |index, noise| {
        load([20.0, 20.0 * (0.22 + 0.1 * deviation(noise)).exp()][index])
    });
    let table = tabulate(
        &kperf,
        &[BASELINE, "--column=response p50", "--tolerance=1%"],
        3,
    );
    assert_eq!(verdict(&table, 0), Verdict::NotSignificant);
    let answer = &kperf.json("runs/table.json")["answer"];
    assert_eq!(answer["outcome"], inconclusive());
    assert!(answer.to_string().contains("would settle it"), "{answer}");
}

/// Edits one of the reports of `write_runs`.
pub(super) fn edit_run(kperf: &Kperf, level: &str, run: usize, edit: impl Fn(&mut Value)) {
    let path = format!("runs/{level}-{run}.json");
    let mut report = kperf.json(&path);
    edit(&mut report);
    kperf.write(&path, &report.to_string());
}

#[test]
fn regression_that_needs_the_variance_of_other_variants_is_inconclusive() {
    // t = 2.87 lies between the critical values for 12 and for 8 degrees of freedom.
    let levels = ["a", "b", "c"];
    let kperf = write_runs(&levels, |index, noise| {
        load(20.0 * ([0.0, 0.1534, 0.0][index] + 0.05 * deviation(noise)).exp())
    });
    for level in levels {
        for run in 0..5 {
            edit_run(&kperf, level, run, |report| report["labels"] = json!({}));
        }
    }
    tabulate(
        &kperf,
        &[BASELINE, "--column=response p50", "--tolerance=1%"],
        3,
    );
    assert_eq!(
        kperf.json("runs/table.json")["answer"]["outcome"],
        inconclusive()
    );
}

#[test]
fn other_runs_stand_in_for_an_inconclusive_threshold() {
    let kperf = write_runs(&["a", "b"], |_, noise| load(20.0 * noise));
    let make_inconclusive = |report: &mut Value| {
        report["thresholds"] = json!([{"expression": "response p99 <= 1s", "limit": 1.0, "unit": "seconds", "passed": false}]);
        report["answer"] =
            json!({"outcome": inconclusive(), "message": "a threshold was not evaluated"});
    };
    let flags = [BASELINE, "--tolerance=10%", "--output=junit=gate.xml"];
    for (run, exit_code) in [0, 0, 3].into_iter().enumerate() {
        edit_run(&kperf, "b", run, make_inconclusive);
        let table = tabulate(&kperf, &flags, exit_code);
        assert!(
            table.rows[1].problems()[0].starts_with("inconclusive"),
            "{table:?}"
        );
        let junit = std::fs::read_to_string(kperf.path("gate.xml")).unwrap();
        assert_eq!(junit.contains("<failure"), exit_code == 3);
    }
}

#[test]
fn comparison_passes_on_the_warnings_of_its_runs() {
    let kperf = write_runs(&["a", "b"], |_, noise| with_phase(load(20.0 * noise)));
    let warning =
        kperf_report::Finding::warning("self-check/streams", "requests waited for a stream");
    edit_run(&kperf, "b", 0, |report| {
        report["findings"] = json!([warning])
    });
    assert_gates(&kperf, &["--tolerance=10%"], "passed");
    let findings = kperf.json("compare.json")["findings"].to_string();
    assert!(
        findings.contains("in 1 of 10 runs (after): requests waited for a stream"),
        "{findings}"
    );
}

#[test]
fn noise_is_not_reported_as_no_difference() {
    let kperf = write_runs(&["a", "b"], |_, noise| {
        load(20.0 * (0.05 * deviation(noise)).exp())
    });
    let expected =
        "too noisy to tell whether response p50 differs. The runs could hide a change of -";
    let table = tabulate(&kperf, &[], 0);
    assert!(table.conclusions[0].starts_with(expected), "{table:?}");
    // Stored reports without a journal cannot be resumed.
    assert!(table.conclusions[0].ends_with("runs of each variant would settle it"));
    let text = kperf.run(&["report", "runs/table.json"]).text();
    assert!(text.contains("(-1"), "no interval of the change: {text}");
    tabulate(
        &kperf,
        &[BASELINE, "--tolerance=5%", "--fail-on-inconclusive=false"],
        0,
    );
    tabulate(&kperf, &[BASELINE, "--tolerance=5%"], 3);

    let steady = write_runs(&["a", "b"], |_, noise| load(20.0 * noise));
    assert_eq!(
        tabulate(&steady, &[], 0).conclusions,
        ["no significant difference in response p50"]
    );
}

/// A load whose requests were sent late by up to `lag_ms`.
fn lagging_load(latency_ms: f64, lag_ms: f64) -> Value {
    let mut report = load(latency_ms + lag_ms);
    report["overall"]["service_time"] = load(latency_ms)["overall"]["response_time"].clone();
    report["overall"]["sent"] = json!(200);
    report["overall"]["succeeded"] = json!(200);
    let lags = ["send_lag_p50", "send_lag_p99", "send_lag_max"];
    report["phases"][0]["metrics"] = lags
        .map(|name| json!({"name": name, "value": lag_ms / 1e3, "unit": "seconds"}))
        .into();
    if lag_ms > 0.0 {
        report["verdict"] = json!(kperf_report::LoadGeneratorStatus::Saturated.to_string());
        report["findings"] =
            json!([{"severity": "error", "code": "self-check/send-lag", "message": "late"}]);
    }
    with_phase(report)
}

#[test]
fn send_lag_voids_only_what_it_could_have_changed() {
    let tolerance = ["--tolerance=25%"];
    for (latencies, outcome) in [
        ([1000.0, 1000.0], "passed"),
        ([1000.0, 2000.0], "missed"),
        // The lag could hide a regression beyond the tolerance.
        ([100.0, 100.0], &inconclusive()),
        ([5.0, 5.0], &inconclusive()),
    ] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            lagging_load(latencies[index] * noise, 40.0)
        });
        assert_gates(&kperf, &tolerance, outcome);
    }
    // A stall in one run neither blocks the gate nor hides a regression.
    for (latency, outcome) in [(20.0, "passed"), (30.0, "missed")] {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let lag = if index == 0 && noise == 1.0 {
                300.0
            } else {
                0.0
            };
            lagging_load([20.0, latency][index] * noise, lag)
        });
        let message = assert_gates(&kperf, &["--tolerance=p50 25%"], outcome);
        assert!(message.contains("with x=a"), "{message}");
    }
}

#[test]
fn lower_bound_keeps_the_lower_end_of_a_change() {
    let [exact, bounded] = [json!({}), json!({"bound": "at-least"})].map(|bound| {
        let kperf = write_runs(&["a", "b"], |index, noise| {
            let mut labels = match index == 1 && deviation(noise) == 0.0 {
                true => bound.clone(),
                false => json!({}),
            };
            labels["when"] = json!("max");
            let bytes = [5e8, 7e8][index] * noise.powi(5);
            // Without a sample during the run, every peak would be a lower bound.
            let sample = json!({"at": "1.000", "length": "1.000"});
            let report = with_metric(load(1.0), "server_interval_memory", bytes, "bytes", &sample);
            with_metric(report, "server_memory", bytes, "bytes", &labels)
        });
        tabulate(
            &kperf,
            &[BASELINE, r#"--column=server_memory{when="max"}"#],
            0,
        )
    });
    let [closed, open] =
        [&exact, &bounded].map(|table| table.rows[1].cells[0].change.unwrap().interval.unwrap());
    assert_eq!(
        (closed.closed_end(), open.closed_end()),
        (None, Some(closed.low))
    );
    assert!(exact.conclusions[0].ends_with("by 40%"), "{exact:?}");
    let claim = format!("by at least {:.0}%", closed.low * 100.0);
    assert!(bounded.conclusions[0].ends_with(&claim), "{bounded:?}");
}

#[test]
fn bucket_quantile_is_not_exact() {
    let kperf = write_runs(&["a", "b"], |_, _| {
        let labels = json!({"verb": "GET", "resource": "pods", "quantile": "0.5"});
        let report = with_metric(load(1.0), "server_latency", 0.3, "seconds", &labels);
        [0.2, 0.4].into_iter().fold(report, |report, boundary| {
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
    let gate = [
        BASELINE,
        "--column=server_latency{resource=\"pods\",quantile=\"0.5\"}",
        "--tolerance=5%",
    ];
    let table = tabulate(&kperf, &gate, 3);
    let cell = &table.rows[0].cells[0];
    assert_eq!((cell.bound, cell.interval), (Some(Bound::Partial), None));
    assert!(
        cell.reason
            .as_ref()
            .unwrap()
            .contains("between 200 ms and 400 ms"),
        "{cell:?}"
    );
    tabulate(
        &kperf,
        &[&gate[..], &["--fail-on-inconclusive=false"]].concat(),
        0,
    );
}

#[test]
fn search_shows_its_bottleneck() {
    let labels = json!({"component": "etcd", "load": "step"});
    let search = with_metric(
        stored("summary/search"),
        "latency_cause",
        0.9,
        "ratio",
        &labels,
    );
    let table = tabulate(&write_runs(&["a"], |_, _| search.clone()), &[], 0);
    let reason = table.rows[0].cells[0].reason.clone().unwrap();
    assert!(reason.contains("bottleneck: etcd"), "{reason}");
}

#[test]
fn warnings_of_runs_are_grouped() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let mut report = load(noise);
        let message = format!("requests waited {noise} s for a stream");
        let warning =
            json!({"severity": "warning", "code": "self-check/stream-wait", "message": message});
        report["findings"] = json!(vec![warning; 2 * index]);
        report
    });
    tabulate(&kperf, &[], 0);
    let message = "in 5 of 10 runs (x=b): requests waited 0.99 to 1.01 s for a stream";
    assert_eq!(
        kperf.json("runs/table.json")["findings"],
        json!([{"severity": "warning", "code": "self-check/stream-wait", "message": message}])
    );
}

#[test]
fn labels_are_versions_and_variables_are_decimals() {
    for (is_label, expected) in [(true, ["1.9", "1.10"]), (false, ["1.10", "1.9"])] {
        let kperf = write_runs(&["1.9", "1.10"], |index, noise| {
            let mut report = load(noise);
            report["labels"]["app"] = json!(["1.9", "1.10"][index]);
            report
        });
        let factors = tabulate(&kperf, &["app"], 0).factors;
        let factor = &factors[usize::from(is_label)];
        assert_eq!(factor.levels, expected);
        assert_eq!(factor.numeric_values.is_none(), is_label);
    }
}

#[test]
fn footnote_says_how_many_valid_runs_a_value_excludes() {
    let kperf = write_runs(&["a", "b"], |index, noise| {
        let is_late = index == 0 && noise == 1.0;
        lagging_load(20.0 * noise, if is_late { 300.0 } else { 0.0 })
    });
    let table = ["report", "runs", "--by=x", "--output=markdown"];
    let text = kperf.run(&table).text();
    assert!(text.contains("excludes 1 of the 5 valid runs"), "{text}");
}

#[test]
fn footnote_on_send_lag_mentions_no_limit() {
    let kperf = write_runs(&["a", "b"], |_, noise| lagging_load(5.0 * noise, 40.0));
    let table = ["report", "runs", "--by=x", "--output=markdown"];
    let text = kperf.run(&table).text();
    let footnote = "the load generator was late; give the load generator more CPU";
    assert!(text.contains(footnote), "{text}");
    assert!(!text.contains("margin to the limit"), "{text}");
}
