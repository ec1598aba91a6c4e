//! The common key `variables`, and `--set`.

use std::fs;

use kperf_tests::{Kperf, ProcessOutput, kperf};
use serde_json::{Value, json};

const PROFILE: &str = r#"
version: 1
variables: {speed: 1, copies: 1, slo: 0, version: "1.29", price: $5}
setup:
  - {count: $copies, file: map.yaml}
specs:
  - rate: $speed
    total: $copies
    requests:
      - request: {verb: create, file: map.yaml}
thresholds: ['errors ratio < $slo%']
"#;
const MANIFEST: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: map-$unique}
data: {text: 'app:$version $price $$price ^a$'}
";
const SETS: &str = "--set speed=600/m --set copies=3 --set slo=73 --set version=1.30";

fn run(kperf: &Kperf, command: &str) -> ProcessOutput {
    kperf.run(&command.split(' ').collect::<Vec<_>>())
}

/// Returns the number of ConfigMaps that the run created from [`MANIFEST`], and the report.
#[track_caller]
fn run_with_overrides(command: &str, file: &str) -> (usize, Value) {
    let kperf = kperf!();
    kperf.write("test.yaml", file);
    kperf.write("map.yaml", MANIFEST);
    let sim = kperf.start_sim(&["--audit-log", "audit.log"]);
    let target = sim.kubeconfig();
    let output = run(
        &kperf,
        &format!("{command} test.yaml {SETS} --kubeconfig {target} --output json=r.json"),
    );
    assert!(kperf.path("r.json").exists(), "{output:?}");
    let report = kperf.json("r.json");
    for (name, value) in [("speed", "600/m"), ("copies", "3"), ("version", "1.30")] {
        assert_eq!(report["environment"][format!("variable/{name}")], value);
    }
    let created = fs::read_to_string(kperf.path("audit.log"))
        .unwrap()
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|event| event["requestObject"]["data"]["text"] == "app:1.30 $5 $price ^a$")
        .filter(|event| !event["requestURI"].to_string().contains("dryRun"))
        .count();
    (created, report)
}

#[test]
fn overrides_reach_every_part_of_a_profile() {
    let (created, report) = run_with_overrides("run", PROFILE);
    assert_eq!(created, 3 + 3);
    assert_eq!(report["thresholds"][0]["expression"], "errors ratio < 73%");
}

#[test]
fn overrides_reach_runners() {
    let (created, _) = run_with_overrides("run --runners 3 --local", PROFILE);
    assert_eq!(created, 3 + 3);
}

#[test]
fn overrides_reach_a_search() {
    // A threshold on the median keeps the steps short.
    let profile = PROFILE.replace("errors ratio < $slo%", "response p50 < ${slo}0ms");
    // The search replaces the only use of `speed`.
    let (created, _) = run_with_overrides("search --from 20 --to 40 --step 1s --lenient", &profile);
    assert!(created > 3 + 3, "{created}");
}

#[test]
fn overrides_reach_a_group_file() {
    let group = format!(
        "count: $copies\nloadProfile:{}",
        PROFILE.replace('\n', "\n  ")
    );
    let (created, _) = run_with_overrides("rg run --local 2 --runnergroup", &group);
    assert_eq!(created, 3 + 2 * 3);
}

#[test]
fn overrides_reach_an_operator_file_and_its_manifest_file() {
    let file = r#"
operator: test
variables: {speed: 1, copies: 1, slo: 0, version: "1.29", price: $5, source: map}
count: $copies
rate: $speed
file: $source.yaml
ready: {field: /data/text}
thresholds: ['create_to_ready p99 < ${slo}m']
"#;
    let (created, report) = run_with_overrides("run", file);
    assert_eq!(created, 3);
    assert!(report["thresholds"].to_string().contains("p99 < 73m"));
}

#[test]
fn overrides_reach_an_incident() {
    let file = r#"
incident: test
variables: {speed: 1, copies: 1, slo: 0, version: "1.29", price: $5, name: more-$index}
periods: {before: 8s, during: 8s, after: 8s}
setup: [{count: $copies, file: map.yaml}]
loads: [{name: reads, rate: $speed, requests: [{request: {path: /version}}]}]
thresholds: ['errors ratio < $slo%']
disruptions:
  - name: objects
    count: $copies
    rate: $speed
    manifest:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: $name, namespace: $namespace}
      data: {text: 'app:$version $price $$price ^a$'}
