//! Input that has no effect is rejected before the run. With `--lenient`, it is a warning and a finding.

use kperf_tests::{Kperf, kperf, metrics_endpoint::MetricsEndpoint};
use serde_json::{Value, json};

pub(super) const GET: &str = "{request: {path: /api/v1/nodes/node-1}}";

pub(super) fn profile(spec_keys: &str) -> String {
    format!("{{version: 1, specs: [{{{spec_keys}, requests: [{GET}]}}]}}")
}

/// Returns the input warnings in the report of a command, and checks that the command has printed them.
#[track_caller]
pub(super) fn warnings(kperf: &Kperf, command: &str, exit_code: i32) -> Vec<String> {
    let command = format!("{command} --sim=pods=0 --server-metrics=off --output json=report.json");
    // A dry run does not replace a report.
    std::fs::remove_file(kperf.path("report.json")).ok();
    let arguments: Vec<&str> = command.split_whitespace().collect();
    let output = kperf.run(&arguments).assert_exit_code(exit_code);
    let report = kperf.json("report.json");
    let findings = report["findings"].as_array().unwrap().iter();
    let messages: Vec<String> = findings
        .filter(|finding| finding["code"] == "input/warning")
        .map(|finding| finding["message"].as_str().unwrap())
        .map(|message| message.trim_start_matches("in 2 of 2 runs: ").to_owned())
        .collect();
    for message in &messages {
        let printed = output
            .stderr
            .matches(&format!("warning: {message}"))
            .count();
        assert_eq!(printed, 1, "{message}\n{}", output.stderr);
    }
    messages
}

/// Returns the messages with which a command is rejected, and checks that `--lenient` turns them into warnings.
#[track_caller]
pub(super) fn rejections(kperf: &Kperf, command: &str) -> Vec<String> {
    let messages = warnings(kperf, &format!("{command} --lenient"), 0);
    if !messages.is_empty() {
        let arguments = Vec::from_iter(
            command
                .split_whitespace()
                .chain(["--sim=pods=0", "--output=json=rejected.json"]),
        );
        let text = kperf.run(&arguments).assert_exit_code(2).text();
        for message in &messages {
            assert!(text.contains(message), "{message}\n{text}");
        }
    }
    messages
}

/// Asserts that a command is rejected with a message that becomes a warning with `--lenient`, or else that it succeeds.
#[track_caller]
pub(crate) fn assert_rejected(kperf: &Kperf, arguments: &[&str], expected: Option<&str>) {
    let Some(expected) = expected else {
        let _ = kperf.run(arguments).assert_exit_code(0);
        return;
    };
    for (flags, exit_code) in [(&[][..], 2), (&["--lenient"], 0)] {
        let output = kperf.run(&[arguments, flags].concat());
        let text = output.assert_exit_code(exit_code).text();
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(text.contains(expected), "{arguments:?} {flags:?}: {text}");
    }
}

#[track_caller]
pub(super) fn assert_warnings(actual: &[String], expected: &[&str]) {
    let mut pairs = actual.iter().zip(expected);
    assert!(
        actual.len() == expected.len() && pairs.all(|(message, part)| message.contains(part)),
        "expected {expected:#?}, got {actual:#?}"
    );
}

/// Returns the keys about which `validate` warns.
pub(super) fn warned_keys(kperf: &Kperf, file: &str) -> Value {
    let output = kperf.run(&["validate", file, "-o", "json"]);
    let results: Value = serde_json::from_str(&output.assert_exit_code(0).stdout).unwrap();
    let warnings = results[0]["warnings"].as_array().unwrap().iter();
    warnings.map(|warning| warning["key"].clone()).collect()
}

/// Returns the keys that `validate` rejects.
pub(super) fn rejected_keys(kperf: &Kperf, file: &str) -> Value {
    let output = kperf.run(&["validate", file, "-o", "json"]);
    let results: Value = serde_json::from_str(&output.stdout).unwrap();
    let errors = results[0]["errors"].as_array().unwrap();
    let _ = output.assert_exit_code(if errors.is_empty() { 0 } else { 2 });
    errors.iter().map(|error| error["key"].clone()).collect()
}

