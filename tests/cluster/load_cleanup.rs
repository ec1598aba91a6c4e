//! The cleanup of a load's objects on a real API server.

use std::time::UNIX_EPOCH;

use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_tests::{
    ClusterCli, cleanup_checks, eventually,
    gadget_operator::{self, GadgetOperator, cluster_state, credentials, gadget},
    kperf,
    plugin_build::scripted,
};
use serde_json::{Value, json};

use crate::admin_kubeconfig;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";

#[test]
#[ignore = "needs a control plane"]
fn objects_of_a_generator_are_reported_without_the_list_permission_and_deleted() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default";
    let metadata = json!({"name": "writer"});
    let rules =
        json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create", "update"]}]);
    let binding = json!({
        "metadata": metadata, "roleRef": {"kind": "Role", "name": "writer"},
        "subjects": [{"kind": "User", "name": "writer"}],
    });
    for (resource, object) in [
        ("roles", json!({"metadata": metadata, "rules": rules})),
        ("rolebindings", binding),
    ] {
        let response = client.post(&format!("{rbac}/{resource}"), &object).unwrap();
        response.error_for_status().unwrap();
    }
    let kperf = kperf!();
    let admin_config = &admin_kubeconfig(&plane);
    let mut config: Value =
        serde_json::from_str(&std::fs::read_to_string(admin_config).unwrap()).unwrap();
    config["users"][0]["user"]["as"] = json!("writer");
    kperf.write("writer.kubeconfig", &config.to_string());
    let cli = |kubeconfig| ClusterCli {
        kperf: &kperf,
        kubeconfig,
    };
    let (admin, writer) = (cli(admin_config.as_str()), cli("writer.kubeconfig"));

    let request = |method: &str, path: &str, body: &str, capture: &str| json!({"method": method, "path": path, "body": body, "capture": [capture], "headers": {"content-type": "application/json"}});
    let write_profile = |first: Value, then: Value| {
        let entry = json!({"shares": 1, "plugin": scripted("generator"), "config": {"requests": [first], "then": then}});
        let profile = json!({"version": 1, "grants": ["create,update:configmaps"], "specs": [{"total": 5, "client": 1, "conns": 1, "requests": [entry]}]});
        kperf.write("p.yaml", &profile.to_string());
    };
    let owner = r#"{"metadata": {"generateName": "owner-"}}"#;
    let dependent = r#"{"metadata": {"generateName": "dependent-", "ownerReferences": [
        {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": "$captured"}]}}"#;
    write_profile(
        request("POST", MAPS, owner, "/metadata/uid"),
        request("POST", MAPS, dependent, "/kind"),
    );
    let count = |report: &Value| {
        let run = report["run_id"].as_str().unwrap();
        let list = client.get(&format!("{MAPS}?labelSelector=kperf-host.io/run%3D{run}"));
        list.unwrap().json()["items"].as_array().unwrap().len()
    };

    let report = eventually("the binding takes effect", || {
        let output = writer.run("run p.yaml --yes --keep --user-agent tester/1 --output json");
        let report: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
        (output.code == Some(0) && report["overall"]["succeeded"] == 2)
            .then_some(report)
            .ok_or(output.text())
    });
    let findings = report["findings"].to_string();
    assert!(
        findings.contains("an unknown number of configmaps"),
        "{findings}"
    );
    assert_eq!(count(&report), 2);
    let cleanup = format!("cleanup --run {}", report["run_id"].as_str().unwrap());
    admin.run(&cleanup).assert_exit_code(0);
    assert_eq!(count(&report), 0);

    let report = admin.run_json("run p.yaml --yes");
    assert_eq!(
        (report["overall"]["succeeded"].as_u64(), count(&report)),
        (Some(2), 0)
    );

    // A real server also names the host's labels in `managedFields`.
    let update = request("PUT", &format!("{MAPS}/a"), "$captured", "/kind");
    write_profile(
        request("POST", MAPS, r#"{"metadata": {"name": "a"}}"#, ""),
        update,
    );
    assert_eq!(
        admin.run_json("run p.yaml --yes")["overall"]["succeeded"],
        2
    );
}

#[test]
#[ignore = "needs a control plane"]
fn cleanup_keeps_older_objects_and_waits_for_finalizers_on_a_real_server() {
    let plane = ControlPlane::start(Options::full().dedicated()).unwrap();
    let cli = ClusterCli {
        kperf: &kperf!(),
        kubeconfig: &admin_kubeconfig(&plane),
    };
    let client = plane.client().unwrap();
    check_crd_without_the_permission_to_delete_its_objects(cli, client);
    cleanup_checks::check_ownership_and_order(cli);
    check_policy_that_denies_deletion(cli, client);

    // All of these objects are newer than the run, so only `managedFields` shows who set the label.
    let labels = json!({"kperf-host.io/run": "r60000000-000000"});
    let objects = [
        (
            "/api/v1/namespaces",
            json!({"metadata": {"name": "newer"}}),
            true,
        ),
        (
            MAPS,
            json!({"metadata": {"name": "newer"}, "data": {"a": "b"}}),
            true,
        ),
        (
            MAPS,
            json!({"metadata": {"name": "own", "labels": labels}, "data": {"a": "b"}}),
            false,
        ),
    ]
    .map(|(collection, object, is_kept)| {
        client
            .post(&format!("{collection}?fieldManager=kperf-host"), &object)
            .unwrap()
            .error_for_status()
            .unwrap();
        (
            format!(
                "{collection}/{}",
                object["metadata"]["name"].as_str().unwrap()
            ),
            is_kept,
        )
    });
    let now = || UNIX_EPOCH.elapsed().unwrap().as_secs();
    let created = now();
    eventually("the next second", || {
        (now() > created).then_some(()).ok_or_else(String::new)
    });
    for (path, _) in &objects {
        let patch = json!({"metadata": {"labels": labels}});
        client
            .merge_patch(&format!("{path}?fieldManager=controller"), &patch)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    cli.run("cleanup --run r60000000-000000")
        .assert_exit_code(0);
    for (path, is_kept) in objects {
        assert_eq!(client.get(&path).unwrap().status == 200, is_kept, "{path}");
    }
}

#[test]
#[ignore = "needs a control plane"]
fn cleanup_without_controllers_removes_the_namespace_and_keeps_a_copy() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let cli = ClusterCli {
        kperf: &kperf!(),
        kubeconfig: &admin_kubeconfig(&plane),
    };
    let before = object_names(client);
    let map = |name, namespace| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}});
    let requests = [
        json!({"verb": "apply", "manifest": map("unlabelled", "$namespace")}),
        json!({"verb": "create", "manifest": map("load-$unique", "default")}),
    ];
    let specs = requests.map(|request| json!({"total": 2, "requests": [{"request": request}]}));
    cli.kperf
        .write("p.yaml", &json!({"version": 1, "specs": specs}).to_string());
    let report = cli.run_json("run p.yaml --keep --runners 2 --local");
    let run = report["run_id"].as_str().unwrap();
    let copy = json!({"metadata": {"name": "copy", "labels": {"kperf-host.io/run": run}}});
    let path = format!("{MAPS}?fieldManager=kubectl-create");
    client
        .post(&path, &copy)
        .unwrap()
        .error_for_status()
        .unwrap();

    cli.run(&format!("cleanup --run {run}"))
        .assert_exit_code(0)
        .assert_stderr_contains(&["1 namespace", "did not create: default/copy;"]);
    client
        .delete(&format!("{MAPS}/copy"))
        .unwrap()
        .error_for_status()
        .unwrap();
    assert_eq!(object_names(client), before);
}

