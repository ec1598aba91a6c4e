//! A variable without an effect is rejected, unless its file may be shared. A surprising value causes a warning.

use kperf_tests::{kperf, metrics_endpoint::MetricsEndpoint};
use serde_json::json;

use super::unused_input::{
    GET, assert_rejected, assert_warnings, profile, rejections, warned_keys, warnings,
};

#[test]
fn unused_value_of_a_variables_file_is_reported() {
    let kperf = kperf!();
    let variables = "version: 1, variables: {n: 1, spare: 1}";
    kperf.write(
        "load.yaml",
        &profile("total: $n").replace("version: 1", variables),
    );
    kperf.write("values.yaml", "{n: 2, spare: 2}");
    let messages = warnings(&kperf, "run load.yaml --variables values.yaml", 0);
    assert_warnings(&messages, &["`spare` of --variables has no effect"]);

    kperf.write("values.yaml", "{n: 3, other: not-for-this-test}");
    let messages = warnings(&kperf, "run load.yaml --variables values.yaml", 0);
    assert_warnings(&messages, &["unknown variable `other`"]);
    let report = kperf.json("report.json");
    assert_eq!(report["overall"]["sent"], 3);
    assert!(
        !report.to_string().contains("not-for-this-test"),
        "{report}"
    );
    let messages = rejections(&kperf, "run load.yaml --set other=1");
    assert_warnings(&messages, &["unknown variable `other`"]);
}

#[test]
fn varied_variable_is_rejected_unless_the_file_of_a_request_uses_it() {
    let kperf = kperf!();
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: x-$tag}}",
    );
    kperf.write(
        "load.yaml",
        "version: 1\nvariables: {r: 5, tag: a}
specs: [{rate: $r, total: 1, requests: [request: {verb: create, file: map.yaml}]}]",
    );
    for command in ["run --set=specs.0.rate=30", "search"] {
        let command =
            format!("{command} load.yaml --sim=pods=0 --dry-run --vary=r=1,2 --vary=tag=a,b");
        let output = kperf.run(&Vec::from_iter(command.split(' ')));
        let stderr = output.assert_exit_code(2).stderr;
        assert!(stderr.contains("`r` changes nothing"), "{stderr}");
        assert!(!stderr.contains("`tag` changes nothing"), "{stderr}");
    }
}

#[test]
fn variable_is_reported_if_other_values_replace_all_its_uses() {
    let kperf = kperf!();
    kperf.write("values.yaml", "r: 50");
    let overridden = "--set r=50 --set specs.0.rate=30";
    for (spec_keys, vary, flags, expected) in [
        (
            "total: 1",
            "",
            overridden,
            &["every value that uses `$r` is overridden"][..],
        ),
        ("total: 1, name: a$r", "", overridden, &[]),
        (
            "total: 1",
            "[60]",
            "--variables values.yaml",
            &["the experiment overrides `r`, so `r` of --variables"],
        ),
        ("total: 1", "[$r]", "--variables values.yaml", &[]),
    ] {
        let experiment = match vary {
            "" => String::new(),
            levels => format!("experiment: {{vary: {{r: {levels}}}}}"),
        };
        let specs = format!("specs: [{{rate: $r, {spec_keys}, requests: [{GET}]}}]");
        kperf.write(
            "load.yaml",
            &format!("version: 1\nvariables: {{r: 5}}\n{specs}\n{experiment}"),
        );
        let command = format!("run load.yaml --sim=pods=0 --dry-run {flags}");
        let output = kperf.run(&Vec::from_iter(command.split(' ')));
        let is_rejected = flags == overridden && !expected.is_empty();
        let stderr = output
            .assert_exit_code(if is_rejected { 2 } else { 0 })
            .stderr;
        let lines = stderr
            .lines()
            .filter(|line| line.contains("has no effect") && !line.contains("--lenient"));
        assert_warnings(&Vec::from_iter(lines.map(str::to_owned)), expected);
    }
}