"#;
    let (created, report) = run_with_overrides("run", file);
    assert_eq!(created, 3 + 3);
    assert!(
        report["thresholds"]
            .to_string()
            .contains("errors ratio < 73%")
    );
}

#[test]
fn only_declared_names_are_substituted_in_a_configuration() {
    let kperf = kperf!();
    let specs = "specs: [{requests: [{shares: 1, plugin: stale_list, config: {version: v1, resource: pods, selector: '$a $$a $b $$b'}}]}]";
    for (variables, expected) in [("", "$a $$a $b $$b"), ("variables: {a: 1}", "1 $a $b $$b")] {
        kperf.write("test.yaml", &format!("version: 1\n{variables}\n{specs}"));
        let output =
            run(&kperf, "validate --show test.yaml --set specs.0.total=7").assert_exit_code(0);
        assert!(output.stdout.contains(expected), "{output:?}");
        assert!(output.stdout.contains("total: 7"), "{output:?}");
    }
}

#[test]
fn rejects_misspelt_and_invalid_variables() {
    let kperf = kperf!();
    kperf.write("map.yaml", MANIFEST);
    kperf.write("profile.yaml", PROFILE);
    kperf.write("reserved.yaml", &PROFILE.replace("price:", "index:"));
    let huge = json!({"version": 1, "variables": {"a": "x".repeat(10_000)}, "description": "$a".repeat(10_000), "specs": []});
    kperf.write("huge.yaml", &huge.to_string());
    kperf.write(
        "operator.yaml",
        "operator: test\nfile: map.yaml\nready: {field: /data}",
    );
    for (arguments, message) in [
        ("profile.yaml --set sped=5", "did you mean `speed`?"),
        (
            "profile.yaml --set speed=fast",
            "profile.yaml:7:5: specs[0].rate",
        ),
        ("profile.yaml --set specs.1.rate=5", "has no item `1`"),
        ("operator.yaml --set cuont=5", "did you mean `count`?"),
        ("reserved.yaml", "`$index` is a built-in variable"),
        ("huge.yaml", "adds more than 32 MiB"),
    ] {
        run(&kperf, &format!("validate {arguments}"))
            .assert_exit_code(2)
            .assert_stderr_contains(&[message]);
    }
    // The manifest uses these variables, although the file does not declare them.
    run(
        &kperf,
        "validate operator.yaml --set version=1 --set price=2",
    )
    .assert_exit_code(0);
}

#[test]
fn secrets_in_variables_do_not_reach_the_report() {
    let kperf = kperf!();
    kperf.write(
        "secret.yaml",
        "{apiVersion: v1, kind: Secret, metadata: {name: b}, stringData: {key: $in_file}}",
    );
    kperf.write("test.yaml", "
version: 1
variables: {inline: hunter1, in_file: hunter2, header: hunter3, dbPassword: hunter4, code: 4711, format: protobuf}
setup:
  - manifest: {apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {key: $inline, other: pin-$code}}
  - file: secret.yaml
  - manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {key: $dbPassword}}
specs:
  - {total: 1, contentType: $format, requests: [{request: {path: /version, headers: {x-tenant: $header}}}]}
");
    let output = run(&kperf, "run test.yaml --sim --output json=r.json").assert_exit_code(0);
    let report = kperf.json("r.json");
    assert!(!format!("{report}{}", output.text()).contains("hunter"));
    assert_eq!(report["environment"]["variable/format"], "protobuf");
    assert!(
        report["environment"]["variable/code"]
            .as_str()
            .unwrap()
            .starts_with("hash ")
    );
}

#[test]
fn size_limit_counts_every_kind_of_reference() {
    let kperf = kperf!();
    let references = "$a".repeat(1000);
    for (value, description) in [
        (
            json!("x".repeat(50_000)),
            json!(format!("$random({references})")),
        ),
        (json!("$payload".repeat(5000)), json!(references)),
        (json!(vec![0; 2000]), json!(vec!["$a"; 1000])),
    ] {
        let profile = json!({"version": 1, "variables": {"a": value}, "description": description, "specs": []});
        kperf.write("huge.yaml", &profile.to_string());
        run(&kperf, "validate huge.yaml")
            .assert_exit_code(2)
            .assert_stderr_contains(&["adds more than 32 MiB"]);
    }
}

