//! The entry keys `request`, `steps`, `name` and `expect`, and API discovery for generators.

use kperf_control_plane::Client;
use kperf_tests::{Kperf, ProcessOutput, SimServer, kperf, plugin_build};
use serde_json::{Value, json};

const MICE: &str = "/apis/example.com/v1/namespaces/default/mice";
const MOUSE: &str =
    "apiVersion: example.com/v1\nkind: Mouse\nmetadata: {name: mouse-$index, namespace: default}\n";

fn profile(total: u32, entry: &str) -> String {
    format!("version: 1\nspecs:\n  - total: {total}\n    requests:\n      - {entry}\n")
}

fn group(total: u32, entry: &str) -> String {
    let lines: Vec<String> = profile(total, entry)
        .lines()
        .map(|line| format!("  {line}\n"))
        .collect();
    format!("count: 2\nloadProfile:\n{}", lines.concat())
}

/// A simulator that serves the kind `Mouse`, whose plural cannot be guessed. `mouse.yaml` is a manifest of that kind.
struct Server {
    kperf: Kperf,
    sim: SimServer,
    client: Client,
}

impl Server {
    fn start() -> Self {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=2"]);
        let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "mice.example.com"},
            "spec": {
                "group": "example.com", "scope": "Namespaced",
                "names": {"plural": "mice", "singular": "mouse", "kind": "Mouse", "listKind": "MouseList"},
                "versions": [{
                    "name": "v1", "served": true, "storage": true,
                    "schema": {"openAPIV3Schema": {"type": "object"}},
                }],
            },
        });
        let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
        client
            .post(path, &definition)
            .unwrap()
            .error_for_status()
            .unwrap();
        kperf.write("mouse.yaml", MOUSE);
        Self { kperf, sim, client }
    }

    #[track_caller]
    fn run(&self, command_line: &str) -> ProcessOutput {
        let mut args: Vec<&str> = command_line.split_whitespace().collect();
        args.extend(["--kubeconfig", self.sim.kubeconfig()]);
        self.kperf.run(&args)
    }

    fn names(&self, collection: &str) -> Vec<String> {
        let list = self.client.get(collection).unwrap().json();
        let items = list["items"].as_array().unwrap().iter();
        items
            .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }
}

fn series(report: &Value) -> Vec<&Value> {
    report["phases"][0]["series"]
        .as_array()
        .unwrap()
        .iter()
        .collect()
}

