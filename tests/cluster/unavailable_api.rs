//! Kubernetes cannot finish deleting a namespace while an aggregated API is down.

use kperf_control_plane::{Client, Component, ControlPlane, Options};
use kperf_tests::{ClusterCli, eventually, kperf};
use serde_json::{Value, json};

use crate::admin_kubeconfig;

const API_SERVICES: &str = "/apis/apiregistration.k8s.io/v1/apiservices";
const NAME: &str = "v1beta1.metrics.example.com";

/// An APIService whose Service does not exist.
fn dead_api_service() -> Value {
    json!({
        "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": NAME},
        "spec": {
            "group": "metrics.example.com", "version": "v1beta1", "groupPriorityMinimum": 100, "versionPriority": 100,
            "service": {"namespace": "default", "name": "missing"}, "insecureSkipTLSVerify": true,
        },
    })
}

fn profile(manifest: &Value) -> String {
    let specs = json!([{"total": 1, "requests": [{"request": {"path": "/version"}}]}]);
    json!({"version": 1, "setup": [{"manifest": manifest}, {"wait": "2s"}], "specs": specs})
        .to_string()
}

fn namespace_status(client: &Client, run: &str) -> u16 {
    client
        .get(&format!("/api/v1/namespaces/kperf-{run}"))
        .unwrap()
        .status
}

#[test]
#[ignore = "needs a control plane"]
fn unavailable_api_fails_the_cleanup_only_if_the_run_has_used_it() {
    let options = Options::api_server().with(Component::ControllerManager);
    let plane = ControlPlane::start(options.dedicated()).unwrap();
    let client = plane.client().unwrap();
    let cli = ClusterCli {
        kperf: &kperf!(),
        kubeconfig: &admin_kubeconfig(&plane),
    };
    let warning = format!("the aggregated API {NAME} is down");

    // The run's own APIService must not block its namespace.
    cli.kperf.write("own.yaml", &profile(&dead_api_service()));
    let output = cli.run("run own.yaml").assert_exit_code(0);
    assert!(!output.stderr.contains(&warning), "{}", output.stderr);
    assert_eq!(namespace_status(client, &output.run_id()), 404);

    client
        .post(API_SERVICES, &dead_api_service())
        .unwrap()
        .error_for_status()
        .unwrap();
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}});
    cli.kperf.write("map.yaml", &profile(&map));
    let collection = "cleanup --run r1 --collection default/pods.metrics.example.com";
    eventually("the discovery shows the API as stale", || {
        let output = cli.run(collection);
        (output.code == Some(7)).then_some(()).ok_or(output.text())
    });
    let output = cli.run("run map.yaml").assert_exit_code(0);
    output.assert_stderr_contains(&[&warning, "--namespace", "Kubernetes will remove it later"]);
    let run = output.run_id();
    assert_eq!(namespace_status(client, &run), 200);
    cli.run(&format!("cleanup --run {run}"))
        .assert_exit_code(0)
        .assert_stderr_contains(&["Kubernetes will remove it later"]);
}
