//! Live and stored: `report` and `merge` of a run's report give the result of the run. `rg result` needs runner pods, so
//! its rows are in the tests on real nodes.

use kperf_tests::{Exit, kperf, report_assertions::metric};
use serde_json::{Value, json};

use super::{
    any_ending, check_rows, differences,
    execution::{Counts, Execution, items},
    scenario::{Event::*, Kind, Scenario},
};

fn conclusion(report: &Value) -> Value {
    let thresholds = items(&report["thresholds"]).map(|threshold| {
        json!([
            threshold["expression"],
            threshold["passed"],
            threshold["measured"]
        ])
    });
    json!({"result": report["answer"]["outcome"], "thresholds": thresholds.collect::<Vec<_>>()})
}

#[test]
fn stored_report_has_the_result_of_the_run() {
    let mut rows = any_ending::rows();
    // `report` retries a failed output, so it does not repeat exit code 6. A killed process has no result to compare.
    rows.retain(|&(kind, events)| {
        let scenario = Scenario::new(kind, events);
        scenario.reaches_measurement() && !scenario.has_any(&[FailedOutput, KillInCleanup])
    });
    let sample: &[any_ending::Row] = &[
        (Kind::Search, &[]),
        (Kind::Profile, &[SignalInMeasurement]),
        (Kind::Profile, &[ThirdSignalInCleanup]),
        (Kind::RunnerGroup, &[Abort]),
        (Kind::Operator, &[Timeout]),
        (Kind::KubeBurner, &[FailedThreshold]),
        (Kind::ThirdPartyBenchmark, &[]),
    ];
    check_rows(&rows, sample, |&(kind, events), violations| {
        let mut scenario = Scenario::new(kind, events);
        // These two are evaluated during the run, so a stored report must have their results.
        if differences::reports_thresholds(kind) {
            scenario
                .thresholds
                .extend(["errors ratio < 50% abort", "errors ratio < 50% over 1s"]);
        }
        let mut execution = Execution::prepare(scenario);
        let live = execution.run(violations);
        let was_run = !live.report.is_null() && live.output.code != Some(Exit::Usage as i32);
        violations.require(was_run, "the run has no report");
        for command in ["report", "merge"] {
            let (input, copy) = (execution.report_path(), format!("after-{command}.json"));
            let output =
                execution
                    .kperf
                    .run(&[command, &input, "--output", &format!("json={copy}")]);
            violations.record(&output);
            let stored = execution.read_json(&copy);
            violations.require_eq(
                &format!("exit code of `{command}`"),
                output.code,
                live.output.code,
            );
            violations.require_eq(
                &format!("conclusion of `{command}`"),
                conclusion(&stored).to_string(),
                conclusion(&live.report).to_string(),
            );
            violations.require_eq(
                &format!("total of `{command}`"),
                Counts::sum([&stored["overall"]]),
                Counts::sum([&live.report["overall"]]),
            );
        }
    });
}

#[derive(Debug, PartialEq)]
enum RampUp {
    Plain,
    LateStart,
    FailedChecks,
}

impl RampUp {
    /// 30 iterations per second, which send at least 90 requests per second once their later steps are due.
    fn profile(&self) -> Value {
        let path = "/api/v1/nodes/node-$id";
        let mut first_step = json!({"path": path, "capture": {"node": "/metadata/name"}});
        let mut stages = vec![
            json!({"duration": 0, "rate": 30}),
            json!({"duration": "10s", "rate": 30}),
        ];
        match self {
            Self::Plain => {}
            Self::LateStart => stages.insert(0, json!({"duration": "1s", "rate": 0})),
            // Two thirds of the iterations fail.
            Self::FailedChecks => first_step["check"] = json!({"node": {"equals": "node-0"}}),
        }
        let mut steps = vec![first_step, json!({"think": "4s"})];
        steps.extend((1..=6).map(|step| json!({"name": format!("later-{step}"), "path": path})));
        let workflow = json!({"name": "flow", "variables": {"id": "$random(3)"}, "steps": steps});
        json!({"version": 1, "specs": [{"stages": stages, "client": 200, "requests": [workflow]}]})
    }
}

