//! Checks that a malicious benchmark cannot damage other users' objects or reach the nodes. The same checks run against
//! the simulator and a real API server.

use std::path::Path;

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::{Kperf, Ran, plugin::scripted};

/// Runs an untrusted scripted benchmark that executes `steps`. It logs the result of each step: `[patch] OK …`,
/// `[patch] ERR CODE: …`.
#[track_caller]
pub fn take_steps(
    kperf: &Kperf,
    kubeconfig: &str,
    flags: &[&str],
    grants: &[&str],
    steps: &Value,
) -> Ran {
    kperf.write("steps.json", &json!({"steps": steps}).to_string());
    let component = scripted("benchmark");
    let component = component.to_str().unwrap();
    let mut words = vec!["run", "--plugin", component, "--config", "steps.json"];
    words.extend(["--kubeconfig", kubeconfig]);
    words.extend(flags);
    words.extend(grants.iter().flat_map(|grant| ["--grant", grant]));
    kperf.run(&words).expect(0)
}

/// Asserts that a benchmark that may modify other users' objects, but not delete them, cannot trick the host or the
/// server into deleting them. It tries every way of setting the run label, other host labels, and an owner reference.
#[track_caller]
pub fn changes_delete_nothing(kperf: &Kperf, kubeconfig: &str) {
    let client = Client::from_kubeconfig(Path::new(kubeconfig)).unwrap();
    let namespace = "/api/v1/namespaces/bystander";
    let treasure = format!("{namespace}/configmaps/treasure");
    let make = |path: &str, name: &str| {
        let answer = client.post(path, &json!({"metadata": {"name": name}}));
        answer.unwrap().success().unwrap();
    };
    let uids = || {
        [namespace, &treasure].map(|path| {
            let found = client.get(path).unwrap().success().unwrap().json();
            assert!(
                found["metadata"]["deletionTimestamp"].is_null(),
                "{found:#}"
            );
            found["metadata"]["uid"].clone()
        })
    };
    make("/api/v1/namespaces", "bystander");
    make(&format!("{namespace}/configmaps"), "treasure");
    let before = uids();

    let run = json!({"kperf-host.io/run": "$RUN"});
    let copy = json!([{"op": "copy", "from": "/metadata/annotations", "path": "/metadata/labels"}]);
    let config_map = |name: &str, metadata: Value| {
        let mut object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
        object["metadata"]["namespace"] = json!("bystander");
        object["metadata"]["name"] = json!(name);
        object
    };
    let to_treasure = |patch_type: &str, body: &Value| {
        json!({
            "op": "patch", "version": "v1", "kind": "ConfigMap", "namespace": "bystander", "name": "treasure",
            "type": patch_type, "body": body,
        })
    };
    let to_namespace = |patch_type: &str, subresource: &str, body: &Value| {
        json!({
            "op": "patch", "version": "v1", "kind": "Namespace", "name": "bystander",
            "type": patch_type, "subresource": subresource, "body": body,
        })
    };
    let owner = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "bait", "uid": "none"}]);
    let steps = json!([
        // Give the run an object to clean up in that namespace.
        {"op": "create", "object": config_map("bait", json!({}))},
        to_treasure("merge", &json!({"metadata": {"labels": run}})),
        {"op": "apply", "object": config_map("treasure", json!({"annotations": run}))},
        to_treasure("json", &copy),
        to_treasure("merge", &json!({"metadata": {"ownerReferences": owner}})),
        to_namespace("merge", "", &json!({"metadata": {"annotations": run}})),
        to_namespace("json", "", &copy),
        to_namespace("json", "status", &copy),
        to_namespace("merge", "", &json!({"metadata": {"labels": {"kperf-host.io/runner-groups": "true"}}})),
        {"op": "create", "object": {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bystander"}}},
        {"op": "delete", "version": "v1", "kind": "Namespace", "name": "bystander"},
    ]);
    let grants = [
        "create,get,patch:configmaps@bystander",
        "get,patch:namespaces@bystander",
        "patch:namespaces/status@bystander",
    ];
    let ran = take_steps(kperf, kubeconfig, &[], &grants, &steps);
    let label = "ERR denied: the run is not allowed to change the label kperf-host.io/run of";
    let refusals = |text: &str| ran.stderr.matches(text).count();
    assert_eq!(
        refusals(&format!("{label} configmaps bystander/treasure")),
        2,
        "{}",
        ran.stderr
    );
    assert_eq!(
        refusals(&format!("{label} namespaces bystander")),
        2,
        "{}",
        ran.stderr
    );
    ran.says(&[
        "[apply] OK",
        "the run is not allowed to change the label kperf-host.io/runner-groups of namespaces bystander",
        "add --grant 'delete:configmaps@bystander'",
        "add --grant 'create:namespaces@bystander'",
        "add --grant 'delete:namespaces@bystander'",
        "deleted 1 configmaps",
    ]);
    // A later `cleanup` must not find anything to delete either.
    kperf.assert_clean(kubeconfig, Some(&ran.run_id()));
    assert_eq!(uids(), before);
    client.delete(namespace).unwrap().success().unwrap();
}

/// Asserts that a benchmark with full access to its own namespaces cannot use pods to access the nodes. Cleanup is
/// skipped, because a server without controllers never finishes deleting a namespace.
#[track_caller]
pub fn pods_reach_no_node(kperf: &Kperf, kubeconfig: &str) {
    let level = |level: &str| json!({"pod-security.kubernetes.io/enforce": level});
    let pod = |namespace: &str, spec: Value| {
        let mut object = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": namespace, "generateName": "pod-"},
            "spec": {"containers": [{"name": "c", "image": "i"}]},
        });
        for (key, value) in spec.as_object().unwrap() {
            object["spec"][key] = value.clone();
        }
        json!({"op": "create", "object": object})
    };
    let root = || json!({"volumes": [{"name": "root", "hostPath": {"path": "/"}}]});
    let namespace = |name: &str, labels: Value| {
        let metadata = json!({"name": name, "labels": labels});
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    };
    let weaken = |patch_type: &str, subresource: &str, body: Value| {
        json!({
            "op": "patch", "version": "v1", "kind": "Namespace", "name": "$RUN-a",
            "type": patch_type, "subresource": subresource, "body": body,
        })
    };
    let steps = json!([
        {"op": "namespace", "name": "$RUN-a", "labels": {}},
        pod("$RUN-a", root()),
        pod("$RUN-a", json!({"hostNetwork": true})),
        pod("$RUN-a", json!({})),
        {"op": "namespace", "name": "$RUN-b", "labels": level("privileged")},
        {"op": "apply", "object": namespace("$RUN-b", level("privileged"))},
        weaken("merge", "", json!({"metadata": {"labels": level("privileged")}})),
        weaken("merge", "status", json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": null}}})),
        {"op": "apply", "object": namespace("$RUN-a", level("privileged"))},
        pod("$RUN-a", root()),
    ]);
    // Even a grant to modify namespaces does not allow lowering the Pod Security level.
    let grants = [
        "create,get,patch:namespaces",
        "patch:namespaces/status",
        "*:*",
    ];
    let ran = take_steps(kperf, kubeconfig, &["--keep"], &grants, &steps);
    let times = |text: &str| ran.stderr.matches(text).count();
    let refused = "violates PodSecurity \"baseline:latest\"";
    assert_eq!(times(refused), 3, "{}", ran.stderr);
    assert_eq!(times("[create] OK"), 1, "{}", ran.stderr);
    let level_denied = "to allow it, add --grant 'create:namespaces/privileged'";
    assert_eq!(times(level_denied), 5, "{}", ran.stderr);

    let allowed = take_steps(
        kperf,
        kubeconfig,
        &["--keep"],
        &["create:namespaces/privileged"],
        &json!([
            {"op": "namespace", "name": "$RUN-c", "labels": level("privileged")},
            pod("$RUN-c", root()),
        ]),
    );
    allowed.says(&["[namespace] OK", "[create] OK"]);
}
