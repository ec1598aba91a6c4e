//! The type and the spelling of a variable's value in each place that uses it.

use std::fs;

use kperf_tests::{Kperf, ProcessOutput, kperf, plugin_build, repo_root};

fn run(kperf: &Kperf, command: &str) -> ProcessOutput {
    kperf.run(&command.split_whitespace().collect::<Vec<_>>())
}

/// Returns the resolved profile, or the error.
fn show(keys: &str, flags: &str) -> ProcessOutput {
    let kperf = kperf!();
    kperf.write("test.yaml", &format!("version: 1\n{keys}"));
    run(&kperf, &format!("validate --show test.yaml {flags}"))
}

#[test]
fn boolean_keys_take_variables_and_overrides() {
    let keys = "
variables: {flag: true}
cleanup: $flag
specs:
  - disableHTTP2: $flag
    requests: [{shares: 1, quorumList: {version: v1, resource: nodes, limit: 1, allPages: $flag}}]
";
    for (flags, value) in [("", true), ("--set flag=false", false)] {
        let output = show(keys, flags).assert_exit_code(0);
        for key in ["allPages", "disableHTTP2"] {
            let line = format!("{key}: {value}\n");
            assert!(output.stdout.contains(&line), "{line}: {output:?}");
        }
    }
    let output = show(keys, "--set specs.0.requests.0.quorumList.allPages=false");
    assert!(output.stdout.contains("allPages: false\n"), "{output:?}");
}

#[test]
fn shown_profile_and_stored_results_have_plain_scalars() {
    let kperf = kperf!();
    // With this line separator, the profile is written in flow style.
    for description in ["a", "\\u2028"] {
        let profile = format!(
            r#"
version: 1
description: "{description}"
variables: {{tag: 1.30}}
setup: [manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: a-$tag}}}}]
specs: [{{total: 1, requests: [request: {{path: /version?a=$own, variables: {{own: 1.50}}}}]}}]
"#
        );
        kperf.write("test.yaml", &profile);
        let shown = run(&kperf, "validate --show test.yaml")
            .assert_exit_code(0)
            .stdout;
        assert!(
            shown.contains(": 1.30\n") && shown.contains(": 1.50\n"),
            "{shown}"
        );
        kperf.write("shown.yaml", &shown);
        assert_eq!(run(&kperf, "validate --show shown.yaml").stdout, shown);
    }
    let _ = run(
        &kperf,
        "run test.yaml --sim --repeat 1 --output json=r.json",
    )
    .assert_exit_code(0);
    let report = kperf.json("r.json").to_string();
    assert!(report.contains("own: 1.5"), "{report}");
}

