//! An experiment rejects variants that are the same test, and warns about values that are probably mistakes.

use kperf_tests::{Kperf, kperf};

use crate::input::unused_input::assert_rejected;

const SIM: &str = "--sim=nodes=1,pods=0,configmaps=0";
const REQUESTS: &str = "requests: [{request: {path: /api/v1/nodes, query: {id: a-$tag}}}]";

fn write_profile(kperf: &Kperf, keys: &str) {
    let variables = "variables: {qps: 100, tag: a, size: 1, note: a}";
    let setup =
        "setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: m-$run-$size}}}]";
    let spec = format!("specs: [{{rate: $qps, total: 1, {REQUESTS}}}]");
    let text = format!("version: 1\ndescription: $note\n{variables}\n{setup}\n{spec}\n{keys}\n");
    kperf.write("load.yaml", &text);
}

/// Asserts that the command has a warning with the expected text, or has no warning.
fn assert_warning(kperf: &Kperf, arguments: &[&str], expected: Option<&str>) {
    let stderr = kperf.run(arguments).assert_exit_code(0).stderr;
    let text = Vec::from_iter(stderr.split_whitespace()).join(" ");
    match expected {
        Some(expected) => assert!(text.contains(expected), "{arguments:?}: {stderr}"),
        None => assert!(!text.contains("warning"), "{arguments:?}: {stderr}"),
    }
}

fn with_experiment<'a>(kperf: &Kperf, file: &'a str, experiment: &str) -> [&'a str; 3] {
    kperf.write("experiment.yaml", &format!("experiment:\n  {experiment}\n"));
    ["validate", file, "--experiment=experiment.yaml"]
}

#[track_caller]
fn validate(kperf: &Kperf, file: &str, experiment: &str, rejection: Option<&str>) {
    assert_rejected(kperf, &with_experiment(kperf, file, experiment), rejection);
}

#[test]
fn compares_the_plans_and_commands_of_a_profile() {
    let kperf = kperf!();
    write_profile(&kperf, "");
    kperf.write("script", "echo $KPERF_VAR_note");
    for (experiment, expected) in [
        ("vary: {qps: [1, 2], tag: [a, b], size: [1, 2]}", None),
        (
            "vary: {contentType: [json, protobuf], conns: [1, 2], user-agent: [a, b]}",
            None,
        ),
        (
            "vary: {size: [1, 2], note: [a, b]}",
            Some("`note` changes nothing"),
        ),
        (
            "vary: {qps: [1, 2, 60/m]}",
            Some("qps=1 and qps=60/m give the same test"),
        ),
        (
            "vary: {kind: {a: {tag: x}, b: {tag: x}}}",
            Some("`kind` changes nothing"),
        ),
        ("{vary: {replicas: [1, 2]}, after: [echo, $replicas]}", None),
        ("{vary: {note: [a, b]}, before: [sh, script]}", None),
        (
            "{vary: {note: [a, b]}, before: [echo]}",
            Some("`note` changes nothing"),
        ),
    ] {
        validate(&kperf, "load.yaml", experiment, expected);
    }
}

#[test]
fn compares_the_steps_of_searches_and_operator_files() {
    let kperf = kperf!();
    write_profile(&kperf, "");
    for (vary, expected) in [
        ("--vary=qps=1,2", Some("`qps` changes nothing")),
        ("--vary=tag=a,b", None),
    ] {
        let search = [
            "search",
            "load.yaml",
            SIM,
            "--dry-run",
            "--threshold=errors ratio < 1%",
            vary,
        ];
        assert_rejected(&kperf, &search, expected);
    }
    kperf.write(
        "operator.yaml",
        "operator: maps\nvariables: {tag: a, spare: 1}\nready: {field: /data}
manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: m-$index}, data: {tag: $tag}}",
    );
    validate(
        &kperf,
        "operator.yaml",
        "vary: {tag: [a, b], count: [1, 2]}",
        None,
    );
    validate(
        &kperf,
        "operator.yaml",
        "vary: {spare: [1, 2]}",
        Some("uses `spare`"),
    );
}

