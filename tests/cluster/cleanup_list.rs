//! `cleanup --list` under the RBAC of a real API server.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::json;

use crate::admin_kubeconfig;

#[test]
#[ignore = "needs a control plane"]
fn cleanup_list_warns_about_resources_the_user_cannot_list() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let create = |path: &str, object| {
        client
            .post(&format!("{path}?fieldManager=kperf-host"), &object)
            .unwrap()
            .error_for_status()
            .unwrap()
    };
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let metadata = |run: &str| json!({"name": run, "labels": {"kperf-host.io/run": run}});
    create("/api/v1/nodes", json!({"metadata": metadata("visible")}));
    let rules =
        json!([{"apiGroups": [""], "resources": ["namespaces", "nodes"], "verbs": ["list"]}]);
    create(
        &format!("{rbac}/clusterroles"),
        json!({"metadata": metadata("hidden"), "rules": rules}),
    );
    let binding = json!({
        "metadata": {"name": "viewer"},
        "roleRef": {"kind": "ClusterRole", "name": "hidden"},
        "subjects": [{"kind": "User", "name": "viewer"}],
    });
    create(&format!("{rbac}/clusterrolebindings"), binding);

    let spec = json!({"priorityLevelConfiguration": {"name": "global-default"}});
    create(
        "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
        json!({"metadata": metadata("hidden"), "spec": spec}),
    );
    create(
        "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
        json!({"metadata": metadata("hidden")}),
    );

    let kperf = kperf!();
    let text = std::fs::read_to_string(admin_kubeconfig(&plane)).unwrap();
    let mut config: serde_json::Value = serde_json::from_str(&text).unwrap();
    config["users"][0]["user"]["as"] = json!("viewer");
    kperf.write("viewer.kubeconfig", &config.to_string());
    let list = |kubeconfig: &str| kperf.run(&["cleanup", "--list", "--kubeconfig", kubeconfig]);
    let listed = eventually("the binding takes effect", || {
        let listed = list("viewer.kubeconfig");
        let is_complete =
            listed.stdout.starts_with("visible\t") && !listed.stderr.contains("error:");
        let stderr = listed.stderr.clone();
        is_complete.then_some(listed).ok_or(stderr)
    });
    assert_eq!(listed.stdout.lines().count(), 1, "{}", listed.stdout);
    listed.assert_exit_code(0).assert_stderr_contains(&[
        "not permitted",
        "clusterroles.rbac.authorization.k8s.io",
        "leases.coordination.k8s.io",
    ]);

    let listed = list(&admin_kubeconfig(&plane)).assert_exit_code(0);
    assert_eq!(listed.stdout.lines().count(), 2, "{}", listed.stdout);
    let hidden = "\tobjects/clusterroles.rbac.authorization.k8s.io=1,objects/flowschemas.flowcontrol.apiserver.k8s.io=1,\
                  objects/validatingwebhookconfigurations.admissionregistration.k8s.io=1\n";
    assert!(listed.stdout.contains(hidden), "{}", listed.stdout);
    assert!(!listed.stderr.contains("incomplete"), "{}", listed.stderr);

    config["users"][0]["user"]["as"] = json!("tenant");
    kperf.write("tenant.kubeconfig", &config.to_string());
    list("tenant.kubeconfig")
        .assert_exit_code(4)
        .assert_stderr_contains(&["name your namespace with --namespace"]);
    let roles = format!("{rbac}/namespaces/default");
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "get", "delete"]}]);
    let (metadata_of_role, role) = (
        json!({"name": "tenant"}),
        json!({"kind": "Role", "name": "tenant"}),
    );
    create(
        &format!("{roles}/roles"),
        json!({"metadata": metadata_of_role, "rules": rules}),
    );
    let subjects = json!([{"kind": "User", "name": "tenant"}]);
    create(
        &format!("{roles}/rolebindings"),
        json!({"metadata": metadata_of_role, "roleRef": role, "subjects": subjects}),
    );
    create(
        "/api/v1/namespaces/default/configmaps",
        json!({"metadata": metadata("own")}),
    );
    let listed = eventually("the tenant's binding takes effect", || {
        let listed = list("tenant.kubeconfig");
        let stderr = listed.stderr.clone();
        listed
            .stdout
            .starts_with("own\t")
            .then_some(listed)
            .ok_or(stderr)
    });
    listed
        .assert_exit_code(0)
        .assert_stderr_contains(&["only namespace default is searched"]);

    let tenant = |args: &[&str]| kperf.run(&[args, &["--kubeconfig=tenant.kubeconfig"]].concat());
    // The tenant cannot know whether the run has used other namespaces.
    tenant(&["cleanup", "--run=own"])
        .assert_exit_code(7)
        .assert_stderr_contains(&["deleted 1 configmap", "objects may remain", "--namespace"]);
    let _ = tenant(&["cleanup", "--run=own", "-n", "default"]).assert_exit_code(0);
    tenant(&["cleanup", "--run=own", "-n", "kube-system"])
        .assert_exit_code(7)
        .assert_stderr_contains(&["forbidden"]);

    // A namespace that the server has refused to create is no leftover.
    let denied = tenant(&["run", "--plugin=pod_startup_latency", "--yes"]).text();
    assert!(
        denied.contains("cannot create resource \"namespaces\""),
        "{denied}"
    );
    assert!(!denied.contains("the cleanup failed"), "{denied}");

    // The run may have created objects that the tenant cannot list.
    let name = json!({"name": "create-secrets"});
    let rules = json!([{"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]}]);
    create(
        &format!("{roles}/roles"),
        json!({"metadata": name, "rules": rules}),
    );
    let role = json!({"kind": "Role", "name": name["name"]});
    let binding = json!({"metadata": name, "roleRef": role, "subjects": subjects});
    create(&format!("{roles}/rolebindings"), binding);
    eventually("the binding takes effect", || {
        create(
            "/api/v1/namespaces/default/configmaps",
            json!({"metadata": metadata("own")}),
        );
        let output = tenant(&["cleanup", "--run=own", "-n", "default"]);
        output.assert_stderr_contains(&["deleted 1 configmap"]);
        (output.code == Some(7)).then_some(()).ok_or(output.stderr)
    });
}
