//! Thresholds on named requests, sliding windows, aborts, and the preset of the API call latency SLOs.
//!
//! The loads send fewer than 100 requests, so that a busy machine cannot saturate the load generator.

use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    report_assertions::{assert_matches_schema, finding},
};
use serde_json::Value;

const GET: &str =
    "{name: get node, shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}";

/// The first threshold is in line 4.
fn profile(load: &str, requests: &str, thresholds: &[&str]) -> String {
    let items: Vec<String> = thresholds
        .iter()
        .map(|item| format!("  - {item}\n"))
        .collect();
    format!(
        "version: 1\nspecs: [{{{load}, client: 20, requests: [{requests}]}}]\nthresholds:\n{}",
        items.concat()
    )
}

fn run(kperf: &Kperf, profile: &str, flags: &[&str]) -> ProcessOutput {
    kperf.write("p.yaml", profile);
    kperf.run(&[&["run", "p.yaml", "--sim", "--output=json=r.json"], flags].concat())
}

fn thresholds(report: &Value) -> Vec<(&str, bool)> {
    let thresholds = report["thresholds"].as_array().unwrap().iter();
    thresholds
        .map(|result| {
            (
                result["expression"].as_str().unwrap(),
                result["passed"] == true,
            )
        })
        .collect()
}

#[test]
fn failed_window_aborts_the_run_with_its_report() {
    let kperf = kperf!();
    let threshold = "{expression: errors ratio < 1%, window: 1s, abortOnFail: true}";
    let profile = profile("rate: 5, duration: 1h", GET, &[threshold]);
    let output = run(&kperf, &profile, &["--sim-faults=5xx=1"]).assert_exit_code(3);
    assert!(
        output.stdout.contains("aborted the run after"),
        "{}",
        output.stdout
    );
    assert!(
        output
            .stdout
            .ends_with("RESULT: FAIL (1 of 1 threshold failed, exit code 3)\n"),
        "{}",
        output.stdout
    );
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(
        thresholds(&report),
        [("errors ratio < 1% over 1s abort", false)]
    );
    assert_eq!(report["thresholds"][0]["measured"], 1.0);
    assert!(finding(&report, "threshold/aborted").is_some());
    for command in ["report", "merge"] {
        let output = kperf.run(&[command, "r.json"]).assert_exit_code(3);
        assert!(output.stdout.contains("RESULT: FAIL"), "{}", output.stdout);
    }
}

#[test]
fn stalled_server_aborts_the_run_before_any_request_times_out() {
    let kperf = kperf!();
    let profile = profile(
        "rate: 5, duration: 1h",
        GET,
        &["response max < 500ms abort"],
    );
    let flags = [
        "--sim-faults=stall=1000s@0s",
        "--server-metrics=off",
        "--deadline=0",
    ];
    let _ = run(&kperf, &profile, &flags).assert_exit_code(3);
    let report = kperf.json("r.json");
    let reason = report["thresholds"][0]["reason"].as_str().unwrap();
    assert!(reason.contains("still waiting for a response"), "{reason}");
}

#[test]
fn growing_backlog_aborts_the_run_by_its_response_time() {
    let kperf = kperf!();
    let threshold = "response p99 < 1s over 1s abort";
    let profile = profile("rate: 5, duration: 15s", GET, &[threshold]);
    let flags = [
        "--client=1",
        "--sim-faults=latency=500ms",
        "--server-metrics=off",
    ];
    let _ = run(&kperf, &profile, &flags).assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(thresholds(&report), [(threshold, false)]);
    assert!(finding(&report, "threshold/aborted").is_some());
}