#[test]
fn compares_the_rendered_templates_of_other_tools() {
    let kperf = kperf!();
    kperf.write(
        "map.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {{.Name}}\ndata: {a: x{{.CL2_TAG}}}",
    );
    kperf.write(
        "cl2.yaml",
        "{{$UNUSED := DefaultParam .CL2_UNUSED 1}}
name: maps
namespace: {number: 1}
tuningSets: [{name: steady, qpsLoad: {qps: 50}}]
steps:
  - phases:
      - namespaceRange: {min: 1, max: 1}
        replicasPerNamespace: {{DefaultParam .CL2_OBJECTS 3}}
        tuningSet: steady
        objectBundle: [{basename: map, objectTemplatePath: map.yaml}]",
    );
    kperf.write(
        "secret.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: m-{{.Iteration}}",
    );
    let burner = "jobs:
  - name: maps
    namespace: maps
    namespaceLabels: {run: x{{.UUID}}}
    qps: 5
    burst: 5
    jobIterations: {{if .LARGE}}9{{else}}1{{end}}
    objects: [{objectTemplate: secret.yaml, replicas: 1}]";
    kperf.write("burner.yaml", burner);
    kperf.write(
        "strings.yaml",
        &burner.replace(".LARGE", r#"eq .LARGE "true""#),
    );
    kperf.write("numbers.yaml", &burner.replace(".LARGE", "gt .LARGE 1"));
    for (file, experiment, expected) in [
        (
            "cl2.yaml",
            "vary: {CL2_OBJECTS: [2, 6], CL2_TAG: [a, b]}",
            None,
        ),
        (
            "cl2.yaml",
            "vary: {CL2_OBJECT: [2, 6]}",
            Some("uses `CL2_OBJECT`; did you mean `CL2_OBJECTS`?"),
        ),
        (
            "cl2.yaml",
            "vary: {CL2_UNUSED: [2, 6]}",
            Some("`CL2_UNUSED` changes nothing"),
        ),
        ("burner.yaml", "vary: {LARGE: ['', a]}", None),
        ("burner.yaml", "vary: {LARGE: [false, true]}", None),
        ("strings.yaml", "vary: {LARGE: [false, true]}", None),
        ("numbers.yaml", "vary: {LARGE: [1, 2]}", None),
        (
            "burner.yaml",
            "vary: {LARGE: [a, b]}",
            Some("`LARGE` changes nothing"),
        ),
    ] {
        validate(&kperf, file, experiment, expected);
    }
    for (file, set) in [
        ("cl2.yaml", "--set=CL2_TAG=a"),
        ("burner.yaml", "--set=LARGE=a"),
    ] {
        let dry_run = ["run", file, set, SIM, "--dry-run", "-o", "json"];
        let report = kperf.run(&dry_run).assert_exit_code(0).stdout;
        assert!(report.contains("environment"), "{report}");
        assert!(!report.contains("renderedDigest"), "{report}");
    }
}

#[test]
fn warns_about_likely_mistakes() {
    let kperf = kperf!();
    write_profile(&kperf, "");
    for (experiment, expected) in [
        ("vary: {qps: [0, 1, 100, 500]}", None),
        ("vary: {qps: [800, 1,200]}", Some("write 1200")),
        ("vary: {qps: [500, 1,000]}", Some("write 1000")),
        (
            "{vary: {qps: [1, 2]}, repeat: 2, tolerance: [0.05%, 'p99 5']}",
            None,
        ),
        (
            "{vary: {qps: [1, 2]}, repeat: 2, tolerance: '0.05'}",
            Some("0.05 means 0.05%, not 5%"),
        ),
        ("vary: {tag: [a, '', null]}", None),
        (
            "vary:\n    tag:\n      - a\n      -",
            Some("an empty value is `null`"),
        ),
    ] {
        assert_warning(
            &kperf,
            &with_experiment(&kperf, "load.yaml", experiment),
            expected,
        );
    }
    kperf.write(
        "empty.yaml",
        &format!("version: 1\nvariables: {{tag: }}\nspecs: [{{total: 1, {REQUESTS}}}]"),
    );
    assert_warning(
        &kperf,
        &["validate", "empty.yaml"],
        Some("variables.tag: an empty value is `null`"),
    );
    assert_warning(&kperf, &["validate", "empty.yaml", "--set=tag=a"], None);
    let trailing_comma = ["run", "load.yaml", SIM, "--dry-run", "--vary=tag=a,"];
    assert_rejected(
        &kperf,
        &trailing_comma,
        Some("no value follows the last comma"),
    );
}

#[test]
fn warnings_are_findings_of_the_live_and_the_stored_table() {
    let kperf = kperf!();
    write_profile(&kperf, "");
    let flags = [
        "--vary=rate=1,000",
        "--vary=note=a,b",
        "--lenient",
        "--results-dir=out",
        "-o",
        "live.json",
    ];
    let run = [&["run", "load.yaml", SIM], &flags[..]].concat();
    assert_warning(&kperf, &run, Some("a rate of 0 is unlimited"));
    let _ = kperf
        .run(&["report", "out", "-o", "stored.json"])
        .assert_exit_code(0);
    for table in ["live.json", "stored.json"] {
        let findings = kperf.json(table)["findings"].to_string();
        for expected in ["a rate of 0 is unlimited", "`note` changes nothing"] {
            assert_eq!(findings.matches(expected).count(), 1, "{findings}");
        }
    }
}

#[test]
fn factor_that_a_flag_hides_in_any_load_is_rejected() {
    let kperf = kperf!();
    let load =
        |name: &str, conns: &str| format!("{{name: {name}, total: 1, conns: {conns}, {REQUESTS}}}");
    for (first, second) in [("1", "$tag"), ("$tag", "1")] {
        let loads = [load("a", first), load("b", second)].join(", ");
        kperf.write(
            "load.yaml",
            &format!("{{version: 1, variables: {{tag: 1}}, loads: [{loads}]}}"),
        );
        kperf
            .run(&[
                "run",
                "load.yaml",
                SIM,
                "--dry-run",
                "--conns=4",
                "--vary=tag=1,2",
            ])
            .assert_exit_code(2)
            .assert_stderr_contains(&["--conns overrides"]);
    }
}

#[test]
fn misspelt_flag_gets_a_suggestion() {
    let kperf = kperf!();
    write_profile(&kperf, "");
    for input in ["load.yaml", "--plugin=stale_get"] {
        kperf
            .run(&["run", input, SIM, "--vary=rte=1,2"])
            .assert_exit_code(2)
            .assert_stderr_contains(&["did you mean the flag `rate`?"]);
    }
}