#[test]
fn misspelt_variable_is_reported_outside_scripts() {
    let kperf = kperf!();
    let list = "staleList: {version: v1, resource: pods";
    let patch = "patch: {version: v1, resource: pods, namespace: a, name: a, keySpaceSize: 1, patchType: merge";
    for (request, expected) in [
        (
            format!("{list}, namespace: $namepsace}}"),
            Some("namespace"),
        ),
        (format!("{list}, selector: a=$ap}}"), Some("selector")),
        (
            format!("{list}, namespace: $namespace, selector: a=$app$$ap$APP$other}}"),
            None,
        ),
        (
            format!(r#"{patch}, body: '{{"$patch": "replace"}}'}}"#),
            None,
        ),
        (
            format!(r#"{patch}, body: '{{"a": "for ap in 1; do ls $ap; done"}}'}}"#),
            None,
        ),
    ] {
        let specs = format!("specs: [{{requests: [{{shares: 1, {request}}}]}}]");
        kperf.write(
            "load.yaml",
            &format!("version: 1\nvariables: {{app: a, path: b}}\n{specs}"),
        );
        let expected = expected.map(|key| format!("specs[0].requests[0].staleList.{key}"));
        assert_eq!(
            warned_keys(&kperf, "load.yaml"),
            json!(Vec::from_iter(expected)),
            "{request}"
        );
    }
}

#[test]
fn flags_replace_the_values_of_a_variables_file() {
    let kperf = kperf!();
    let load = profile("rate: $qps, total: 1");
    let load = load.replacen(
        '{',
        "{variables: {qps: 5, note: a}, description: $note, ",
        1,
    );
    kperf.write("load.yaml", &load);
    kperf.write("rate.yaml", "qps: 7\n");
    kperf.write("empty.yaml", "note:\n");
    for (flags, expected) in [
        ("--variables rate.yaml --set qps=8", &[][..]),
        ("--variables rate.yaml --rate 9", &[]),
        ("--variables empty.yaml", &["an empty value is `null`"]),
    ] {
        let command = format!("run load.yaml {flags}");
        assert_warnings(&warnings(&kperf, &command, 0), expected);
    }
}

#[test]
fn second_document_of_a_variables_file_is_rejected() {
    let kperf = kperf!();
    let load = profile("total: $n").replace("version: 1", "version: 1, variables: {n: 1}");
    kperf.write("load.yaml", &load);
    for (text, expected) in [
        ("---\nn: 2\n---\n", &[][..]),
        (
            "n: 2\n---\nn: 3\n",
            &["values.yaml:2:1: a second YAML document"],
        ),
    ] {
        kperf.write("values.yaml", text);
        let command = "run load.yaml --variables values.yaml";
        assert_warnings(&rejections(&kperf, command), expected);
        assert_eq!(kperf.json("report.json")["overall"]["sent"], 2);
    }
}

#[test]
fn experiment_rejects_variables_that_no_variant_or_command_uses() {
    let kperf = kperf!();
    let load = profile("rate: $r, total: 1").replacen('{', "{variables: {r: 5, tag: a}, ", 1);
    kperf.write("load.yaml", &load);
    kperf.write("script.sh", "echo $KPERF_VAR_tag");
    let overridden = &["every value that uses `$r` is overridden"][..];
    for (flags, expected) in [
        (&["--set=r=50"][..], &[][..]),
        (&["--set=r=50", "--set=specs.0.rate=30"], overridden),
        (&["--set=r=50", "--vary=specs.0.rate=30,40"], overridden),
        (&["--set=tag=b"], &["no file of the run uses `$tag`"]),
        (&["--set=tag=b", "--before=echo $tag"], &[]),
        (&["--set=tag=b", "--before=sh script.sh"], &[]),
    ] {
        let command = [
            "run",
            "load.yaml",
            "--sim=pods=0",
            "--dry-run",
            "--repeat=2",
        ];
        assert_rejected(
            &kperf,
            &[&command, flags].concat(),
            expected.first().copied(),
        );
    }
}

#[test]
fn variable_of_a_literal_manifest_is_rejected() {
    let kperf = kperf!();
    let manifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: x$k}}";
    kperf.write("map.yaml", manifest);
    for source in ["file: map.yaml".to_owned(), format!("manifest: {manifest}")] {
        for (literal, expected) in [(true, &["outside `literal` manifests"][..]), (false, &[])] {
            let keys =
                format!("{{variables: {{k: 1}}, setup: [{{{source}, literal: {literal}}}], ");
            kperf.write("load.yaml", &profile("total: 1").replacen('{', &keys, 1));
            assert_warnings(&rejections(&kperf, "run load.yaml --set k=3"), expected);
        }
    }
}