#[test]
fn rejected_input_sends_nothing() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=0", "--audit-log=audit.log"]);
    kperf.write("load.yaml", &profile("total: 2"));
    for (flags, exit_code, is_sent) in [("--seed=1", 2, false), ("--lenient", 0, true)] {
        let _ = kperf
            .run(&[
                "run",
                "load.yaml",
                "--tick=1ms",
                flags,
                "--kubeconfig",
                sim.kubeconfig(),
            ])
            .assert_exit_code(exit_code);
        kperf_tests::eventually("the audit log shows the requests", || {
            let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap();
            (log.contains("nodes/node-1") == is_sent)
                .then_some(())
                .ok_or(log)
        });
    }
}

#[test]
fn length_flag_replaces_the_length_of_the_file() {
    let kperf = kperf!();
    for (keys, flag, sent) in [
        ("total: 2", "--duration=100ms", 10),
        ("duration: 60", "--total=3", 3),
    ] {
        kperf.write("load.yaml", &profile(&format!("rate: 100, {keys}")));
        assert_warnings(&warnings(&kperf, &format!("run load.yaml {flag}"), 0), &[]);
        assert_eq!(kperf.json("report.json")["overall"]["sent"], sent);
    }
    kperf.write("load.yaml", &profile("rate: 100, total: 2, duration: 60"));
    assert_eq!(
        rejected_keys(&kperf, "load.yaml"),
        json!(["specs[0].duration"])
    );

    // In kperf, the total always wins.
    kperf.write("load.yaml", &profile("rate: 100, total: 2"));
    kperf
        .run(&[
            "runner",
            "run",
            "--config=load.yaml",
            "--duration=60",
            "--sim=pods=0",
            "--flat",
            "--result=result.json",
        ])
        .assert_exit_code(0)
        .assert_stderr_contains(&["the duration has no effect"]);
    assert_eq!(kperf.json("result.json")["total"], 2);
}

#[test]
fn later_spec_is_rejected_only_for_different_connection_keys() {
    let kperf = kperf!();
    let spec = |keys: &str| format!("{{total: 2, client: 3, {keys}, requests: [{GET}]}}");
    let specs = [
        "conns: 2, contentType: json",
        "conns: 2, contentType: json, disableHTTP2: false",
        "conns: 3, contentType: protobuf, disableHTTP2: true",
    ]
    .map(spec)
    .join(", ");
    let unused = ["conns", "contentType", "disableHTTP2"].map(|key| format!("specs[2].{key}"));
    for (key, expected) in [("specs", json!(unused)), ("loads", json!([]))] {
        kperf.write("load.yaml", &format!("{{version: 1, {key}: [{specs}]}}"));
        assert_eq!(rejected_keys(&kperf, "load.yaml"), expected);
    }
}

#[test]
fn observe_file_applies_thresholds_and_rejects_other_keys() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::planted(0.5, 100 << 20);
    kperf.write("load.yaml", &profile("total: 2"));
    let write = |limit: &str, other_key: &str| {
        let url = endpoint.url();
        kperf.write(
            "components.yaml",
            &format!(
                "observe: [{{name: app, url: '{url}'}}]\nthresholds: ['component_memory max < {limit}']\n{other_key}"
            ),
        );
    };
    let command = "run load.yaml --observe components.yaml";
    write("50MiB", "");
    assert_warnings(&warnings(&kperf, command, 3), &[]);
    write("200MiB", "setup: []");
    assert_warnings(&rejections(&kperf, command), &["setup: has no effect"]);
}

