//! How the manifests of a set-up are read and validated.

use kperf_tests::{ChildProcess, kperf};
use serde_json::json;

use super::{CRD, Fixture, GET_VERSION, GET_WIDGET, MAPS};

#[test]
fn dollar_signs_keep_their_meaning_without_a_namespace() {
    let fixture = Fixture::start();
    fixture.create_map("script-0");
    let script = "echo $namespace $run $$ $patch";
    let body = json!({"data": {"script": script}});
    let patch = format!(
        "{{shares: 1, patch: {{version: v1, resource: configmaps, namespace: default, name: script, keySpaceSize: 1, patchType: merge, body: '{body}'}}}}"
    );
    fixture.write_profile("[]", "total: 1", &patch);
    let output = fixture
        .cli()
        .run("run profile.yaml --yes")
        .assert_exit_code(0);
    assert!(
        !output.stderr.contains("using namespace"),
        "{}",
        output.stderr
    );
    assert_eq!(
        fixture.get(&format!("{MAPS}/script-0"))["data"]["script"],
        script
    );
}

#[test]
fn rejects_an_invalid_setup_before_creating_anything() {
    let fixture = Fixture::start();
    let map = |name: &str| {
        format!("manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}")
    };
    for (entry, key, message) in [
        ("file: missing.yaml".to_owned(), ".file", "missing.yaml"),
        (
            "manifest: {apiVersion: v1, metadata: {name: a}}".to_owned(),
            ".manifest",
            "no kind",
        ),
        (map("a-$typo"), ".manifest", "undefined variable `typo`"),
        (
            format!("count: 2, {}", map("a")),
            ".manifest",
            "put `$index` into",
        ),
        (
            "file: crd.yaml".to_owned(),
            ".file",
            "duplicate CustomResourceDefinition",
        ),
        (
            format!("count: 1000001, {}", map("a")),
            ".count",
            "between 0 and 1000000",
        ),
        (
            map(&"$padding(3000000)".repeat(400)),
            ".manifest",
            "exceeds the limit",
        ),
        (
            format!("timeout: 1s, {}", map("a")),
            ".timeout",
            "requires `ready`",
        ),
        (
            format!("ready: {{field: status}}, {}", map("a")),
            ".ready",
            "status",
        ),
        (format!("wait: 1s, {}", map("a")), ":", "exactly one of"),
    ] {
        fixture.write_profile(
            &format!("[{{file: crd.yaml}}, {{{entry}}}]"),
            "total: 1",
            GET_WIDGET,
        );
        fixture
            .kperf
            .run(&["validate", "profile.yaml"])
            .assert_exit_code(2)
            .assert_stderr_contains(&["profile.yaml:2:", &format!("setup[1]{key}"), message]);
    }
    fixture.write_profile(
        "[{file: objects.yaml}, {file: crd.yaml}]",
        "total: 1",
        GET_WIDGET,
    );
    let output = fixture.cli().run("run profile.yaml").assert_exit_code(2);
    output.assert_stderr_contains(&[
        "setup[0].file: objects.yaml, document 1",
        "unknown kind \"Widget\"",
    ]);
    assert!(!output.stderr.contains("deleted"), "{}", output.stderr);
    fixture.assert_no_leftovers();
}

#[test]
fn reads_directories_lists_and_exported_objects() {
    let fixture = Fixture::start();
    let map = |name: &str| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "resourceVersion": "7"}});
    let typed_list = json!({"apiVersion": "v1", "kind": "ConfigMapList", "items": [{"metadata": {"name": "typed"}}]});
    let widget =
        json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w-2"}});
    std::fs::create_dir_all(fixture.kperf.path("install/nested.yaml")).unwrap();
    for (name, text) in [
        (
            "2.yml",
            json!({"apiVersion": "v1", "kind": "List", "items": [widget, typed_list]}).to_string(),
        ),
        ("1.yaml", CRD.to_owned()),
        ("3.json", format!("{}\n{}", map("first"), map("second"))),
        ("4.yaml", "# empty".to_owned()),
        (
            "5.yaml",
            "{apiVersion: v1, kind: List, items: null}".to_owned(),
        ),
        ("README.md", "not a manifest".to_owned()),
        ("nested.yaml/5.yaml", map("nested").to_string()),
    ] {
        fixture.kperf.write(&format!("install/{name}"), &text);
    }
    let before = fixture.names(MAPS);
    fixture.write_profile("[file: install]", "total: 1", GET_WIDGET);
    fixture
        .cli()
        .run("run profile.yaml --namespace default --keep")
        .assert_exit_code(0);
    let mut created = fixture.names(MAPS);
    created.retain(|name| !before.contains(name));
    assert_eq!(created, ["first", "second", "typed"]);
}

