//! Runner groups in namespaces whose admission rejects the default resource requests, or adds a CPU limit.

use std::path::Path;

use kperf_control_plane::{Component, ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use super::path_str;

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

#[test]
#[ignore = "needs a control plane"]
fn runners_omit_only_rejected_default_requests() {
    let options = Options::api_server().with(Component::ControllerManager);
    let plane = ControlPlane::start(options.dedicated()).unwrap();
    let (kperf, client) = (kperf!(), plane.client().unwrap());
    let create = |path: &str, name: &str, mut object: Value| {
        object["metadata"] = json!({"name": name});
        client
            .post(path, &object)
            .unwrap()
            .error_for_status()
            .unwrap();
    };
    let range = |limit: Value| json!({"spec": {"limits": [limit]}});
    for (namespace, limit) in [
        (
            "range",
            json!({"type": "Container", "min": {"cpu": "200m"}}),
        ),
        ("quota", json!({"type": "Container", "min": {"cpu": "10m"}})),
        (
            "limited",
            json!({"type": "Container", "default": {"cpu": "250m"}}),
        ),
    ] {
        create("/api/v1/namespaces", namespace, json!({}));
        create(
            &format!("/api/v1/namespaces/{namespace}/limitranges"),
            "cpu",
            range(limit),
        );
    }
    // One runner with the default requests fits, but not two.
    let quotas = "/api/v1/namespaces/quota/resourcequotas";
    create(quotas, "cpu", json!({"spec": {"hard": {"cpu": "150m"}}}));
    eventually("the quota has a status", || {
        let quota = client.get(&format!("{quotas}/cpu")).unwrap().json();
        quota["status"]["used"]
            .is_object()
            .then_some(())
            .ok_or(quota.to_string())
    });
    // This user cannot create pods, not even as a dry run.
    let resources = [
        "configmaps",
        "secrets",
        "serviceaccounts",
        "jobs",
        "roles",
        "rolebindings",
        "flowschemas",
    ];
    let rules = json!([
        {"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "deletecollection"]},
        {"apiGroups": ["*"], "resources": resources, "verbs": ["*"]},
    ]);
    create(
        &format!("{RBAC}/clusterroles"),
        "tenant",
        json!({"rules": rules}),
    );
    let binding = json!({"roleRef": {"kind": "ClusterRole", "name": "tenant"}, "subjects": [{"kind": "User", "name": "tenant"}]});
    create(&format!("{RBAC}/clusterrolebindings"), "tenant", binding);

    let cpu_request = |kubeconfig: &Path, namespace: &str, name: &str, flags: &[&str]| {
        let list = json!({"version": "v1", "resource": "pods", "namespace": namespace});
        let spec = json!({"total": 1, "requests": [{"shares": 1, "staleList": list}]});
        let group = json!({"name": name, "count": 2, "image": "runner", "loadProfile": {"version": 1, "spec": spec}});
        kperf.write("group.yaml", &group.to_string());
        let run = ["rg", "run", "--runnergroup=group.yaml"];
        let place = [
            "--namespace",
            namespace,
            "--kubeconfig",
            path_str(kubeconfig),
        ];
        let output = kperf
            .run(&[&run[..], &place, flags].concat())
            .assert_exit_code(0);
        assert_eq!(
            output.stderr.contains("gives each runner a CPU limit"),
            namespace == "limited",
            "{output:?}"
        );
        let path = format!("/apis/batch/v1/namespaces/{namespace}/jobs/{name}");
        let job = client
            .get(&path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json();
        job["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"].clone()
    };
    let admin = plane.kubeconfig();
    let tenant = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    assert_eq!(cpu_request(&admin, "default", "a", &[]), "100m");
    assert_eq!(cpu_request(&admin, "limited", "f", &[]), "100m");
    assert_eq!(cpu_request(&admin, "range", "b", &[]), Value::Null);
    assert_eq!(cpu_request(&admin, "quota", "c", &[]), Value::Null);
    let explicit = ["--runner-requests=cpu=50m"];
    assert_eq!(cpu_request(&admin, "range", "d", &explicit), "50m");
    assert_eq!(cpu_request(&tenant, "range", "e", &[]), Value::Null);
}