#[test]
fn flag_that_hides_a_setting_is_rejected() {
    let kperf = kperf!();
    let variables = "version: 1, variables: {speed: 100, spare: 1}";
    let load = profile("total: 2, rate: $speed").replace("version: 1", variables);
    kperf.write("load.yaml", &load);
    kperf.write(
        "group.yaml",
        &format!("{{count: 1, loadProfile: {}}}", profile("total: 2")),
    );
    let hidden = "--rate overrides `specs.0.rate`, so";
    for (command, expected) in [
        (
            "run load.yaml --set specs.0.rate=50 --rate 200",
            &[hidden][..],
        ),
        ("run load.yaml --set speed=50 --rate 200", &[hidden]),
        ("run load.yaml --set speed=200 --rate 200 --total 3", &[]),
        (
            "run load.yaml --set spare=2",
            &["--set spare has no effect"],
        ),
        (
            "search load.yaml --set speed=50 --dry-run",
            &["the search overrides `specs.0.rate`"],
        ),
    ] {
        assert_warnings(&rejections(&kperf, command), expected);
    }
    let command = "rg run --runnergroup group.yaml --set count=2 --local 1";
    assert_warnings(
        &warnings(&kperf, command, 0),
        &["--runners overrides `count`"],
    );
}

#[test]
fn flag_without_its_feature_is_rejected_except_by_kperf_commands() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 2"));
    kperf.write(
        "group.yaml",
        &format!("{{count: 1, loadProfile: {}}}", profile("total: 2")),
    );
    for (command, expected) in [
        ("run load.yaml --rate 100 --tick 1ms --deadline 5s", &[][..]),
        (
            "run load.yaml --tick 1ms --rg-affinity a=b",
            &["--rg-affinity has no effect", "--tick has no effect"],
        ),
        (
            "run --plugin pod_startup_latency --deadline 5s --dry-run",
            &["--deadline has no effect"],
        ),
    ] {
        assert_warnings(&rejections(&kperf, command), expected);
    }
    for (command, expected) in [
        (
            "rg run --runnergroup group.yaml --local --affinity a=b",
            &["--affinity has no effect"][..],
        ),
        (
            "bench list_configmaps --eks --cpu 2 --total 1 --set total=2 --dry-run --result result.json",
            &[
                "--total overrides `total`",
                "--cpu has no effect",
                "--eks has no effect",
            ],
        ),
        (
            "bench node10_job1_pod100 --eks --dry-run --result result.json",
            &[],
        ),
    ] {
        assert_warnings(&warnings(&kperf, command, 0), expected);
    }
}

#[test]
fn experiment_rejects_hidden_and_replaced_values() {
    let kperf = kperf!();
    let experiment =
        "version: 1, experiment: {vary: {level: {a: {specs.0.total: 1}, b: {specs.0.total: 2}}}}";
    kperf.write(
        "named.yaml",
        &profile("total: 1").replace("version: 1", experiment),
    );
    kperf.write("load.yaml", &profile("total: 1"));
    for (command, expected, count) in [
        (
            "run named.yaml --total 3",
            "--total overrides `specs.0.total`",
            1,
        ),
        ("run named.yaml --rate 100", "overrides", 0),
        (
            "run load.yaml --vary total=1,2 --total 3",
            "--total has no effect",
            1,
        ),
    ] {
        let mut messages = warnings(&kperf, &format!("{command} --lenient"), 0);
        messages.retain(|message| message.contains(expected));
        assert_eq!(messages.len(), count, "{command}: {messages:?}");
        let arguments = Vec::from_iter(command.split(' ').chain(["--sim=pods=0", "--dry-run"]));
        assert_rejected(&kperf, &arguments, (count > 0).then_some(expected));
    }
}

#[test]
fn unused_payload_of_a_disruption_is_rejected() {
    let kperf = kperf!();
    for (value, expected) in [("text", json!(["disruptions[0]"])), ("$payload", json!([]))] {
        let manifest = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}, data: {{a: {value}}}}}"
        );
        kperf.write(
            "incident.yaml",
            &format!(
                "incident: test\nloads: [{{name: a, rate: 5, requests: [{GET}]}}]\ndisruptions: [{{name: b, payload: 5, manifest: {manifest}}}]\n"
            ),
        );
        assert_eq!(rejected_keys(&kperf, "incident.yaml"), expected);
    }
}

