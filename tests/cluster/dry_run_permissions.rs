//! A dry run names the RBAC permissions that the user lacks.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{ProcessOutput, kperf};
use serde_json::json;

const PROFILE: &str = "version: 1
specs:
  - total: 100
    requests:
      - {shares: 1, put: {version: v1, resource: configmaps, namespace: default, name: settings, keySpaceSize: 10, payloadSize: 20}}
      - {shares: 1, quorumGet: {version: v1, resource: secrets, namespace: default, name: permitted}}
      - {shares: 1, staleList: {version: v1, resource: nodes}}
";

const DELETE_JOB: &str = "jobs:
  - {name: remove, jobType: delete, qps: 5, burst: 5, objects: [{kind: ConfigMap, labelSelector: {app: shop}}]}
";

fn missing_permissions(output: &ProcessOutput) -> Vec<&str> {
    let list = output
        .stderr
        .lines()
        .skip_while(|line| !line.contains("missing RBAC permissions:"));
    list.skip(1)
        .map_while(|line| line.strip_prefix("  "))
        .collect()
}

#[test]
#[ignore = "needs a control plane"]
fn dry_run_warns_about_missing_permissions() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default";
    for (path, object) in [
        (
            "/api/v1/namespaces/default/configmaps".to_owned(),
            json!({"metadata": {"name": "settings-3", "labels": {"app": "shop"}}}),
        ),
        (
            format!("{rbac}/roles"),
            json!({"metadata": {"name": "reader"}, "rules": [
                {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]},
                {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"], "resourceNames": ["permitted"]},
            ]}),
        ),
        (
            format!("{rbac}/rolebindings"),
            json!({
                "metadata": {"name": "reader"},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "reader"},
                "subjects": [{"kind": "User", "name": "reader"}],
            }),
        ),
    ] {
        let client = plane.client().unwrap();
        client
            .post(&path, &object)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let kperf = kperf!();
    kperf.write("profile.yaml", PROFILE);
    kperf.write("delete.yml", DELETE_JOB);
    let dry_run = |file: &str, kubeconfig: &std::path::Path| {
        let kubeconfig = kubeconfig.to_str().unwrap();
        kperf
            .run(&["run", file, "--dry-run", "--kubeconfig", kubeconfig])
            .assert_exit_code(0)
    };

    for file in ["profile.yaml", "delete.yml"] {
        let output = dry_run(file, &plane.kubeconfig());
        output.assert_stderr_contains(&[
            "configmaps default/settings-3\n",
            "found no missing RBAC permission",
        ]);
    }
    let reader = plane.kubeconfig_for_user("reader", &[]).unwrap();
    let output = dry_run("profile.yaml", &reader);
    output.assert_stderr_contains(&["modify configmaps default/settings-3\n"]);
    assert_eq!(
        missing_permissions(&output),
        ["update configmaps in default", "list nodes"]
    );
    let observe = "observe: [{name: a, pods: {namespace: shop}}, {name: b, service: shop/b, serviceAccount: shop/b}]";
    kperf.write("observe.yaml", &format!("{PROFILE}{observe}"));
    dry_run("observe.yaml", &reader).assert_stderr_contains(&[
        "list pods in shop",
        "get nodes/proxy",
        "get services in shop",
        "create pods/portforward in shop",
        "create serviceaccounts/token in shop",
    ]);
    let output = dry_run("delete.yml", &reader);
    assert_eq!(
        missing_permissions(&output),
        ["list configmaps", "watch configmaps", "delete configmaps"]
    );
}

#[test]
#[ignore = "needs a control plane"]
fn dry_run_and_run_agree_on_a_denied_setup() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let kperf = kperf!();
    kperf.write(
        "profile.yaml",
        "{version: 1, setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map}}}],
          specs: [{total: 2, requests: [{request: {path: /version}}]}]}",
    );
    let (admin, nobody) = (
        plane.kubeconfig(),
        plane.kubeconfig_for_user("nobody", &[]).unwrap(),
    );
    for (kubeconfig, flag, missing) in [
        (&admin, "--namespace=default", None),
        (&nobody, "--seed=1", Some("create namespaces")),
        (
            &nobody,
            "--namespace=default",
            Some("create configmaps in default"),
        ),
    ] {
        let kubeconfig = kubeconfig.to_str().unwrap();
        let command = ["run", "profile.yaml", flag, "--kubeconfig", kubeconfig];
        let code = if missing.is_some() { 4 } else { 0 };
        kperf.run(&command).assert_exit_code(code);
        let dry_run = kperf.run(&[&command[..], &["--dry-run"]].concat());
        let text = dry_run.assert_exit_code(code).text();
        assert_eq!(
            text.contains("the load is valid"),
            missing.is_none(),
            "{text}"
        );
        let error = text
            .lines()
            .find(|line| line.contains("the run cannot start"));
        assert!(
            missing.is_none_or(|missing| error.is_some_and(|line| line.contains(missing))),
            "{text}"
        );
    }
}