#[test]
#[ignore = "needs a control plane"]
fn cleanup_without_controllers_removes_protected_volumes_and_bound_pods() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let cli = ClusterCli {
        kperf: &kperf!(),
        kubeconfig: &admin_kubeconfig(&plane),
    };
    let before = object_names(client);
    let object = |kind, spec| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "own"}, "spec": spec});
    let (modes, size) = (["ReadWriteOnce"], json!({"storage": "1Gi"}));
    let volume = json!({"accessModes": modes, "capacity": size, "hostPath": {"path": "/data"}});
    let claim = json!({"accessModes": modes, "resources": {"requests": size}});
    let pod = json!({"nodeName": "missing", "containers": [{"name": "c", "image": "i"}]});
    let claim = object("PersistentVolumeClaim", claim);
    let profile = json!({
        "version": 1,
        "setup": [{"manifest": object("PersistentVolume", volume)}, {"manifest": object("Pod", pod)}],
        "specs": [{"total": 1, "requests": [{"request": {"verb": "apply", "manifest": claim}}]}],
    });
    cli.kperf.write("p.yaml", &profile.to_string());
    for command in ["run p.yaml", "run p.yaml --namespace default"] {
        let _ = cli.run_json(&format!("{command} --cleanup-timeout 60s"));
        for resource in ["persistentvolumes", "persistentvolumeclaims", "pods"] {
            let list = client.get(&format!("/api/v1/{resource}")).unwrap().json();
            assert_eq!(list["items"], json!([]), "{command}");
        }
        assert_eq!(object_names(client), before);
    }
}

