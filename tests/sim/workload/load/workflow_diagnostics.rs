//! The plan of a workflow, and the messages for common mistakes in workflows.

use kperf_tests::kperf;

const PROFILE: &str = r#"version: 1
specs:
  - stages: [{duration: 2s, rate: 10}]
    requests:
      - name: elect
        variables: {id: $index}
        steps:
          - name: read
            verb: get
            manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: m-$id, namespace: default}}
            capture: {object: "", holder: /data/holder}
            check: {holder: {exists: true}}
          - think: 50ms
          - {name: acquire, verb: update, manifest: $object}
thresholds:
  - workflow{name="elect"} p99 < 1s
"#;

#[test]
fn plan_counts_iterations_and_lists_steps_in_order() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let output = kperf.run(&["run", "p.yaml", "--sim", "--dry-run"]);
    output.assert_exit_code(0).assert_stderr_contains(&[
        "iterations 10\n",
        "stages up to 10 iterations/s",
        "100% workflow elect\n",
        "1. read: GET /api/v1/namespaces/default/configmaps/m-0\n",
        "2. acquire: PUT /api/v1/namespaces/default/configmaps/m-0\n",
    ]);
}

#[test]
fn validate_rejects_mistakes_with_a_hint() {
    let kperf = kperf!();
    for (correct, mistake, hint) in [
        ("name=\"elect", "name=\"elekt", "did you mean \"elect\"?"),
        ("50ms", "50", "expected a duration such as `50ms`"),
        ("{exists: true}", "true", "notEquals"),
        ("m-$id", "m-${id}", "quote the string"),
        (
            "$index",
            "$random(1,10)",
            "variables.id: inside `{…}`, a comma",
        ),
        ("$object", "$objekt", "captured: `holder`, `object`"),
        ("rate:", "target:", "did you mean `rate`?"),
        ("think:", "sleep:", "did you mean `think`?"),
    ] {
        kperf.write("p.yaml", &PROFILE.replace(correct, mistake));
        let output = kperf.run(&["validate", "p.yaml"]).assert_exit_code(2);
        output.assert_stderr_contains(&[hint]);
    }
}

#[test]
fn verb_replaces_the_default_path_of_the_plugin() {
    let manifest = r#"manifest={"apiVersion":"v1","kind":"Node"}"#;
    let run = ["run", "--plugin", "request", "--sim", "--dry-run"];
    let sets = ["--set", "verb=list", "--set", manifest];
    let kperf = kperf!();
    let output = kperf.run(&[&run[..], &sets].concat()).assert_exit_code(0);
    output.assert_stderr_contains(&["list nodes"]);
}

#[test]
fn validate_states_the_limit_of_steps() {
    let steps = "          - path: /version\n".repeat(12_499);
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        &PROFILE.replace("thresholds:", &(steps + "thresholds:")),
    );
    let output = kperf.run(&["validate", "p.yaml"]).assert_exit_code(2);
    output.assert_stderr_contains(&[
        "p.yaml:7:",
        "at most 12500 requests, but this one has 12501",
    ]);
}

/// 80 requests are scheduled in 2 s, and the last one is sent 2 s later.
#[test]
fn think_time_after_the_last_arrival_fails_no_rate() {
    let kperf = kperf!();
    let steps = "[{name: a, path: /version}, {think: 2s}, {name: b, path: /version}]";
    let spec = format!("{{rate: 20, total: 40, requests: [{{name: flow, steps: {steps}}}]}}");
    kperf.write("p.yaml", &format!("version: 1\nspecs: [{spec}]"));
    let thresholds = [
        "--threshold=achieved_rate > 22",
        "--threshold=request_throughput > 22",
    ];
    let run = ["run", "p.yaml", "--sim=pods=0", "--output=r.json"];
    let _ = kperf
        .run(&[&run[..], &thresholds].concat())
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(
        report["answer"]["outcome"], "no-answer",
        "{}",
        report["thresholds"]
    );

    let response_bytes = report["overall"]["received_bytes"].as_u64().unwrap() / 80;
    for (requests_per_second, outcome) in [(22, "no-answer"), (60, "missed")] {
        let limit = requests_per_second * response_bytes;
        let threshold = format!("--threshold=received_rate > {limit}");
        let merge = ["merge", "r.json", "--output=m.json", &threshold];
        let _ = kperf.run(&merge).assert_exit_code(3);
        assert_eq!(kperf.json("m.json")["answer"]["outcome"], outcome);
    }
}

#[test]
fn window_that_only_sees_the_ramp_up_is_inconclusive_live_and_stored() {
    let kperf = kperf!();
    let steps = "[{name: a, path: /version}, {think: 3s}, {name: b, path: /version}]";
    let spec = format!(
        "{{rate: 20, duration: 6s, client: 100, requests: [{{name: flow, steps: {steps}}}]}}"
    );
    kperf.write("p.yaml", &format!("version: 1\nspecs: [{spec}]"));
    let threshold = "--threshold=achieved_rate > 32 over 6s";
    let _ = kperf
        .run(&[
            "run",
            "p.yaml",
            "--sim=pods=0",
            threshold,
            "-o",
            "live.json",
        ])
        .assert_exit_code(3);
    let threshold = threshold.replace('>', ">=");
    let _ = kperf
        .run(&["merge", "live.json", &threshold, "-o", "stored.json"])
        .assert_exit_code(3);
    for file in ["live.json", "stored.json"] {
        let report = kperf.json(file);
        assert_eq!(
            report["answer"]["outcome"], "no-answer",
            "{}",
            report["thresholds"]
        );
    }
}