#[test]
fn window_in_a_ramp_up_passes_live_and_stored() {
    let rows = [RampUp::Plain, RampUp::LateStart, RampUp::FailedChecks];
    check_rows(&rows, &rows[1..], |row, violations| {
        let kperf = kperf!();
        kperf.write("load.yaml", &row.profile().to_string());
        let live = kperf.run(&[
            "run",
            "load.yaml",
            "--sim=nodes=3,pods=0",
            "--threshold=achieved_rate > 45 over 3s",
            "--threshold=workflow_error_ratio < 90%",
            "--output=live.json",
        ]);
        violations.record(&live);
        let report = kperf.json("live.json");
        // A long pause of the load generator may make a window inconclusive, and stored intervals do not show it.
        let max_send_lag = metric(&report["phases"][0], "send_lag_max", &[]).unwrap();
        if max_send_lag > 0.5 && report["thresholds"][0]["measured"].is_null() {
            return;
        }
        violations.require_eq("exit code of `run`", live.code, Some(0));
        // `merge` would reuse the live result of the same expression.
        let stored = kperf.run(&[
            "merge",
            "live.json",
            "--threshold=achieved_rate >= 45 over 3s",
        ]);
        violations.record(&stored);
        violations.require_eq("exit code of `merge`", stored.code, Some(0));
    });
}

/// The first check of `flow` fails for about 15 s, which ends its ramp-up after 10 s. Most of its iterations succeed later.
/// The workflows are chosen at random, so the 150 failures take 15 s with a standard deviation of 0.9 s.
#[test]
fn failed_start_of_one_of_two_workflows_fails_live_and_stored() {
    let path = "/api/v1/nodes/node-0";
    let mut steps = vec![json!({
        "path": "/api/v1/namespaces/ns-0/configmaps/cm-0",
        "expect": [200, 404],
        "capture": {"kind": "/kind"},
        "check": {"kind": {"equals": "ConfigMap"}},
    })];
    steps.push(json!({"think": "1s"}));
    steps.extend((1..=6).map(|step| json!({"name": format!("later-{step}"), "path": path})));
    let slow = json!([{"path": path}, {"think": "18s"}, {"name": "later", "path": path}]);
    let requests = json!([{"name": "flow", "steps": steps}, {"name": "slow", "steps": slow}]);
    let spec = json!({"rate": 20, "duration": "32s", "client": 400, "requests": requests});
    let kperf = kperf!();
    kperf.write(
        "load.yaml",
        &json!({"version": 1, "specs": [spec]}).to_string(),
    );
    let live = kperf.run(&[
        "run",
        "load.yaml",
        "--sim=nodes=1,pods=0",
        "--sim-faults=respond=404:get:configmaps:150",
        "--threshold=achieved_rate > 45 over 3s",
        "--output=live.json",
    ]);
    assert_eq!(live.code, Some(3), "{live:?}");
    let threshold = "--threshold=achieved_rate >= 45 over 3s";
    let stored = kperf.run(&["merge", "live.json", threshold, "--output=stored.json"]);
    let report = kperf.json("stored.json");
    let own = items(&report["thresholds"]).filter(|result| result["implicit"].is_null());
    let passed = Vec::from_iter(own.map(|result| &result["passed"]));
    assert_eq!(passed, [false; 2], "{stored:?}");
}

/// The simulator stalls for the last 2.5 s of the load, so the last window has no response.
#[test]
fn outage_in_the_last_window_fails_live_and_stored() {
    let rows = ["client: 2", "rate: 5", "rate: 20, arrivals: poisson"];
    check_rows(&rows, &rows[..2], |load, violations| {
        let kperf = kperf!();
        let spec =
            format!("{{{load}, duration: 5s, requests: [request: {{path: /api/v1/nodes}}]}}");
        kperf.write("load.yaml", &format!("version: 1\nspecs: [{spec}]"));
        let live = kperf.run(&[
            "run",
            "load.yaml",
            "--sim=nodes=1,pods=0",
            "--sim-faults=latency=50ms,stall=4s@2500ms",
            "--threshold=request_throughput > 0.1 over 2s",
            "--output=live.json",
        ]);
        violations.record(&live);
        violations.require_eq("exit code of `run`", live.code, Some(3));
        let threshold = "--threshold=request_throughput >= 0.1 over 2s";
        let stored = kperf.run(&["merge", "live.json", threshold, "--output=stored.json"]);
        violations.record(&stored);
        let report = kperf.json("stored.json");
        let passed = Vec::from_iter(items(&report["thresholds"]).map(|result| &result["passed"]));
        violations.require_eq("passed", passed, vec![&json!(false); 2]);
    });
}