#[test]
fn third_party_benchmark_receives_parsed_values() {
    let kperf = kperf!();
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: $tag}}",
    );
    kperf.write(
        "steady.yaml",
        "
variables: {tag: 1.30}
steadyLoad: {total: 1, requests: [request: {verb: create, file: map.yaml}]}
",
    );
    let plugin = plugin_build::build(&repo_root().join("tests/fixture-plugins"), "steady_load");
    let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
    let (plugin, target) = (plugin.display(), sim.kubeconfig());
    let command =
        format!("run --plugin={plugin} --config=steady.yaml --files=. --kubeconfig={target}");
    let _ = run(&kperf, &command).assert_exit_code(0);
    let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
    assert!(log.contains(r#""data":{"a":"1.3"}"#), "{log}");
}

#[test]
fn spellings_of_yaml_do_not_reach_other_parsers() {
    let kperf = kperf!();
    let variables = "variables: {flag: True, n: 0x10}";
    let request = r#"
        method: POST
        path: /api/v1/namespaces/default/configmaps?limit=$n
        query: {timeoutSeconds: $n, gracePeriodSeconds: 0x11, tag: $n}
        body: '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "a"}, "immutable": $flag, "data": {"a": "$flag"}}'"#;
    let profile = format!(
        "
version: 1
{variables}
thresholds: ['response p50 < ${{n}}s']
specs:
- total: 1
  requests:
    - request:{request}
- total: 1
  requests:
    - request:{request}
        {variables}
"
    );
    kperf.write("test.yaml", &profile);
    let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
    let command = format!("run test.yaml --kubeconfig {}", sim.kubeconfig());
    let _ = run(&kperf, &command).assert_exit_code(0);
    let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
    for text in [
        "limit=16&gracePeriodSeconds=17&tag=0x10&timeoutSeconds=16",
        r#""immutable":true"#,
        r#""a":"True""#,
    ] {
        let count = log.lines().filter(|line| line.contains(text)).count();
        assert!(count >= 2, "{text}: {log}");
    }
}

#[test]
fn name_of_a_field_alone_does_not_determine_its_type() {
    let body = |api_version: &str, kind: &str, fields: &str| {
        let manifest = format!("apiVersion: {api_version}, kind: {kind}, metadata: {{name: a}}");
        format!("request: {{method: POST, path: /a, body: {{{manifest}, {fields}}}}}")
    };
    let custom = |fields| body("example.com/v1", "Widget", fields);
    let revision = |fields| body("apps/v1", "ControllerRevision", fields);
    let (number, string) = (": 1.3\n", ": \"1.30\"\n");
    for (entry, expected) in [
        (revision("data: {replicas: $v}"), number),
        (revision("data: {labels: {a: $v}}"), number),
        (body("v1", "ConfigMap", "data: {replicas: $v}"), string),
        (body("v1", "Pod", "spec: {hostname: $v}"), string),
        (custom("spec: {env: {value: $v}}"), number),
        (custom("spec: {env: [{value: $v}]}"), string),
        (custom("spec: {metadata: {labels: {a: $v}}}"), number),
        (
            custom("spec: {template: {metadata: {labels: {a: $v}}}}"),
            string,
        ),
        (
            "request: {method: PUT, path: /a, body: {metadata: {labels: {a: $v}}}}".to_owned(),
            string,
        ),
    ] {
        let keys = format!("variables: {{v: 1}}\nspecs: [{{requests: [{entry}]}}]");
        let output = show(&keys, "--set v=1.30").assert_exit_code(0);
        assert!(output.stdout.contains(expected), "{entry}: {output:?}");
    }
}

#[test]
fn variable_named_like_a_built_in_is_not_a_cycle() {
    let keys = "
variables: {random: '$random(100) $n', n: 1}
description: is $random
specs: [{requests: [request: {path: /version}]}]
";
    let output = show(keys, "").assert_exit_code(0);
    assert!(output.stdout.contains("is $random(100) 1"), "{output:?}");
    show(keys, "--set n=$n")
        .assert_exit_code(2)
        .assert_stderr_contains(&["depends on a cycle"]);
}

#[test]
fn patches_and_built_in_generators_have_typed_fields() {
    let patch = |api_version: &str| {
        let manifest =
            format!("{{apiVersion: {api_version}, kind: ConfigMap, metadata: {{name: a}}}}");
        format!("request: {{verb: patch, manifest: {manifest}, body: {{data: {{a: $v}}}}}}")
    };
    let json_patch = |pointer: &str| {
        let body = format!("[{{op: add, path: {pointer}, value: $v}}]");
        patch("v1").replace("{data: {a: $v}}", &format!("{body}, patchType: json"))
    };
    for (entry, expected) in [
        (patch("v1"), "a: \"1.30\"\n"),
        (patch("example.com/v1"), "a: 1.3\n"),
        (json_patch("/metadata/labels/a"), "value: \"1.30\"\n"),
        (json_patch("/spec/ratio"), "value: 1.3\n"),
        (
            "{shares: 1, plugin: stale_get, config: {version: v1, resource: nodes, name: $v}}"
                .to_owned(),
            "name: \"1.30\"\n",
        ),
        (
            "{shares: 1, plugin: request, config: {path: /version, query: {a: $v}}}".to_owned(),
            "a: \"1.30\"\n",
        ),
    ] {
        let keys = format!("variables: {{v: 1.30}}\nspecs: [{{requests: [{entry}]}}]");
        let output = show(&keys, "").assert_exit_code(0);
        assert!(output.stdout.contains(expected), "{entry}: {output:?}");
    }
}

#[test]
fn request_generator_keeps_the_text_of_flags_and_of_its_file() {
    let kperf = kperf!();
    kperf.write(
        "config.yaml",
        "{path: /api/v1/nodes, query: {a: 1.10, c: $v, limit: 0x10}}",
    );
    let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
    let flags = "--config=config.yaml --set=query.b=1.20 --set=variables.v=1.30 --total=1";
    let command = format!(
        "run --plugin=request {flags} --kubeconfig={}",
        sim.kubeconfig()
    );
    let _ = run(&kperf, &command).assert_exit_code(0);
    let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
    for parameter in ["a=1.10", "b=1.20", "c=1.30", "limit=16"] {
        assert!(log.contains(parameter), "{parameter}: {log}");
    }
}

#[test]
fn workflow_variables_checks_and_edits_keep_the_text() {
    let kperf = kperf!();
    kperf.write(
        "test.yaml",
        r#"
version: 1
variables: {v: 1.30, n: 2, hex: 0x2}
thresholds: ['workflow_error_ratio < 1%']
specs:
- total: 1
  requests:
    - name: edit
      variables: {alias: $v, own: 1.50}
      steps:
        - name: create
          verb: create
          manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {v: $v, short: "1.3", image: "app:$alias"}}
          capture: {map: "", long: /data/v, short: /data/short}
          check: {long: {equals: $v, contains: $alias}, short: {notEquals: $v}}
        - name: get
          verb: get
          manifest: $map
          check: {long: {equals: 1.30, contains: 1.30}, short: {notEquals: 1.30}}
        - name: update
          verb: update
          manifest: $map
          set: {/data/x: $v, /data/1: $n, /data/own: $own, /metadata/labels/l: $v, /metadata/annotations: {note: $v}}
        - name: create-service
          verb: create
          manifest: {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [port: 2]}}
          capture: {service: "", port: /spec/ports/0/port}
          check: {port: {equals: $hex}}
        - {name: update-service, verb: update, manifest: $service, set: {/spec/ports/0/nodePort: $n}}
"#,
    );
    let shown = run(&kperf, "validate --show test.yaml").assert_exit_code(0);
    assert!(!shown.stdout.contains("asWritten"), "{shown:?}");
    kperf.write("shown.yaml", &shown.stdout);
    let set = "--set specs.0.requests.0.steps.1.check.short.notEquals=1.300";
    let shown = run(&kperf, &format!("validate --show test.yaml {set}")).assert_exit_code(0);
    assert!(shown.stdout.contains("notEquals: 1.300"), "{shown:?}");
    for file in ["test.yaml", "shown.yaml"] {
        let audit_log = format!("{file}.log");
        let sim = kperf.start_sim(&["--audit-log", &audit_log]);
        let command = format!("run {file} --kubeconfig {}", sim.kubeconfig());
        let _ = run(&kperf, &command).assert_exit_code(0);
        let log = fs::read_to_string(kperf.path(&audit_log)).unwrap();
        for text in [
            r#""image":"app:1.30""#,
            r#""x":"1.30""#,
            r#""1":"2""#,
            r#""own":"1.50""#,
            r#""l":"1.30""#,
            r#""note":"1.30""#,
            r#""nodePort":2"#,
        ] {
            assert!(log.contains(text), "{file}: {text}: {log}");
        }
    }
}

#[test]
fn ready_equals_matches_a_field_of_any_type() {
    let kperf = kperf!();
    kperf.write(
        "test.yaml",
        "
operator: test
variables: {v: 1.30, n: 80}
count: 1
timeout: 20s
setup:
  - manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {v: $v}}
    ready: {field: /data/v, equals: $v}
    timeout: 20s
  - manifest: {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [port: $n]}}
    ready: {field: /spec/ports/0/port, equals: $n}
    timeout: 20s
  - manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: b}, data: {v: 'True'}}
    ready: {field: /data/v, equals: True}
    timeout: 20s
manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index, labels: {v: $v}}}
ready: {field: /metadata/labels/v, equals: $v}
update: {data: {v: '1.10'}}
updated: [{anyOf: [{field: /data/v, equals: 1.10}]}, {anyOf: [{field: /metadata/labels/v, equals: $v}]}]
",
    );
    for (flags, exit_code) in [
        ("", 0),
        ("--set v=1.29", 0),
        ("--set ready.equals=1.3 --set timeout=1s", 3),
    ] {
        let _ = run(&kperf, &format!("run test.yaml --sim {flags}")).assert_exit_code(exit_code);
    }
}
