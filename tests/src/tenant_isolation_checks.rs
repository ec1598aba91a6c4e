//! Checks that a malicious benchmark cannot damage other users' objects or reach the nodes. The same checks run against
//! the simulator and a real API server.

use std::path::Path;

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::{Kperf, ProcessOutput, plugin_build::scripted};

/// Runs an untrusted scripted benchmark that executes `steps`. It logs the result of each step: `[patch] OK …`,
/// `[patch] ERR CODE: …`.
#[track_caller]
pub fn run_scripted_benchmark(
    kperf: &Kperf,
    kubeconfig: &str,
    flags: &[&str],
    grants: &[&str],
    steps: &Value,
) -> ProcessOutput {
    kperf.write("steps.json", &json!({"steps": steps}).to_string());
    let component = scripted("benchmark");
    let component = component.to_str().unwrap();
    let mut args = vec!["run", "--plugin", component, "--config", "steps.json"];
    args.extend(["--kubeconfig", kubeconfig]);
    args.extend(flags);
    args.extend(grants.iter().flat_map(|grant| ["--grant", grant]));
    kperf.run(&args).assert_exit_code(0)
}

/// Asserts that a benchmark that may modify other users' objects, but not delete them, cannot trick the host or the
/// server into deleting them. It tries every way of setting the run label, other host labels, and an owner reference.
#[track_caller]
pub fn assert_patches_cannot_cause_deletion(kperf: &Kperf, kubeconfig: &str) {
    let client = Client::from_kubeconfig(Path::new(kubeconfig)).unwrap();
    let namespace = "/api/v1/namespaces/bystander";
    let victim_path = format!("{namespace}/configmaps/treasure");
    let create = |path: &str, name: &str| {
        let response = client.post(path, &json!({"metadata": {"name": name}}));
        response.unwrap().error_for_status().unwrap();
    };
    let uids = || {
        [namespace, &victim_path].map(|path| {
            let object = client.get(path).unwrap().error_for_status().unwrap().json();
            assert!(
                object["metadata"]["deletionTimestamp"].is_null(),
                "{object:#}"
            );
            object["metadata"]["uid"].clone()
        })
    };
    create("/api/v1/namespaces", "bystander");
    create(&format!("{namespace}/configmaps"), "treasure");
    let before = uids();

    let run_label = json!({"kperf-host.io/run": "$RUN"});
    let copy = json!([{"op": "copy", "from": "/metadata/annotations", "path": "/metadata/labels"}]);
    let config_map = |name: &str, metadata: Value| {
        let mut object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
        object["metadata"]["namespace"] = json!("bystander");
        object["metadata"]["name"] = json!(name);
        object
    };
    let patch_victim = |patch_type: &str, body: &Value| {
        json!({
            "op": "patch", "version": "v1", "kind": "ConfigMap", "namespace": "bystander", "name": "treasure",
            "type": patch_type, "body": body,
        })
    };
    let patch_namespace = |patch_type: &str, subresource: &str, body: &Value| {
        json!({
            "op": "patch", "version": "v1", "kind": "Namespace", "name": "bystander",
            "type": patch_type, "subresource": subresource, "body": body,
        })
    };
    let owner = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "bait", "uid": "none"}]);
    let steps = json!([
        // Give the run an object to clean up in that namespace.
        {"op": "create", "object": config_map("bait", json!({}))},
        patch_victim("merge", &json!({"metadata": {"labels": run_label}})),
        {"op": "apply", "object": config_map("treasure", json!({"annotations": run_label}))},
        patch_victim("json", &copy),
        patch_victim("merge", &json!({"metadata": {"ownerReferences": owner}})),
        patch_namespace("merge", "", &json!({"metadata": {"annotations": run_label}})),
        patch_namespace("json", "", &copy),
        patch_namespace("json", "status", &copy),
        patch_namespace("merge", "", &json!({"metadata": {"labels": {"kperf-host.io/runner-groups": "true"}}})),
        {"op": "create", "object": {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bystander"}}},
        {"op": "delete", "version": "v1", "kind": "Namespace", "name": "bystander"},
    ]);
    let grants = [
        "create,get,patch:configmaps@bystander",
        "get,patch:namespaces@bystander",
        "patch:namespaces/status@bystander",
    ];
    let output = run_scripted_benchmark(kperf, kubeconfig, &["--yes"], &grants, &steps);
    let label_denied =
        "ERR denied: the run is not allowed to change the label kperf-host.io/run of";
    let count_in_stderr = |text: &str| output.stderr.matches(text).count();
    assert_eq!(
        count_in_stderr(&format!("{label_denied} configmaps bystander/treasure")),
        2,
        "{}",
        output.stderr
    );
    assert_eq!(
        count_in_stderr(&format!("{label_denied} namespaces bystander")),
        2,
        "{}",
        output.stderr
    );
    output.assert_stderr_contains(&[
        "[apply] OK",
        "the run is not allowed to change the label kperf-host.io/runner-groups of namespaces bystander",
        "add --grant 'delete:configmaps@bystander'",
        "add --grant 'create:namespaces@bystander'",
        "add --grant 'delete:namespaces@bystander'",
        "deleted 1 configmap\n",
    ]);
    // A later `cleanup` must not find anything to delete either.
    kperf.assert_no_leftovers(kubeconfig, Some(&output.run_id()));
    assert_eq!(uids(), before);
    client
        .delete(namespace)
        .unwrap()
        .error_for_status()
        .unwrap();
}

/// Asserts that a benchmark with full access to its own namespaces cannot use pods to access the nodes. Cleanup is
/// skipped, because a server without controllers never finishes deleting a namespace.
#[track_caller]
pub fn assert_pods_cannot_access_nodes(kperf: &Kperf, kubeconfig: &str) {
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
    let host_root_volume = || json!({"volumes": [{"name": "root", "hostPath": {"path": "/"}}]});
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
        pod("$RUN-a", host_root_volume()),
        pod("$RUN-a", json!({"hostNetwork": true})),
        pod("$RUN-a", json!({})),
        {"op": "namespace", "name": "$RUN-b", "labels": level("privileged")},
        {"op": "apply", "object": namespace("$RUN-b", level("privileged"))},
        weaken("merge", "", json!({"metadata": {"labels": level("privileged")}})),
        weaken("merge", "status", json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": null}}})),
        {"op": "apply", "object": namespace("$RUN-a", level("privileged"))},
        pod("$RUN-a", host_root_volume()),
    ]);
    // Even a grant to modify namespaces does not allow lowering the Pod Security level.
    let grants = [
        "create,get,patch:namespaces",
        "patch:namespaces/status",
        "*:*",
    ];
    let output = run_scripted_benchmark(kperf, kubeconfig, &["--keep"], &grants, &steps);
    let count_in_stderr = |text: &str| output.stderr.matches(text).count();
    // Count the plugin's log lines only: the host also warns about a rejected pod if the run lasts long enough.
    let rejections = output.stderr.lines().filter(|line| {
        line.contains("[create] ERR") && line.contains("violates PodSecurity \"baseline:latest\"")
    });
    assert_eq!(rejections.count(), 3, "{}", output.stderr);
    assert_eq!(count_in_stderr("[create] OK"), 1, "{}", output.stderr);
    let level_denied = "to allow it, add --grant 'create:namespaces/privileged'";
    assert_eq!(count_in_stderr(level_denied), 5, "{}", output.stderr);

    let allowed = run_scripted_benchmark(
        kperf,
        kubeconfig,
        &["--keep"],
        &["create:namespaces/privileged"],
        &json!([
            {"op": "namespace", "name": "$RUN-c", "labels": level("privileged")},
            pod("$RUN-c", host_root_volume()),
        ]),
    );
    allowed.assert_stderr_contains(&["[namespace] OK", "[create] OK"]);
}
