//! An experiment reports before its first run the gates, commands and targets that do not work as written.

use kperf_tests::kperf;

use super::unused_input::{GET, assert_rejected, assert_warnings, profile};

#[track_caller]
fn assert_printed_warnings(stderr: &str, expected: Option<&str>) {
    // The simulator has no RBAC.
    let lines = stderr
        .lines()
        .filter(|line| line.starts_with("warning:") && !line.contains("RBAC"));
    assert_warnings(
        &Vec::from_iter(lines.map(str::to_owned)),
        expected.as_slice(),
    );
}

#[test]
fn replaced_tolerances_and_shell_operators_are_reported() {
    let kperf = kperf!();
    let gate = "repeat: 2, vary: {total: [1, 2]}, tolerance: [p50 5%]";
    for (experiment, flags, expected) in [
        (gate, &["--tolerance=p50 9%"][..], None),
        (
            "before: [echo, a, '&&', echo, b]",
            &["--allow=echo"],
            Some("receives `&&` as text"),
        ),
        (
            "before: [sh, -c, 'echo a && echo b']",
            &["--allow=sh"],
            None,
        ),
    ] {
        let keys = format!("{{experiment: {{{experiment}}}, ");
        kperf.write("load.yaml", &profile("total: 1").replacen('{', &keys, 1));
        let output =
            kperf.run(&[&["run", "load.yaml", "--sim=pods=0", "--dry-run"], flags].concat());
        assert_printed_warnings(&output.assert_exit_code(0).stderr, expected);
    }
    let keys = format!("{{experiment: {{{gate}}}, ");
    kperf.write("load.yaml", &profile("total: 1").replacen('{', &keys, 1));
    for (flags, expected) in [
        (&["--tolerance=failed 1%"][..], "`p50 5%` has no effect"),
        (
            &["--tolerance=p50 5%", "--tolerance=p50 9%"],
            "only the last applies",
        ),
    ] {
        let arguments = [&["run", "load.yaml", "--sim=pods=0", "--dry-run"], flags].concat();
        assert_rejected(&kperf, &arguments, Some(expected));
    }
}

#[test]
fn tolerance_without_variants_is_rejected_before_the_load() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 1"));
    let command = ["run", "load.yaml", "--sim=pods=0", "--tolerance=5%"];
    kperf
        .run(&[&command[..], &["--results-dir=results"]].concat())
        .assert_exit_code(2)
        .assert_stderr_contains(&["add --vary"]);
    assert!(!kperf.path("results").exists());
    for (flag, expected) in [
        ("--repeat=2", Some("add --vary")),
        ("--vary=total=1,2", None),
    ] {
        assert_rejected(
            &kperf,
            &[&command[..], &["--dry-run", flag]].concat(),
            expected,
        );
    }
}

#[test]
fn contexts_with_the_same_server_and_user_are_rejected() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let text = std::fs::read_to_string(kperf.path(sim.kubeconfig())).unwrap();
    let mut config = yaml::documents(&text).unwrap().remove(0);
    let mut user = config["users"][0].clone();
    user["name"] = "other".into();
    config["users"].as_array_mut().unwrap().push(user);
    let mut contexts = [0; 3].map(|_| config["contexts"][0].clone());
    for (context, name) in contexts.iter_mut().zip(["old", "copy", "other"]) {
        context["name"] = name.into();
    }
    contexts[2]["context"]["user"] = "other".into();
    config["contexts"] = contexts.into();
    config["current-context"] = "old".into();
    kperf.write("contexts.yaml", &config.to_string());
    kperf.write("load.yaml", &profile("total: 1"));
    for (vary, expected) in [
        ("--vary=context=old,copy", Some("`context` changes nothing")),
        ("--vary=context=old,other", None),
    ] {
        let arguments = [
            "run",
            "load.yaml",
            "--kubeconfig=contexts.yaml",
            "--dry-run",
            vary,
        ];
        assert_rejected(&kperf, &arguments, expected);
    }
}

#[test]
fn surprising_values_are_reported() {
    let kperf = kperf!();
    let setup =
        "setup: [manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, spec: {v: $v}}]";
    let request = "{request: {method: POST, path: /a, body: {}, dryRun: $dry}}";
    let keys = format!("{{variables: {{v: a, dry: false}}, {setup}, experiment: {{repeat: 2}}, ");
    kperf.write(
        "load.yaml",
        &profile("total: 1")
            .replace(GET, request)
            .replacen('{', &keys, 1),
    );
    kperf.write("vary.yaml", "experiment: {vary: {v: [a, b]}}");
    for (flag, expected) in [
        ("--experiment=vary.yaml", None),
        ("--vary=v=,a", Some("one of the values is empty")),
        (r#"--vary=v=["","a"]"#, None),
        (
            "--vary=setup.0.manifest.spec.v=1.29,1.30",
            Some("a number with other digits"),
        ),
        ("--vary=setup.0.manifest.spec.v=1.29,1.31", None),
        ("--vary=dry=True,False", None),
    ] {
        let output = kperf.run(&["run", "load.yaml", "--sim=pods=0", "--dry-run", flag]);
        assert_printed_warnings(&output.assert_exit_code(0).stderr, expected);
    }
}