#[test]
fn second_document_of_a_clusterloader2_file_is_reported_once() {
    let kperf = kperf!();
    let step = "{measurements: [{method: Sleep, identifier: a, params: {duration: 0s}}]}";
    kperf.write(
        "test.yaml",
        &format!("name: t\nsteps: [{step}]\n---\nname: u\n"),
    );
    kperf.write("config.yaml", "testConfig: test.yaml");
    for input in ["test.yaml", "--plugin clusterloader2 --config config.yaml"] {
        let messages = rejections(&kperf, &format!("run {input} --dry-run"));
        assert_warnings(&messages, &["test.yaml:3:1: a second YAML document"]);
        let findings = kperf.json("report.json")["findings"].to_string();
        assert!(!findings.contains("multiple documents"), "{findings}");
    }
}

#[test]
fn environment_variables_of_a_command_need_a_shell() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 1"));
    let run = |command: &str| {
        let arguments = [
            "run",
            "load.yaml",
            "--sim=pods=0",
            "--vary=tag=a",
            "--before",
            command,
        ];
        kperf.run(&arguments).assert_exit_code(0).stderr
    };
    let stderr = run("sh -c 'echo $KPERF_VAR_tag ${KPERF_REPETITION} $$KPERF_VAR_tag > seen'");
    assert!(!stderr.contains("without a shell"), "{stderr}");
    assert_eq!(
        std::fs::read_to_string(kperf.path("seen")).unwrap(),
        "a 1 a\n"
    );
    assert!(run("echo $KPERF_VAR_tag").contains("without a shell"));
}

#[test]
fn errors_about_overrides_name_the_fix() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 1"));
    for (flag, expected) in [
        ("--set=rate=5", "use --rate"),
        ("--vary=qps=1,2", "the flag `rate`"),
        ("--vary=vus=1,2", "the flag `client`"),
        ("--vary=specs.0.total=500,1,000", "write 1000"),
    ] {
        kperf
            .run(&["run", "load.yaml", "--sim=pods=0", "--dry-run", flag])
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
    kperf.write("operator.yaml", "operator: a\n---\ncount: 1\n");
    let stderr = kperf
        .run(&["validate", "operator.yaml"])
        .assert_exit_code(2)
        .stderr;
    assert!(!stderr.contains("is ignored"), "{stderr}");
}

#[test]
fn threshold_on_an_unmeasured_operator_result_is_reported() {
    let kperf = kperf!();
    let operator = "operator: a
manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: a-$index}}
ready: {field: /metadata/uid}
thresholds: [update_to_reconciled p99 < 1s, controller_peak_memory < 1GiB]
";
    kperf.write("operator.yaml", operator);
    let expected = ["key `update`", "key `metrics`"];
    for command in ["validate operator.yaml", "run operator.yaml --sim"] {
        let arguments = Vec::from_iter(command.split(' '));
        let output = kperf.run(&arguments).assert_exit_code(2);
        output.assert_stderr_contains(&expected);
    }
    let lenient = warnings(&kperf, "run operator.yaml --dry-run --lenient", 0);
    assert_warnings(&lenient, &expected);

    let measured = "update: {data: {a: b}}\nmetrics: {url: 'http://127.0.0.1:1/metrics'}";
    kperf.write("operator.yaml", &format!("{operator}{measured}"));
    assert_warnings(&warnings(&kperf, "run operator.yaml --dry-run", 0), &[]);

    let output = kperf.run(&[
        "validate",
        "operator.yaml",
        "--set=timeout=soon",
        "-o",
        "json",
    ]);
    let results: Value = serde_json::from_str(&output.assert_exit_code(2).stdout).unwrap();
    let error = &results[0]["errors"][0];
    assert_eq!(error["key"], "timeout");
    let message = error["message"].as_str().unwrap();
    assert!(message.contains("expected a positive duration"), "{error}");
}

