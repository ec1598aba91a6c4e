//! `--resume` deletes what a tenant may find, and stops once if a search is forbidden.

use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::json;

use super::{
    MAP, NAMESPACES, RBAC, admit_tenant, bind_tenant, map_load, run_ids, wait_for_second_namespace,
};

#[test]
#[ignore = "needs a control plane"]
fn resume_stops_once_if_the_tenant_may_not_search_for_all_objects() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["nodes"], "verbs": ["create"]}]);
    bind_tenant(client, RBAC, "ClusterRole", &rules);
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "second");
    eventually("the cluster role takes effect", || {
        let response = tenant.post("/api/v1/nodes", &json!({"metadata": {"name": "probe"}}));
        (response.unwrap().error_for_status()).map_err(|error| error.to_string())
    });
    let node = "{manifest: {apiVersion: v1, kind: Node, metadata: {name: node-$run}}}";
    let create = format!("{{request: {{verb: create, manifest: {MAP}}}}}");
    let varying = create.replace("second", "other-$index");
    // The launcher does not see the namespaces that the runners use.
    for (setup, requests, flags) in [
        (node, create.clone(), ""),
        ("", format!("{create}, {varying}"), "--runners=2 --local"),
    ] {
        let kperf = kperf!();
        let specs = format!("[{{rate: 5, total: 3000, requests: [{requests}]}}]");
        kperf.write(
            "test.yaml",
            &format!("{{version: 1, setup: [{setup}], specs: {specs}}}"),
        );
        let command = format!(
            "run test.yaml --yes --namespace=second --repeat=2 --resume --kubeconfig={} {flags}",
            kubeconfig.display()
        );
        let command: Vec<_> = command.split_whitespace().collect();
        let mut killed = kperf.start(&command);
        let run = wait_for_second_namespace(&mut killed, client);
        killed.kill();

        let advice = format!("ask an administrator to run `kperf-host cleanup --run {run}");
        kperf
            .run(&command)
            .assert_exit_code(7)
            .assert_stderr_contains(&[&advice]);
        assert!(!run_ids(client, "second").contains(&run), "{flags}");
        let mut resumed = kperf.start(&command);
        resumed.wait_for_stderr(&format!("cleaning up the unfinished run {run}"));
        wait_for_second_namespace(&mut resumed, client);
        resumed.interrupt();
        let _ = resumed.wait().assert_exit_code(130);
    }
}

#[test]
#[ignore = "needs a control plane"]
fn resume_searches_a_namespace_that_has_denied_a_creation() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    for namespace in NAMESPACES {
        admit_tenant(client, &tenant, namespace);
    }
    let kperf = kperf!();
    let specs = ["first/secrets", "second/configmaps"]
        .into_iter()
        .zip([2, 600]);
    let specs: Vec<_> = specs
        .map(|(collection, total)| {
            let path = format!("/api/v1/namespaces/{collection}");
            let body = json!({"metadata": {"generateName": "object-"}});
            let request = json!({"method": "POST", "path": path, "body": body});
            json!({"rate": 2, "total": total, "requests": [{"request": request}]})
        })
        .collect();
    kperf.write(
        "test.yaml",
        &json!({"version": 1, "specs": specs}).to_string(),
    );
    let target = format!("--kubeconfig={}", kubeconfig.display());
    let command = [
        "run",
        "test.yaml",
        "--yes",
        "--cleanup",
        "--repeat=2",
        "--resume",
        &target,
    ];
    let mut killed = kperf.start(&command);
    let run = wait_for_second_namespace(&mut killed, client);
    killed.kill();

    // This stands for a creation whose response the run has not received.
    let late = json!({"metadata": {"name": "late", "labels": {"kperf-host.io/run": run}}});
    let response = tenant.post(
        "/api/v1/namespaces/first/configmaps?fieldManager=kperf-host",
        &late,
    );
    response.unwrap().error_for_status().unwrap();
    let mut resumed = kperf.start(&command);
    resumed.wait_for_stderr("run 1 of 2");
    assert!(
        !run_ids(client, "first").contains(&run),
        "{}",
        resumed.stderr()
    );
}

#[test]
#[ignore = "needs a control plane"]
fn resume_stops_once_for_an_unlistable_kind_in_a_denied_namespace() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]}]);
    bind_tenant(
        client,
        &format!("{RBAC}/namespaces/default"),
        "Role",
        &rules,
    );
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "second");
    let kperf = kperf!();
    // The tenant may not create ConfigMaps in `default`.
    let manifest = MAP.replace("second", "default");
    let denied = format!(
        "specs: [{{total: 2, requests: [{{request: {{verb: create, manifest: {manifest}}}}}]}}, "
    );
    kperf.write("test.yaml", &map_load(12000).replace("specs: [", &denied));
    let command = format!(
        "run test.yaml --yes --namespace=second --cleanup --repeat=2 --resume --kubeconfig={}",
        kubeconfig.display()
    );
    let command: Vec<_> = command.split(' ').collect();
    let mut killed = kperf.start(&command);
    let run = wait_for_second_namespace(&mut killed, client);
    killed.kill();

    kperf
        .run(&command)
        .assert_exit_code(7)
        .assert_stderr_contains(&["secrets: cannot check for objects of the run"]);
    assert!(!run_ids(client, "second").contains(&run));
    kperf.start(&command).wait_for_stderr("run 1 of 2");
}