#[test]
fn rejects_a_manifest_file_with_oversized_aliases() {
    let kperf = kperf!();
    kperf.write(
        "map.yaml",
        &format!(
            "a: &a {}\nb: [{}]",
            "x".repeat(100_000),
            "*a, ".repeat(3000)
        ),
    );
    kperf.write(
        "operator.yaml",
        "operator: test\nfile: map.yaml\nready: {field: /data}",
    );
    run(&kperf, "validate operator.yaml")
        .assert_exit_code(2)
        .assert_stderr_contains(&["when its aliases are expanded"]);
}

#[test]
fn placeholder_takes_a_count_and_a_title_takes_a_number() {
    let kperf = kperf!();
    let file = "
incident: $n
variables: {n: ''}
setup: [{count: $n, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}]
loads: [{name: reads, rate: 1, requests: [{request: {path: /version}}]}]
";
    kperf.write("incident.yaml", file);
    let _ = kperf
        .run(&["validate", "incident.yaml", "--set=n=7"])
        .assert_exit_code(0);
}

#[test]
fn configuration_of_the_search_plugin_can_embed_an_operator_file() {
    let kperf = kperf!();
    let config = "
operator:
  operator: pods
  variables: {name: settings}
  setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $name}}}]
  manifest: {apiVersion: v1, kind: Pod, metadata: {name: pod-$index}, spec: {containers: [{name: a, image: a}]}}
  ready: {condition: Ready}
";
    kperf.write("search.yaml", config);
    let output = kperf
        .run(&[
            "run",
            "--plugin=search",
            "--config=search.yaml",
            "--sim",
            "--dry-run",
        ])
        .assert_exit_code(0);
    assert!(
        output.text().contains("ConfigMap settings"),
        "{}",
        output.text()
    );
}

/// Returns the resolved profile, or the error.
fn show(keys: &str, flags: &str) -> ProcessOutput {
    let kperf = kperf!();
    kperf.write("test.yaml", &format!("version: 1\n{keys}"));
    run(
        &kperf,
        format!("validate --show test.yaml {flags}").trim_end(),
    )
}

#[test]
fn keys_of_a_profile_determine_the_type_of_a_value() {
    let keys = "
variables: {n: '5', tag: 1.10}
specs:
  - total: $n
    name: $tag
    requests:
      - {shares: 1, quorumList: {version: v1, resource: pods, selector: $tag, limit: $n}}
      - request: {path: /version, query: {a: $tag, b: 1.20, c: $n}, variables: {n: 1.40}}
";
    let output = show(keys, "--set n=7 --set description=1.50").assert_exit_code(0);
    for line in [
        "total: 7",
        "limit: 7",
        "name: \"1.10\"",
        "selector: \"1.10\"",
        "a: \"1.10\"",
        "b: \"1.20\"",
        "c: $n",
        "\"n\": 1.40\n",
        "description: \"1.50\"",
    ] {
        assert!(output.stdout.contains(line), "{line}: {output:?}");
    }
    // Only a manifest has octal numbers.
    show(keys, "--set n=010")
        .assert_exit_code(2)
        .assert_stderr_contains(&["specs[0].total"]);
}

#[test]
fn field_of_unknown_type_keeps_the_parsed_value() {
    let keys = "
variables: {ratio: 0.25, port: http}
specs:
  - requests:
      - request:
          verb: create
          manifest:
            apiVersion: example.com/v1
            kind: Widget
            metadata: {name: a, labels: {label: $ratio}}
            spec: {ratio: $ratio, port: $port}
";
    let output = show(keys, "--set ratio=0.50 --set port=8080").assert_exit_code(0);
    for line in ["label: \"0.50\"", "ratio: 0.5\n", "port: \"8080\""] {
        assert!(output.stdout.contains(line), "{line}: {output:?}");
    }
}