#[test]
fn changed_digits_inside_a_variable_are_reported() {
    let kperf = kperf!();
    let variables = "{variables: {a: 1.30, b: [1.3, '1.30', 1.30], c: {d: {e: 1e3}, f: 2}}, ";
    kperf.write(
        "load.yaml",
        &profile("total: 1").replacen('{', variables, 1),
    );
    assert_eq!(
        warned_keys(&kperf, "load.yaml"),
        json!(["variables.b", "variables.c"])
    );
}

#[test]
fn variables_from_a_pipe_are_checked_like_those_of_a_file() {
    let kperf = kperf!();
    let load = profile("total: $n").replacen('{', "{variables: {n: invalid, spare: 1}, ", 1);
    kperf.write("load.yaml", &load);
    let pipe = kperf.path("pipe");
    let mkfifo = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(mkfifo.unwrap().success());
    for flags in ["", "--repeat 2"] {
        let pipe = pipe.clone();
        let writer = std::thread::spawn(|| std::fs::write(pipe, "{n: 2, spare: 2}").unwrap());
        let command = format!("run load.yaml --variables pipe {flags}");
        let messages = warnings(&kperf, &command, 0);
        writer.join().unwrap();
        assert_warnings(&messages, &["`spare` of --variables has no effect"]);
    }
}

#[test]
fn own_variables_of_a_plugin_are_not_checked_as_the_common_key() {
    let kperf = kperf!();
    let objects = "objects: [{objectTemplate: map.yaml, replicas: 1}]";
    kperf.write(
        "test.yaml",
        &format!("jobs:\n- name: a\n  namespace: a\n  jobIterations: {{{{.N}}}}\n  {objects}"),
    );
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}",
    );
    kperf.write("config.yaml", "{config: test.yaml, variables: {N: 1}}");
    kperf.write("values.yaml", "N: 3");
    let command = "run --plugin kube_burner --config config.yaml --variables values.yaml --dry-run";
    assert_warnings(&warnings(&kperf, command, 0), &[]);
}

#[test]
fn report_states_that_it_omits_warnings() {
    let kperf = kperf!();
    let names = Vec::from_iter((0..60).map(|index| format!("v{index}: 1"))).join(", ");
    kperf.write("values.yaml", &format!("{{{names}}}"));
    let variables = format!("{{variables: {{{names}}}, ");
    kperf.write(
        "load.yaml",
        &profile("total: 1").replacen('{', &variables, 1),
    );
    let command = "run load.yaml --sim=pods=0 --variables values.yaml -o report.json";
    let _ = kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(0);
    let findings = kperf.json("report.json")["findings"].to_string();
    assert_eq!(findings.matches("has no effect").count(), 50);
    assert!(findings.contains("omits further warnings"), "{findings}");
}

#[test]
fn changed_value_in_a_field_of_unknown_type_is_reported() {
    let kperf = kperf!();
    let manifest = "{apiVersion: example.com/v1, kind: Widget, metadata: {name: a, labels: {a: $label}}, spec: {a: $v, b: $flag}}";
    kperf.write("widget.yaml", manifest);
    for source in [
        "file: widget.yaml".to_owned(),
        format!("manifest: {manifest}"),
    ] {
        for (default, flags, expected) in [
            ("1.29", "--set=flag=true", None),
            ("'1.29'", "--set=v=1.30", None),
            ("1.29", "--set=v=1.30", Some("variables.v")),
            ("1.29", "--set=flag=off", Some("variables.flag")),
        ] {
            let keys = format!(
                "{{variables: {{label: 1.30, v: {default}, flag: false}}, setup: [{{{source}}}], "
            );
            kperf.write("load.yaml", &profile("total: 1").replacen('{', &keys, 1));
            let output = kperf.run(&["validate", "load.yaml", flags]);
            let stderr = output.assert_exit_code(0).stderr;
            let lines = stderr
                .lines()
                .filter(|line| line.contains("is unknown, so that field"));
            assert_warnings(
                &Vec::from_iter(lines.map(str::to_owned)),
                expected.as_slice(),
            );
        }
    }
}