#[test]
fn invalid_entries_are_rejected_with_file_line_and_key() {
    let kperf = kperf!();
    for (entry, expected) in [
        (
            "request: /version",
            "p.yaml:5:9: specs[0].requests[0].request: must be a mapping",
        ),
        (
            "request: {paht: /version}",
            "p.yaml:5:19: specs[0].requests[0].request.paht: ",
        ),
        (
            "request: {verb: create, file: none.yaml}",
            "p.yaml:5:33: specs[0].requests[0].request.file: ",
        ),
        (
            "{name: w, steps: {path: /version}}",
            "p.yaml:5:19: specs[0].requests[0].steps: must be a list",
        ),
        (
            "name: w\n        steps:\n          - {name: a, path: /version}\n          - {name: b, path: /$typo}",
            "p.yaml:8:23: specs[0].requests[0].steps[1].path: ",
        ),
        (
            "{shares: 1, expect: [200, 99], plugin: stale_get}",
            "p.yaml:5:35: specs[0].requests[0].expect[1]: must be an HTTP status",
        ),
        (
            "{shares: 1, name: '', plugin: stale_get}",
            "p.yaml:5:21: specs[0].requests[0].name: ",
        ),
        (
            "{expect: 200, request: {path: /version, expect: 404}}",
            "expect: is also set below `request`",
        ),
        (
            "{request: {path: /version}, steps: []}",
            "request and steps are in the same item",
        ),
    ] {
        kperf.write("p.yaml", &profile(1, entry));
        kperf
            .run(&["validate", "p.yaml"])
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
}

/// `validate` detects the format, so this also shows that `steps` does not make a profile a ClusterLoader2 test.
#[test]
fn normal_form_keeps_the_new_keys() {
    let kperf = kperf!();
    let entries = "request: {path: /version}
      - {name: w, variables: {v: version}, expect: 2xx, steps: [{name: a, path: /$v}]}
      - {shares: 2, name: missing, expect: [404, 5xx], plugin: stale_get}";
    kperf.write("p.yaml", &profile(1, entries));
    let show = |file| {
        kperf
            .run(&["validate", file, "--show"])
            .assert_exit_code(0)
            .stdout
    };
    let normal = show("p.yaml");
    let parsed = yaml::documents(&normal).unwrap().remove(0);
    assert_eq!(
        parsed["specs"][0]["requests"],
        json!([
            {"shares": 1, "request": {"path": "/version"}},
            {"shares": 1, "name": "w", "variables": {"v": "version"}, "expect": ["2xx"], "steps": [{"name": "a", "path": "/$v"}]},
            {"shares": 2, "name": "missing", "expect": [404, "5xx"], "plugin": "stale_get"},
        ])
    );
    kperf.write("normal.yaml", &normal);
    assert_eq!(show("normal.yaml"), normal);
}

#[test]
fn name_and_expect_apply_to_every_generator() {
    let server = Server::start();
    let third_party = format!(
        "plugin: {}, config: {{namespace: none, keySpaceSize: 9, hotKeys: 1, hotShare: 0.5}}",
        plugin_build::hot_configmaps().display()
    );
    for generator in [
        "quorumGet: {version: v1, resource: nodes, name: none}",
        &third_party,
    ] {
        let entry = format!("{{shares: 1, name: missing, expect: [404], {generator}}}");
        server.kperf.write("p.yaml", &profile(10, &entry));
        let output = server
            .run("run p.yaml --grant get:configmaps --output json=r.json")
            .assert_exit_code(0);
        assert!(!output.stderr.contains("not found"), "{}", output.stderr);
        let report = server.kperf.json("r.json");
        assert_eq!(report["overall"]["succeeded"], 10);
        for series in series(&report) {
            assert!(
                series["name"].as_str().unwrap().starts_with("missing"),
                "{series}"
            );
        }
    }
}

#[test]
fn expect_flag_decides_which_statuses_succeed() {
    let server = Server::start();
    for (flags, code, succeeded) in [
        ("--set name=none --expect 2xx,404", 0, 5),
        ("--set name=node-0 --expect 404", 3, 0),
    ] {
        server
            .run(&format!(
                "run --plugin stale_get --total 5 --output json=r.json {flags}"
            ))
            .assert_exit_code(code);
        assert_eq!(
            server.kperf.json("r.json")["overall"]["succeeded"],
            succeeded
        );
    }
    server
        .kperf
        .write("p.yaml", &profile(1, "request: {path: /version}"));
    server
        .run("run p.yaml --expect 404")
        .assert_exit_code(2)
        .assert_stderr_contains(&["set `expect` in its entries"]);
}

#[test]
fn discovery_resolves_irregular_plurals_and_scopes() {
    let server = Server::start();
    server.kperf.write(
        "p.yaml",
        &profile(3, "request: {verb: create, file: mouse.yaml}"),
    );
    server
        .run("run p.yaml --dry-run")
        .assert_exit_code(0)
        .assert_stderr_contains(&["create mice.example.com in default"]);
    server.run("run p.yaml --keep").assert_exit_code(0);
    assert_eq!(server.names(MICE), ["mouse-0", "mouse-1", "mouse-2"]);

    let node =
        "request: {verb: create, manifest: {apiVersion: v1, kind: Node, metadata: {name: new}}}";
    server.kperf.write("p.yaml", &profile(1, node));
    server
        .run("run p.yaml --namespace default --keep")
        .assert_exit_code(0);
    assert_eq!(server.names("/api/v1/nodes"), ["new", "node-0"]);
}

#[test]
fn unknown_kind_is_rejected_before_anything_is_created() {
    let server = Server::start();
    server
        .kperf
        .write("typo.yaml", &MOUSE.replace("Mouse", "MOUSE"));
    let entry = "name: w
        steps:
          - {name: a, verb: create, file: mouse.yaml}
          - {name: b, verb: create, file: typo.yaml}";
    server.kperf.write("p.yaml", &profile(1, entry));
    server.kperf.write("g.yaml", &group(1, entry));
    let namespaces = server.names("/api/v1/namespaces");
    for (command_line, location) in [
        ("run p.yaml", "p.yaml:8:"),
        ("run p.yaml --dry-run", "p.yaml:8:"),
        ("search p.yaml", "p.yaml:8:"),
        ("rg run --local --runnergroup g.yaml", "g.yaml:10:"),
        (
            "rg run --wait --runner-image x --runnergroup g.yaml",
            "g.yaml:10:",
        ),
    ] {
        server
            .run(command_line)
            .assert_exit_code(2)
            .assert_stderr_contains(&[
                location,
                "requests[0].steps[1].file",
                "did you mean Mouse?",
            ]);
    }
    assert!(server.names(MICE).is_empty());
    assert_eq!(server.names("/api/v1/namespaces"), namespaces);
}

#[test]
fn kind_of_a_definition_in_setup_is_accepted() {
    let server = Server::start();
    let definition = server
        .client
        .get("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/mice.example.com");
    let spec = definition.unwrap().json()["spec"]
        .to_string()
        .replace("example.com", "example.org");
    let text = format!(
        "setup:\n  - manifest: {{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {{name: mice.example.org}}, spec: {spec}}}\n{}",
        profile(
            3,
            "request: {verb: create, manifest: {apiVersion: example.org/v1, kind: Mouse, metadata: {name: m-$index}}}"
        )
    );
    server.kperf.write("p.yaml", &text);
    server
        .run("run p.yaml --dry-run")
        .assert_exit_code(0)
        .assert_stderr_contains(&["create mice.example.org"]);
    server
        .run("run p.yaml --output json=r.json")
        .assert_exit_code(0);
    assert_eq!(server.kperf.json("r.json")["overall"]["succeeded"], 3);
}

#[test]
fn dry_run_previews_the_later_steps_of_a_workflow() {
    let server = Server::start();
    let maps = "/api/v1/namespaces/ns-0/configmaps";
    let preview = |first: &str| {
        let entry = format!(
            "name: w\n        steps:\n          - {{name: first, {first}}}\n          - {{name: remove, method: DELETE, path: {maps}/$name}}"
        );
        server.kperf.write("p.yaml", &profile(5, &entry));
        server.run("run p.yaml --dry-run").assert_exit_code(0)
    };
    preview(&format!(
        "path: {maps}/cm-1, capture: {{name: /metadata/name}}"
    ))
    .assert_stderr_contains(&["delete configmaps ns-0/cm-1"]);
    preview(&format!("method: POST, path: {maps}, body: {{metadata: {{generateName: a-}}}}, capture: {{name: /metadata/name}}"))
        .assert_stderr_contains(&["delete configmaps in ns-0", "found no existing object"]);
    for check in ["", ", check: {name: {equals: cm-0}}"] {
        preview(&format!(
            "path: {maps}, capture: {{name: /items/0/metadata/name}}{check}"
        ))
        .assert_stderr_contains(&[
            "delete configmaps in ns-0",
            "cannot determine which existing objects",
            "the objects that step `w/remove` changes",
        ]);
    }
    assert_eq!(server.names(maps), ["cm-0", "cm-1"]);
}

#[test]
fn local_runners_receive_files_and_use_distinct_indexes() {
    let server = Server::start();
    server.kperf.write("groups/manifests/mouse.yaml", MOUSE);
    server.kperf.write(
        "groups/g.yaml",
        &group(4, "request: {verb: create, file: manifests/mouse.yaml}"),
    );
    server
        .kperf
        .run(&["validate", "groups/g.yaml"])
        .assert_exit_code(0);
    server
        .run("rg run --local --runnergroup groups/g.yaml --output json=r.json")
        .assert_exit_code(0);
    assert_eq!(server.kperf.json("r.json")["overall"]["succeeded"], 8);
    assert_eq!(server.names(MICE).len(), 8);
}

#[test]
fn group_file_from_a_config_map_cannot_read_local_files() {
    let server = Server::start();
    let spec = group(1, "request: {verb: create, file: mouse.yaml}");
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "g"}, "data": {"spec": spec}});
    server
        .client
        .post("/api/v1/namespaces/default/configmaps", &map)
        .unwrap()
        .error_for_status()
        .unwrap();
    server
        .run("rg run --local --runnergroup configmap://g")
        .assert_exit_code(2)
        .assert_stderr_contains(&["reading `mouse.yaml` is not permitted"]);
}

#[test]
fn plugin_commands_follow_the_steps_of_a_workflow_generator() {
    let kperf = kperf!();
    kperf.write(
        "w.yaml",
        "name: w\nsteps: [{name: a, path: /version}, {name: b, path: /readyz}]\n",
    );
    let output = kperf
        .run(&[
            "plugin",
            "test",
            "request",
            "--config",
            "w.yaml",
            "--timeout",
            "60s",
        ])
        .assert_exit_code(0);
    assert!(
        output.stdout.contains("later steps of workflows"),
        "{}",
        output.stdout
    );
    let output = kperf
        .run(&["plugin", "inspect", "request"])
        .assert_exit_code(0);
    assert!(
        output.stdout.contains("workflow-generator"),
        "{}",
        output.stdout
    );
}