#[test]
fn variables_can_contain_other_variables() {
    let keys = "
variables: {a: 'app:$b $$b $other', b: $c, c: 1}
description: $a
specs: [{requests: [request: {path: /version}]}]
";
    let output = show(keys, "--set c=1.30").assert_exit_code(0);
    assert!(output.stdout.contains("app:1.30 $b $other"), "{output:?}");
    show(keys, "--set c=$a")
        .assert_exit_code(2)
        .assert_stderr_contains(&["`a` depends on a cycle"]);
}

#[test]
fn each_variant_has_its_own_nested_values() {
    let kperf = kperf!();
    kperf.write(
        "test.yaml",
        "
version: 1
variables: {tag: 1.29, next: 1.40, image: 'app:$tag'}
experiment:
  vary: {tag: [1.30, $next]}
  before: [touch, $image, $next]
specs: [{total: 1, requests: [request: {path: /version, query: {image: $image}}]}]
",
    );
    let _ = run(&kperf, "run test.yaml --sim --allow touch").assert_exit_code(0);
    for (file, exists) in [
        ("app:1.30", true),
        ("app:1.40", true),
        ("1.40", true),
        ("app:1.29", false),
    ] {
        assert_eq!(kperf.path(file).exists(), exists, "{file}");
    }
    let _ = run(
        &kperf,
        "run test.yaml --sim --allow touch --vary tag=[1.50]",
    )
    .assert_exit_code(0);
    assert!(kperf.path("app:1.50").exists());
}

#[test]
fn digits_in_the_secret_of_a_manifest_file_are_not_reported() {
    let kperf = kperf!();
    kperf.write(
        "secret.yaml",
        "{apiVersion: v1, kind: Secret, metadata: {name: a-$unique, labels: {size: $size}}, stringData: {key: $login}}",
    );
    let variables = "variables: {pin: 1, login: 'user:$pin', size: 4711}";
    for keys in [
        "version: 1\nsetup: [file: secret.yaml]\nspecs: [{total: 1, requests: [request: {path: /version}]}]",
        "version: 1\nspecs: [{total: 1, requests: [request: {verb: create, file: secret.yaml}]}]",
    ] {
        kperf.write("test.yaml", &format!("{variables}\n{keys}"));
        for flag in ["--set", "--runners=1 --local --set", "--vary"] {
            let command =
                format!("run test.yaml --sim --output json=r.json {flag} pin=48151623097");
            let output = run(&kperf, &command).assert_exit_code(0);
            let report = kperf.json("r.json");
            assert!(
                !format!("{report}{}", output.text()).contains("48151623097"),
                "{command}"
            );
            assert!(flag == "--vary" || report["environment"]["variable/size"] == "4711");
        }
    }
}

#[test]
fn substitution_in_a_credential_is_reported_without_the_value() {
    let kperf = kperf!();
    kperf.write(
        "load.yaml",
        "version: 1
variables: {n: 5, password: x, note: $n}
specs: [{total: 1, requests: [{request: {method: POST, path: /x, body: {a: $password, b: $note}}}]}]",
    );
    for (value, count) in [
        ("hidden$$n-$n", 1),
        ("hidden$$m-$m", 0),
        ("hidden${n}", 0),
        ("$n-hidden", 0),
    ] {
        let set = format!("--set=password={value}");
        let text = kperf
            .run(&["validate", "load.yaml", &set])
            .assert_exit_code(0)
            .text();
        assert_eq!(
            text.matches("substitution has changed").count(),
            count,
            "{text}"
        );
        assert!(!text.contains("hidden"), "{text}");
    }
}

#[test]
fn redefined_built_in_variable_is_no_cycle() {
    let kperf = kperf!();
    for (name, value, exit_code) in [("random", "$random(100)", 0), ("own", "a-$own", 2)] {
        let request = format!("{{method: POST, path: /x, body: {{a: ${name}}}}}");
        kperf.write(
            "load.yaml",
            &format!("{{version: 1, variables: {{{name}: '{value}'}}, specs: [{{total: 1, requests: [{{request: {request}}}]}}]}}"),
        );
        let _ = kperf
            .run(&["validate", "load.yaml"])
            .assert_exit_code(exit_code);
    }
}