#[test]
fn syntax_of_helm_is_reported() {
    let kperf = kperf!();
    let keys = "{variables: {a: 1, b: 2}, description: $a $b, ";
    kperf.write("load.yaml", &profile("total: 1").replacen('{', keys, 1));
    for (flag, expected) in [
        ("--set a=1,b=3", &["use one --set for each key"][..]),
        ("--set a=app=web,b=3", &[]),
        (
            "--set specs.0.requests.0.request.query.labelSelector=app,tier=web",
            &[],
        ),
        (
            "--set specs.0.requests.0.request.query.ids[0]=a",
            &["`ids[0]` is a key"],
        ),
        (r#"--set a="1,b=3""#, &[]),
        ("--set a=[1.30]", &["1.30 becomes 1.3"]),
        (r#"--set a=[1.3,"1.30"]"#, &[]),
        ("--vary a=1,b=3", &["use one --vary for each name"]),
    ] {
        let command = format!("run load.yaml --sim=pods=0 --dry-run --lenient {flag}");
        let output = kperf.run(&Vec::from_iter(command.split(' ')));
        let stderr = output.assert_exit_code(0).stderr;
        let lines = stderr
            .lines()
            .filter(|line| line.starts_with("warning:") && !line.contains("changes nothing"));
        assert_warnings(&Vec::from_iter(lines.map(str::to_owned)), expected);
    }
    kperf
        .run(&[
            "validate",
            "load.yaml",
            "--set",
            "specs.0.requests[0].shares=2",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["`requests.0` instead of `requests[0]`"]);
}

#[test]
fn variable_that_a_request_redefines_is_rejected() {
    let kperf = kperf!();
    for (own, expected) in [("", &[][..]), ("variables: {a: 2}", &["is overridden"])] {
        let request = format!("{{request: {{path: '/version?$a', {own}}}}}");
        let load = profile("total: 1").replace(GET, &request);
        kperf.write("load.yaml", &load.replacen('{', "{variables: {a: 1}, ", 1));
        assert_warnings(&rejections(&kperf, "run load.yaml --set a=3"), expected);
    }
}

#[test]
fn override_applies_to_the_file_of_observe() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::planted(0.5, 100 << 20);
    let variables = "variables: {limit: 200MiB}";
    kperf.write("load.yaml", &profile("total: 2"));
    kperf.write(
        "both.yaml",
        &profile("total: 2").replacen('{', &format!("{{{variables}, description: $limit, "), 1),
    );
    let observe = format!("observe: [{{name: app, url: '{}'}}]", endpoint.url());
    kperf.write(
        "components.yaml",
        &format!("{variables}\n{observe}\nthresholds: [component_memory max < $limit]"),
    );
    for (flags, exit_code) in [
        ("load.yaml", 0),
        ("load.yaml --set limit=50MiB", 3),
        ("load.yaml --vary limit=50MiB,1GiB", 3),
    ] {
        let command = format!("run {flags} --observe components.yaml");
        assert_warnings(&warnings(&kperf, &command, exit_code), &[]);
    }
    let command = "run both.yaml --set limit=50MiB --observe components.yaml";
    assert_warnings(
        &warnings(&kperf, command, 0),
        &["variables.limit: keeps its value"],
    );
}

#[test]
fn named_values_may_be_versions() {
    let kperf = kperf!();
    let experiment = "{experiment: {vary: {release: {1.9: {total: 1}, 1.10: {total: 2}}}}, ";
    kperf.write(
        "load.yaml",
        &profile("total: 1").replacen('{', experiment, 1),
    );
    kperf
        .run(&["run", "load.yaml", "--sim=pods=0", "--dry-run"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["variant release=1.9", "variant release=1.10"]);
}

#[test]
fn template_variable_that_is_varied_under_another_spelling_is_rejected() {
    let kperf = kperf!();
    let step = "measurements: [{method: Sleep, identifier: a, params: {duration: {{.CL2_N}}ms}}]";
    kperf.write("test.yaml", &format!("name: t\nsteps:\n- {step}\n"));
    for (flag, is_reported) in [("--set=overrides.CL2_N=3", true), ("--seed=1", false)] {
        let arguments = [
            "run",
            "test.yaml",
            "--sim=pods=0",
            "--dry-run",
            "--vary=CL2_N=1,2",
            flag,
        ];
        let expected = is_reported.then_some("--set overrides.CL2_N has no effect");
        assert_rejected(&kperf, &arguments, expected);
    }
}

#[test]
fn null_inside_a_string_is_reported() {
    let kperf = kperf!();
    kperf.write(
        "load.yaml",
        "version: 1\nvariables: {tag: a, r: 100}
specs: [{rate: $r, total: 1, requests: [request: {path: /version, query: {a: x-$tag}}]}]",
    );
    for (flag, expected) in [
        ("tag=null", &["becomes the word `null`"][..]),
        (r#"tag="null""#, &[]),
        ("r=null", &[]),
    ] {
        let command = format!("run load.yaml --set {flag}");
        assert_warnings(&warnings(&kperf, &command, 0), expected);
    }
}

#[test]
fn text_that_is_probably_unintended_is_reported() {
    let kperf = kperf!();
    for (value, label, expected) in [
        (json!("ci-$run"), "$v", &["`$run` inside the value"][..]),
        (json!("prod-$tga"), "$v", &["did you mean `$tag`"]),
        (json!({"a": "b"}), "x-$v.a", &["selects nothing"]),
        (json!({"a": "b"}), "x-${v.a}", &["selects nothing"]),
        (json!("prod-$tag-$index"), "$v-$run", &[]),
        (json!("echo $namespace"), "$v", &[]),
        (json!(["a"]), "Zones: $v.", &[]),
        (json!(1.5), "$v.a", &[]),
    ] {
        let request = json!({"request": {"path": "/version", "query": {"label": label}}});
        let file = json!({
            "version": 1, "variables": {"tag": "a", "v": value},
            "specs": [{"total": 1, "requests": [request]}],
        });
        kperf.write("load.yaml", &file.to_string());
        assert_warnings(&warnings(&kperf, "run load.yaml", 0), expected);
    }
}

#[test]
fn number_in_a_mapping_of_labels_is_reported() {
    let kperf = kperf!();
    let request = "{verb: create, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $unique, labels: $v}}}";
    for (value, expected) in [("2", json!(["variables.v"])), ("'2'", json!([]))] {
        kperf.write(
            "load.yaml",
            &format!("version: 1\nvariables: {{v: {{a: {value}}}}}\nspecs: [{{total: 1, requests: [request: {request}]}}]"),
        );
        assert_eq!(warned_keys(&kperf, "load.yaml"), expected);
    }
}

#[test]
fn changed_digits_in_the_variables_of_another_tool_are_reported() {
    let kperf = kperf!();
    let step = "measurements: [{method: Sleep, identifier: a, params: {duration: {{.CL2_N}}ms}}]";
    kperf.write("test.yaml", &format!("name: t\nsteps:\n- {step}\n"));
    for (value, expected) in [
        ("1.30", &["other digits"][..]),
        ("010", &["other digits"]),
        ("1.3", &[]),
        ("'1.30'", &[]),
    ] {
        kperf.write("values.yaml", &format!("CL2_N: {value}"));
        assert_warnings(
            &warnings(&kperf, "run test.yaml --variables values.yaml", 0),
            expected,
        );
    }
}

#[test]
fn replaced_environment_variable_is_reported() {
    let kperf = kperf!();
    let step = "measurements: [{method: Sleep, identifier: a, params: {duration: {{.CL2_N}}ms}}]";
    kperf.write("test.yaml", &format!("name: t\nsteps:\n- {step}\n"));
    kperf.write("values.yaml", "CL2_N: 3");
    for (value, is_reported) in [("2", true), ("3", false)] {
        let mut command = kperf.command(&[
            "run",
            "test.yaml",
            "--sim=pods=0",
            "--dry-run",
            "--variables=values.yaml",
        ]);
        let output = command.env("CL2_N", value).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{stderr}");
        assert_eq!(
            stderr.contains("CL2_N has no effect"),
            is_reported,
            "{stderr}"
        );
    }
}

#[test]
fn overridden_variable_of_a_kube_burner_file_is_rejected() {
    let kperf = kperf!();
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {generateName: a-}}",
    );
    kperf.write(
        "test.yaml",
        "jobs:\n- {name: j, namespace: j, jobIterations: {{.N}}, objects: [{objectTemplate: map.yaml, replicas: 1}]}",
    );
    for (key, is_reported) in [("jobIterations", true), ("qps", false)] {
        let flag = format!("--set=jobs.0.{key}=1");
        let arguments = [
            "run",
            "test.yaml",
            "--sim=pods=0",
            "--dry-run",
            "--set=N=3",
            &flag,
        ];
        assert_rejected(
            &kperf,
            &arguments,
            is_reported.then_some("variable N has no effect"),
        );
    }
}