#[test]
fn stored_report_of_a_rejected_configuration_has_exit_code_2() {
    let kperf = kperf!();
    let config = "{name: test, namespace: {number: 1}, steps: [{name: wait, measurements: [{method: Sleep, identifier: sleep, params: {duration: 1ms}}]}]}";
    kperf.write("config.yaml", config);
    for command in [
        "run config.yaml --sim --namespace=ns-0 -o r.json",
        "report r.json",
        "merge r.json",
    ] {
        let output = kperf.run(&Vec::from_iter(command.split(' ')));
        let expected = "RESULT: ERROR (invalid input, exit code 2)\n";
        assert!(output.stdout.ends_with(expected), "{command}: {output:?}");
    }
}

#[test]
fn merge_of_consecutive_runs_has_their_threshold_results() {
    let kperf = kperf!();
    for (name, node, threshold, code) in [
        ("good", "node-1", "errors count < 1", 0),
        ("again", "node-1", "errors count < 1", 0),
        ("tolerant", "absent", "errors ratio < 90%", 0),
        ("strict", "absent", "errors ratio < 30%", 3),
    ] {
        let requests = ["node-1", node]
            .map(|node| json!({"request": {"path": format!("/api/v1/nodes/{node}")}}));
        let specs = requests.map(|request| json!({"total": 3, "requests": [request]}));
        kperf.write(
            "load.yaml",
            &json!({"version": 1, "specs": specs}).to_string(),
        );
        let output = format!("--output={name}.json");
        kperf
            .run(&[
                "run",
                "load.yaml",
                "--sim=nodes=2,pods=0",
                "--threshold",
                threshold,
                &output,
            ])
            .assert_exit_code(code);
    }
    kperf
        .run(&[
            "run",
            "load.yaml",
            "--sim=nodes=2,pods=0",
            "--output=ungated.json",
        ])
        .assert_exit_code(3);
    let count = kperf.run(&[
        "merge",
        "good.json",
        "--threshold=service count < 5 over 1m",
    ]);
    assert_ne!(count.code, Some(0), "stored intervals have no histograms");
    let window = "--threshold=errors ratio < 30% over 1m";
    for (arguments, result) in [
        (&["again.json", window][..], "PASS"),
        (&["tolerant.json", "--mixed", window], "FAIL"),
        (&["tolerant.json", "--mixed"], "PASS"),
        (
            &["tolerant.json", "ungated.json", "--mixed"],
            "FAIL  errors count < 1",
        ),
        (&["strict.json", "--mixed"], "FAIL  errors ratio < 30%"),
        (
            &["tolerant.json", "--mixed", "--threshold=errors count < 1"],
            "FAIL",
        ),
    ] {
        let output =
            kperf.run(&[&["merge", "good.json", "--output=merged.json"], arguments].concat());
        assert!(output.stdout.contains(result), "{arguments:?}: {output:?}");
        let code = if result == "PASS" { 0 } else { 3 };
        output.assert_exit_code(code);
        kperf.run(&["merge", "merged.json"]).assert_exit_code(code);
    }
}

#[test]
fn every_output_marks_the_cost_of_unfinished_objects_as_a_lower_bound() {
    let kperf = kperf!();
    let mut report = super::stored_reports::read("load");
    report["metrics"] = json!([{"name": "component_cpu_per_object", "value": 0.123, "unit": "seconds", "labels": {"component": "manager"}}]);
    for missing in [0, 5] {
        report["distributions"] = json!([{"name": "create_to_ready", "times": report["overall"]["response_time"], "missing": missing}]);
        kperf.write("r.json", &report.to_string());
        for command in [
            "report r.json",
            "report r.json -o html",
            "report r.json -o markdown",
        ] {
            let output = kperf.run(&Vec::from_iter(command.split(' ')));
            assert_eq!(
                output.stdout.contains("≥ 123"),
                missing > 0,
                "{command}: {output:?}"
            );
        }
    }
}