/// Returns the names of the namespaces, and of the ConfigMaps outside `kube-system`.
fn object_names(client: &Client) -> Vec<Value> {
    let paths = [
        "/api/v1/namespaces",
        "/api/v1/configmaps?fieldSelector=metadata.namespace!%3Dkube-system",
    ];
    let lists = paths.map(|path| client.get(path).unwrap().json());
    let objects = lists
        .iter()
        .flat_map(|list| list["items"].as_array().unwrap());
    objects
        .map(|object| object["metadata"]["name"].clone())
        .collect()
}

/// The cleanup must delete the run's admission policy, then the Gadget that the policy protects, and only then the Secret.
fn check_policy_that_denies_deletion(cli: ClusterCli<'_>, client: &Client) {
    let before = cluster_state(client);
    let _operator = GadgetOperator::start(cli.kubeconfig.as_ref(), false);
    let admission = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "protect"}, "spec": spec});
    let rule = json!({"apiGroups": ["example.com"], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["gadgets"]});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]});
    let binding = json!({"policyName": "protect", "validationActions": ["Deny"]});
    let setup = [
        admission("ValidatingAdmissionPolicy", policy),
        admission("ValidatingAdmissionPolicyBinding", binding),
        credentials("default"),
        gadget("protected", "no"),
    ]
    .map(|manifest| json!({"manifest": manifest}));
    let profile = json!({"version": 1, "setup": setup, "specs": [{"total": 1, "requests": [{"request": {"path": "/version"}}]}]});
    cli.kperf.write("protected.yaml", &profile.to_string());
    let report = cli.run_json("run protected.yaml --namespace default --keep");
    eventually("the policy denies the deletion", || {
        let path = format!(
            "{}/namespaces/default/gadgets/protected?dryRun=All",
            gadget_operator::API
        );
        let status = client.delete(&path).unwrap().status;
        (status == 422).then_some(()).ok_or(status.to_string())
    });
    let run = report["run_id"].as_str().unwrap();
    cli.run(&format!("cleanup --run {run} --timeout 120s"))
        .assert_exit_code(0);
    assert_eq!(cluster_state(client), before);
}

/// Only the deletion of the CRD removes the Gadget, so it must precede that of the Secret.
fn check_crd_without_the_permission_to_delete_its_objects(admin: ClusterCli<'_>, client: &Client) {
    let rules = json!([
        {"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch", "create"]},
        {"apiGroups": ["", "apiextensions.k8s.io"], "resources": ["*"], "verbs": ["*"]},
    ]);
    let metadata = json!({"name": "creator"});
    let binding = json!({
        "metadata": metadata, "roleRef": {"kind": "ClusterRole", "name": "creator"},
        "subjects": [{"kind": "User", "name": "creator"}],
    });
    for (resource, object) in [
        (
            "clusterroles",
            json!({"metadata": metadata, "rules": rules}),
        ),
        ("clusterrolebindings", binding),
    ] {
        let path = format!("/apis/rbac.authorization.k8s.io/v1/{resource}");
        client
            .post(&path, &object)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let mut config: Value =
        serde_json::from_str(&std::fs::read_to_string(admin.kubeconfig).unwrap()).unwrap();
    config["users"][0]["user"]["as"] = json!("creator");
    admin.kperf.write("creator.kubeconfig", &config.to_string());
    let creator = ClusterCli {
        kubeconfig: "creator.kubeconfig",
        ..admin
    };
    eventually("the binding takes effect", || {
        let output = creator.run("cleanup --list");
        (output.code == Some(0)).then_some(()).ok_or(output.text())
    });

    let _operator = GadgetOperator::start(admin.kubeconfig.as_ref(), false);
    let setup = [
        gadget_operator::definition(),
        credentials("default"),
        gadget("held", "no"),
    ]
    .map(|manifest| json!({"manifest": manifest}));
    let profile = json!({"version": 1, "setup": setup, "specs": [{"total": 1, "requests": [{"request": {"path": "/version"}}]}]});
    admin.kperf.write("crd.yaml", &profile.to_string());
    creator
        .run("run crd.yaml --namespace default --cleanup-timeout 120s")
        .assert_exit_code(0)
        .assert_stderr_contains(&["1 customresourcedefinition", "1 gadget", "1 secret"]);
}
