//! A search reports the input that it replaces or does not use.

use kperf_tests::{kperf, metrics_endpoint::MetricsEndpoint};
use serde_json::json;

use super::unused_input::{assert_warnings, profile, rejections, warnings};

#[test]
fn search_reports_ignored_parts_of_a_manifest() {
    let kperf = kperf!();
    let load = profile("rate: 5, total: 1");
    kperf.write("load.yaml", &load);
    kperf.write(
        "scoped.yaml",
        &load.replace("nodes/node-1", "namespaces/$namespace/configmaps"),
    );
    let map = |keys: &str| format!("{{apiVersion: v1, kind: ConfigMap, {keys}}}");
    for (file, keys, expected) in [
        (
            "load.yaml",
            "metadata: {name: a-$index}, data: {a: $HOME}",
            None,
        ),
        (
            "load.yaml",
            "metadata: {name: a}, data: {a: $padding(9)}",
            Some("`$padding` is sent as literal text"),
        ),
        (
            "scoped.yaml",
            "metadata: {name: a}",
            Some("do not see them"),
        ),
    ] {
        kperf.write("map.yaml", &map(keys));
        let command = format!("search {file} --grow map.yaml --dry-run");
        assert_warnings(&warnings(&kperf, &command, 0), expected.as_slice());
    }
    kperf.write("map.yaml", &map("metadata: {name: a, namespace: b}"));
    let messages = rejections(&kperf, "search load.yaml --grow map.yaml --dry-run");
    assert_warnings(&messages, &["`metadata.namespace` has no effect"]);
}

#[test]
fn forbidden_requests_are_no_capacity_and_cause_no_flood() {
    let kperf = kperf!();
    kperf.write("pod.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: pause}]}}");
    for (input, verb, expected) in [
        ("pod.yaml --from=20", "create", "creates were forbidden"),
        (
            "--plugin=stale_list --set=resource=pods --from=20 --threshold=response\tp50<1s",
            "list",
            "requests were forbidden",
        ),
        ("--grow=watchers --from=1", "watch", "watches failed"),
    ] {
        let command = format!(
            "search {input} --step=1s --sim --sim-faults=respond=403:{verb}:pods -o r.json"
        );
        let _ = kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(3);
        let report = kperf.json("r.json");
        assert!(
            report["findings"].to_string().contains(expected),
            "{}",
            report["findings"]
        );
        assert!(report["overall"]["sent"].as_u64() < Some(100));
    }
}

#[test]
fn search_creates_its_copies_in_an_existing_namespace() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log=audit.log"]);
    kperf.write("pod.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: pause}]}}");
    let run = |command: &str| {
        kperf
            .run(&Vec::from_iter(
                command.split(' ').chain(["--kubeconfig", sim.kubeconfig()]),
            ))
            .text()
    };
    let client =
        kperf_control_plane::Client::from_kubeconfig(std::path::Path::new(sim.kubeconfig()))
            .unwrap();
    let pods = || client.get("/api/v1/namespaces/ns-0/pods").unwrap().json()["items"].take();
    let before = pods();
    for input in ["pod.yaml", "--grow=pod.yaml"] {
        let text = run(&format!(
            "search {input} --namespace=ns-0 --from=100 --to=100 --step=1s -o r.json"
        ));
        assert!(
            kperf.json("r.json")["overall"]["succeeded"].as_u64() > Some(0),
            "{text}"
        );
        assert_eq!(pods(), before);
    }
}

#[test]
fn search_may_create_copies_with_an_irregular_plural() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=pods=0"]);
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "mice.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "mice", "kind": "Mouse"}, "versions": [version]},
    });
    let client = kperf_control_plane::Client::from_kubeconfig(sim.kubeconfig().as_ref()).unwrap();
    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    client.post(path, &definition).unwrap();
    kperf.write("mouse.yaml", "{apiVersion: example.com/v1, kind: Mouse}");
    let command =
        "search --grow=mouse.yaml --namespace=ns-0 --from=2 --to=2 --step=1s --kubeconfig";
    let text = kperf
        .run(&Vec::from_iter(
            command.split(' ').chain([sim.kubeconfig()]),
        ))
        .text();
    assert!(text.contains("passed up to 2 objects"), "{text}");
}

#[test]
fn search_warns_if_a_step_has_fewer_threads_than_shards() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 1"));
    for (flag, count) in [("--from=20", 1), ("--conns=1", 1), ("--conns=2", 0)] {
        let command = format!("search load.yaml --sim --shards=2 {flag} --dry-run");
        let text = kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(0)
            .text();
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        for part in ["less than --shards", "steps at higher rates"] {
            assert_eq!(text.matches(part).count(), count, "{text}");
        }
    }
}

#[test]
fn search_states_that_it_adds_clients() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("client: 2"));
    for (flag, is_stated) in [("--seed=1", true), ("--client=2", false)] {
        let output = kperf.run(&["search", "load.yaml", "--sim=pods=0", "--dry-run", flag]);
        let stderr = output.assert_exit_code(0).stderr;
        assert_eq!(
            stderr.contains("`client: 2` is only a minimum"),
            is_stated,
            "{stderr}"
        );
    }
}

#[test]
fn thresholds_of_an_observe_file_keep_the_defaults_of_a_search() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::planted(0.5, 100 << 20);
    kperf.write("load.yaml", &profile("total: 1"));
    kperf.write(
        "components.yaml",
        &format!(
            "observe: [{{name: app, url: '{}'}}]\nthresholds: [component_memory max < 1GiB]",
            endpoint.url()
        ),
    );
    for (flag, has_defaults) in [("--seed=1", true), ("--threshold=response p50 < 2s", false)] {
        let output = kperf.run(&[
            "search",
            "load.yaml",
            "--sim",
            "--dry-run",
            "--observe=components.yaml",
            flag,
        ]);
        let text = Vec::from_iter(output.assert_exit_code(0).text().split_whitespace()).join(" ");
        assert!(text.contains("component_memory max < 1GiB"), "{text}");
        assert_eq!(text.contains("errors ratio < 0.1%"), has_defaults, "{text}");
    }
}