#[test]
fn thresholds_select_requests_statuses_and_workflows_by_name() {
    let kperf = kperf!();
    let missing = "{name: absent, method: GET, path: /api/v1/nodes/absent, expect: [404]}";
    let requests = format!(
        "{{name: flow, steps: [{{name: read, method: GET, path: /api/v1/nodes/node-1}}, {missing}]}}"
    );
    let expected = [
        (r#"response{name="flow/read"} count == 4"#, true),
        (r#"errors{name="flow/absent"} count == 0 over 1s"#, true),
        (r#"status_404{name="flow/absent"} == 4"#, true),
        (r#"status_404{name="flow/read"} == 0"#, true),
        ("status_404 < 4", false),
        (r#"workflow{name="flow"} count == 4"#, true),
        (r#"workflow_failed{name="flow"} == 0"#, true),
        ("workflow_error_ratio < 1% over 1h abort", true),
    ];
    let profile = profile(
        "rate: 20, total: 4",
        &requests,
        &expected.map(|(expression, _)| expression),
    );
    let _ = run(&kperf, &profile, &[]).assert_exit_code(3);
    assert_eq!(thresholds(&kperf.json("r.json")), expected);
}

#[test]
fn preset_evaluates_the_calls_that_the_load_makes() {
    let kperf = kperf!();
    let requests = "{name: flow, steps: [{name: get, method: GET, path: /api/v1/nodes/node-1}, \
                    {name: list, method: GET, path: /api/v1/namespaces/default/pods}]}";
    let slow = profile(
        "rate: 20, total: 2",
        requests,
        &["{preset: kubernetes-api-slos}"],
    );
    let _ = run(
        &kperf,
        &slow,
        &["--sim-faults=latency=1100ms", "--server-metrics=off"],
    )
    .assert_exit_code(3);
    let expected = [
        (
            r#"api_call_latency{verb="GET",resource="nodes"} p99 <= 1s"#,
            false,
        ),
        (
            r#"api_call_latency{verb="LIST",resource="pods",scope="namespace"} p99 <= 30s"#,
            true,
        ),
    ];
    assert_eq!(thresholds(&kperf.json("r.json")), expected);

    let no_calls = profile(
        "rate: 20, total: 2",
        "{request: {method: GET, path: /version}}",
        &["kubernetes-api-slos"],
    );
    let output = run(&kperf, &no_calls, &[]).assert_exit_code(3);
    assert!(
        output.stdout.contains("RESULT: INCONCLUSIVE"),
        "{}",
        output.stdout
    );
}

#[test]
fn runner_groups_evaluate_the_preset_and_windows_on_errors() {
    let kperf = kperf!();
    let group = |thresholds: &[&str]| {
        let profile = profile("rate: 4, duration: 2s", GET, thresholds).replace('\n', "\n  ");
        kperf.write("g.yaml", &format!("count: 2\nloadProfile:\n  {profile}"));
        kperf.run(&[
            "rg",
            "run",
            "--sim",
            "--local",
            "--runnergroup=g.yaml",
            "--output=json=r.json",
        ])
    };
    let _ = group(&[
        "kubernetes-api-slos",
        "errors count == 0 over 5s",
        "sent < 1 over 5s",
    ])
    .assert_exit_code(3);
    let report = kperf.json("r.json");
    let results = thresholds(&report);
    assert_eq!(
        results[0].0,
        r#"api_call_latency{verb="GET",resource="nodes"} p99 <= 1s"#
    );
    assert_eq!(results[2], ("sent < 1 over 5s", false));
    assert_eq!(
        report["distributions"][0]["times"]["count"],
        report["overall"]["succeeded"]
    );
}

#[test]
fn invalid_thresholds_are_rejected_with_their_line() {
    let kperf = kperf!();
    for (item, expected) in [
        (
            r#"response{name="get nodes"} p99 < 1s"#,
            r#"did you mean "get node"?"#,
        ),
        (
            r#"status_409{name="other"} < 1"#,
            r#"no request named "other""#,
        ),
        (r#"failed < 1 in "laod""#, r#"no load named "laod""#),
        ("workflow p99 < 1s", "the load has no workflows"),
        (
            "{expression: server_cpu < 1, window: 5s}",
            "not available during a run",
        ),
        ("{expression: sent > 5, abortOnFail: true}", "add a window"),
        ("{expression: failed < 1, window: 10ms}", "--interval"),
        (
            "{expression: failed < 1, abortOnFial: true}",
            "did you mean `abortOnFail`?",
        ),
        (
            "{expression: failed < 1, delayAbortEval: 5s}",
            "requires `abortOnFail: true`",
        ),
        ("kubernetes-api-slo", "the preset `kubernetes-api-slos`?"),
        (r#"response{load="a"} p99 < 1s"#, r#"in "NAME""#),
        ("{preset: slos}", "expected `kubernetes-api-slos`"),
    ] {
        let profile = profile("total: 1", GET, &["dropped == 0", item]);
        let output = run(&kperf, &profile, &[]).assert_exit_code(2);
        output.assert_stderr_contains(&["p.yaml:5:", "thresholds[1]", expected]);
    }
}

#[test]
fn thresholds_of_a_spec_apply_to_that_spec() {
    let kperf = kperf!();
    let workflow = "{name: w, steps: [{name: get, path: /api/v1/nodes/node-1}]}";
    let profile = format!(
        "version: 1\nspecs:\n\
         - {{name: a, total: 2, requests: [{workflow}], thresholds: [sent == 2, workflow count == 2]}}\n\
         - {{total: 3, requests: [{workflow}], thresholds: [sent == 2, workflow count == 3, kubernetes-api-slos]}}\n"
    );
    for (flags, case) in [
        (&[][..], "local"),
        (&["--runners=1", "--local"], "distributed"),
    ] {
        run(&kperf, &profile, flags).assert_exit_code(3);
        kperf
            .run(&["merge", "r.json", "--output=json=m.json"])
            .assert_exit_code(3);
        for report in [kperf.json("r.json"), kperf.json("m.json")] {
            let results = thresholds(&report);
            let expected = [
                (r#"sent == 2 in "a""#, true),
                (r#"workflow count == 2 in "a""#, true),
                (r#"sent == 2 in "load-2""#, false),
                (r#"workflow count == 3 in "load-2""#, true),
            ];
            assert_eq!(results[..4], expected, "{case}");
            assert_eq!(
                results[4].0,
                r#"api_call_latency{verb="GET",resource="nodes"} p99 <= 1s in "load-2""#
            );
            assert!(report["thresholds"][4]["measured"].is_number(), "{case}");
        }
    }
}

#[test]
fn thresholds_of_a_spec_that_never_ran_do_not_pass() {
    let kperf = kperf!();
    let spec =
        format!("rate: 5, duration: 1h, conns: 1, client: 5, contentType: json, requests: [{GET}]");
    let profile = format!(
        "version: 1\nspecs:\n- {{{spec}, thresholds: [sent < 2 abort]}}\n- {{{spec}, thresholds: [errors count == 0]}}\n"
    );
    run(&kperf, &profile, &[]).assert_exit_code(3);
    assert_eq!(
        thresholds(&kperf.json("r.json")),
        [
            (r#"sent < 2 abort in "load-1""#, false),
            (r#"errors count == 0 in "load-2""#, false)
        ]
    );
}

#[test]
fn timeouts_below_the_limit_fail_the_preset() {
    let list = "{request: {method: GET, path: /api/v1/namespaces/default/pods}}";
    let profile = profile("rate: 20, total: 2", list, &["kubernetes-api-slos"]);
    let flags = [
        "--sim-faults=latency=2s",
        "--deadline=200ms",
        "--server-metrics=off",
    ];
    let kperf = kperf!();
    let _ = run(&kperf, &profile, &flags);
    let result = &kperf.json("r.json")["thresholds"][0];
    assert_eq!(result["passed"], false);
    assert!(
        result["reason"].as_str().unwrap().contains("timed out"),
        "{result}"
    );
}

#[test]
fn warns_about_thresholds_that_cannot_fail_or_abort() {
    let thresholds = [
        "errors ratio < 5",
        "response p99 < 1s over 5m abort",
        "failed == 0 abort after 1h",
        "errors count == 0 over 5m abort",
        "errors ratio < 0.5 over 5s abort",
    ];
    let profile = profile("rate: 5, duration: 40s", GET, &thresholds);
    let output = run(&kperf!(), &profile, &["--dry-run"]).assert_exit_code(0);
    output.assert_stderr_contains(&["`5%`?", "shorten the window", "shorten the delay"]);
    assert_eq!(output.stderr.matches("the threshold `").count(), 3);
}