#[test]
fn validation_of_an_experiment_has_the_warnings_of_its_plugin() {
    let kperf = kperf!();
    let job = "name: a, namespace: a, jobIterations: 1, objects: [{objectTemplate: map.yaml, replicas: 1}]";
    let measurements = "global: {measurements: [name: unknown]}";
    kperf.write("test.yaml", &format!("{measurements}\njobs: [{{{job}}}]"));
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}",
    );
    kperf.write("experiment.yaml", "experiment: {repeat: 2}");
    let validate = |flags: &[&str]| {
        let output = kperf.run(&[&["validate", "test.yaml", "-o", "json"], flags].concat());
        let results: Value = serde_json::from_str(&output.assert_exit_code(0).stdout).unwrap();
        results[0]["warnings"].clone()
    };
    let expected = validate(&[]);
    assert_ne!(expected, json!([]));
    assert_eq!(validate(&["--experiment", "experiment.yaml"]), expected);
}

#[test]
fn local_runners_list_the_keys_of_pods() {
    let kperf = kperf!();
    for (keys, is_listed) in [("", false), ("serviceAccount: a, image: b,", true)] {
        let group = format!("{{count: 1, {keys} loadProfile: {}}}", profile("total: 1"));
        kperf.write("group.yaml", &group);
        let command = "rg run --local --runnergroup group.yaml --sim=pods=0 --dry-run";
        let output = kperf.run(&Vec::from_iter(command.split(' ')));
        let stderr = output.assert_exit_code(0).stderr;
        let note = "these keys do not apply: serviceAccount, image";
        assert_eq!(stderr.contains(note), is_listed, "{stderr}");
    }
}

#[test]
fn value_that_another_setting_cancels_is_rejected() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 1"));
    let header = r#"--set specs.0.requests.0.request.headers={"User-Agent":"a"}"#;
    for (command, expected) in [
        (
            "run load.yaml --shards 2 --conns 2 --client 2 --user-agent b",
            None,
        ),
        (
            &format!("run load.yaml {header} --user-agent b"),
            Some("--user-agent has no effect"),
        ),
        (
            "run load.yaml --set experiment.repeat=3 --repeat 2",
            Some("--repeat overrides `experiment.repeat`"),
        ),
        (
            "run load.yaml -o a.csv --output-set csv.table=seconds --output-set csv.table=metrics",
            Some("has several values"),
        ),
        (
            "run --plugin request --set expect=200 --expect 404 --total 1",
            Some("--expect has no effect"),
        ),
        ("search load.yaml --to 20 --dry-run", None),
        (
            "search load.yaml --from 50 --to 20 --dry-run",
            Some("--from has no effect"),
        ),
    ] {
        assert_warnings(&rejections(&kperf, command), expected.as_slice());
    }
    for (command, expected) in [
        ("run load.yaml --shards 2", "less than --shards"),
        ("run load.yaml --set specs.0.as=", "the user name is empty"),
    ] {
        assert_warnings(&warnings(&kperf, command, 0), &[expected]);
    }
}

#[test]
fn scenario_reports_a_duration_next_to_a_total() {
    let kperf = kperf!();
    for (flags, is_reported) in [("--total=4", true), ("--total=0", false)] {
        let output = kperf.run(&[
            "bench",
            "list_configmaps",
            "--sim",
            "--dry-run",
            "--duration=60",
            flags,
        ]);
        let text = output.assert_exit_code(0).text();
        assert_eq!(
            text.contains("`duration` has no effect"),
            is_reported,
            "{text}"
        );
    }
    let arguments = [
        "run",
        "--plugin=list_configmaps",
        "--sim",
        "--dry-run",
        "--duration=60",
        "--total=4",
    ];
    assert_rejected(&kperf, &arguments, Some("`duration` has no effect"));
}