#[test]
fn suggests_literal_for_an_undefined_variable() {
    let fixture = Fixture::start();
    let manifest = "# Uses $DIR.\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: script}\ndata:\n  run: echo $$ $run $DIR\n";
    fixture.kperf.write("script.yaml", manifest);
    let run = || {
        fixture
            .cli()
            .run("run profile.yaml --namespace default --keep")
    };
    fixture.write_profile("[file: script.yaml]", "total: 1", GET_VERSION);
    run()
        .assert_exit_code(2)
        .assert_stderr_contains(&["script.yaml:6", "`DIR`", "literal: true"]);
    fixture.write_profile(
        "[{file: script.yaml, literal: true}]",
        "total: 1",
        GET_VERSION,
    );
    run().assert_exit_code(0);
    assert_eq!(
        fixture.get(&format!("{MAPS}/script"))["data"]["run"],
        "echo $$ $run $DIR"
    );
}

#[test]
fn explains_common_mistakes_at_their_line() {
    let kperf = kperf!();
    kperf.write("kustomization.yaml", "resources: [owned.yaml]");
    kperf.write(
        "owned.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, ownerReferences: [{uid: b}]}}",
    );
    for (entry, exit_code, message) in [
        ("file: owned.yaml", 0, "remove `metadata.ownerReferences`"),
        (
            "file: owned.yaml, count: $copis",
            2,
            "did you mean `copies`?",
        ),
        ("file: $copis.yaml", 2, "did you mean `copies`?"),
        ("file: owned.yaml, ready: Ready", 2, "{condition: Ready}"),
        ("file: 'https://127.0.0.1/a.yaml'", 2, "download the file"),
        ("file: kustomization.yaml", 2, "kubectl kustomize"),
    ] {
        let profile = format!("{{version: 1, specs: [{{total: 1, requests: [{GET_VERSION}]}}]}}");
        let group = format!(
            "count: 1\nvariables: {{copies: 1}}\nsetup: [{{{entry}}}]\nloadProfile: {profile}\n"
        );
        kperf.write("group.yaml", &group);
        kperf
            .run(&["validate", "group.yaml"])
            .assert_exit_code(exit_code)
            .assert_stderr_contains(&["group.yaml:3:", message]);
    }
}

#[test]
fn large_setup_of_an_incident_requires_a_disposable_cluster() {
    let fixture = Fixture::start();
    let incident = format!(
        "incident: i\nsetup: [file: crd.yaml, {{file: objects.yaml, count: 2000, payload: 900000}}]\nloads: [{{name: a, rate: 1, requests: [{GET_VERSION}]}}]\n"
    );
    fixture.kperf.write("incident.yaml", &incident);
    let output = fixture
        .cli()
        .run("run incident.yaml --keep")
        .assert_exit_code(2);
    assert!(output.text().contains("disposable=true"), "{output:?}");
    fixture.assert_no_leftovers();
    fixture
        .cli()
        .run("run incident.yaml --dry-run --set disposable=true")
        .assert_exit_code(0)
        .assert_stderr_contains(&["create namespace incident-", "2000 × Widget"]);
}

#[test]
fn dry_run_of_a_benchmark_discovers_kinds_in_the_current_context() {
    let fixture = Fixture::start();
    let file = "operator: o\nready: {condition: Ready}\nmanifest: {apiVersion: example.com/v1, kind: Widget, metadata: {name: w-$index}}\n";
    fixture.kperf.write("operator.yaml", file);
    let warns = || {
        let args = ["run", "operator.yaml", "--dry-run"];
        let mut command = fixture.kperf.command(&args);
        command.env("KUBECONFIG", fixture.server.kubeconfig());
        let output = ChildProcess::start(command).wait();
        output.assert_exit_code(0).text().contains("unknown kind")
    };
    assert!(warns());
    fixture.write_profile("[file: crd.yaml]", "total: 1", GET_VERSION);
    fixture
        .cli()
        .run("run profile.yaml --keep")
        .assert_exit_code(0);
    assert!(!warns());
}