#[test]
fn disruption_without_a_rate_limit_creates_an_object() {
    let kperf = kperf!();
    let manifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a-$index}}";
    for (rate, expected) in [(0, "1 × ConfigMap"), (2, "16 × ConfigMap")] {
        kperf.write(
            "incident.yaml",
            &format!(
                "incident: test\nperiods: {{during: 8}}\nloads: [{{name: a, rate: 5, requests: [{GET}]}}]\n\
                 disruptions: [{{name: b, rate: {rate}, manifest: {manifest}}}]"
            ),
        );
        let text = kperf
            .run(&["validate", "incident.yaml"])
            .assert_exit_code(0)
            .text();
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn rejects_replaced_labels_and_unused_http1_connections() {
    let kperf = kperf!();
    for (flags, expected) in [
        ("--label a=1 --label a=1 --label b=2", &[][..]),
        ("--label a=1 --label a=2", &["--label a has several values"]),
        ("--conns 4 --client 2", &[]),
        ("--conns 2 --client 2 --disable-http2", &[]),
        (
            "--conns 4 --client 2 --disable-http2",
            &["at most 2 instead of 4"],
        ),
    ] {
        let command = format!("run --plugin request --total 2 {flags}");
        assert_warnings(&rejections(&kperf, &command), expected);
    }
}

#[test]
fn reports_payload_without_length() {
    let kperf = kperf!();
    for (text, key, count) in [
        ("$payload", "", 2),
        ("$payload", "payload: 0,", 0),
        ("$$payload", "", 0),
    ] {
        let map = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}, data: {{a: {text}}}}}"
        );
        let request = format!("{{{key} path: /version, query: {{a: {text}}}}}");
        kperf.write(
            "load.yaml",
            &format!("{{version: 1, setup: [{{{key} manifest: {map}}}], specs: [{{total: 1, requests: [{{request: {request}}}]}}]}}"),
        );
        let expected = vec!["`$payload` is empty"; count];
        assert_warnings(&warnings(&kperf, "run load.yaml", 0), &expected);
    }
}

#[test]
fn rejects_input_of_a_later_file_before_the_first_run() {
    let kperf = kperf!();
    let first =
        format!("{{version: 1, variables: {{n: 1}}, specs: [{{total: $n, requests: [{GET}]}}]}}");
    kperf.write("first.yaml", &first);
    kperf.write("second.yaml", &profile("total: 1"));
    let output = kperf
        .run(&["run", "first.yaml", "second.yaml", "--set", "n=2", "--sim"])
        .assert_exit_code(2);
    assert!(output.stderr.contains("second.yaml"), "{}", output.stderr);
    assert!(!output.stdout.contains("RESULT"), "{}", output.stdout);
}

#[test]
fn preview_rejects_tolerance_that_matches_no_column() {
    let kperf = kperf!();
    for (tolerance, is_unused) in [("p50 5%", false), ("failed 1%", false), ("p99 5%", true)] {
        let arguments =
            "run --plugin request --total 1 --sim --repeat 2 --vary rate=10,20 --dry-run";
        let mut arguments = Vec::from_iter(arguments.split(' '));
        arguments.extend(["--column", "response p50", "--tolerance", tolerance]);
        assert_rejected(&kperf, &arguments, is_unused.then_some("has no effect"));
    }
}

#[test]
fn labels_for_an_existing_namespace_are_reported() {
    let kperf = kperf!();
    let setup = "version: 1, setup: [manifest: {apiVersion: v1, kind: Namespace, metadata: {name: $namespace, labels: {team: a}}}]";
    kperf.write(
        "load.yaml",
        &profile("total: 1").replace("version: 1", setup),
    );
    assert_warnings(&warnings(&kperf, "run load.yaml", 0), &[]);
    let messages = warnings(&kperf, "run load.yaml --namespace default", 0);
    assert_warnings(&messages, &["labels or annotations: team"]);
}
