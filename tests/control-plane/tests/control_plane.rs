//! Tests of the control plane fixture itself, with whichever source of binaries is available.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a failure here is a failed test"
)]

use std::process::{Command, Stdio};

use kperf_control_plane::{Client, Component, ControlPlane, Options};
use nix::{errno::Errno, sys::signal::kill, unistd::Pid};
use serde_json::{Value, json};

fn start_dedicated(options: Options) -> ControlPlane {
    ControlPlane::start(options.dedicated()).unwrap()
}

fn status(client: &Client, path: &str) -> u16 {
    client.get(path).unwrap().status
}

fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    kperf_test_support::eventually(description, || {
        condition().then_some(()).ok_or_else(String::new)
    });
}

#[test]
#[ignore = "needs a control plane and kubectl"]
fn api_server_supports_rbac_etcd_pause_and_restart() {
    let options = Options::api_server().api_server_flag("--goaway-chance=0.01");
    let mut plane = start_dedicated(options);
    let admin = plane.client().unwrap();
    assert_eq!(admin.get("/readyz").unwrap().text, "ok");
    let version = admin.get("/version").unwrap().json();
    assert!(
        version["gitVersion"].as_str().unwrap().starts_with("v1."),
        "{version}"
    );

    assert_kubectl_lists_namespaces(&plane);
    assert_rbac_is_enforced(&plane);
    assert_pods_are_admitted(&plane);
    assert_etcd_pauses_and_resumes(&plane);

    // The URL and the objects survive a restart, both after a graceful stop and after a crash.
    for stop in [ControlPlane::stop_api_server, ControlPlane::kill_api_server] {
        stop(&mut plane).unwrap();
        plane
            .client()
            .unwrap()
            .get("/readyz")
            .expect_err("the API server is stopped");
        plane.start_api_server().unwrap();
        plane
            .start_api_server()
            .expect_err("the API server is already running");
        let pod = "/api/v1/namespaces/default/pods/unscheduled";
        assert_eq!(status(plane.client().unwrap(), pod), 200);
    }
    plane.ensure_running().unwrap();
    let log = plane.logs(Component::ApiServer).unwrap();
    assert!(log.contains("Version: v1."), "{log}");
    plane
        .logs(Component::Kwok)
        .expect_err("kwok was never started");

    assert_drop_cleans_up(plane);
}

fn assert_kubectl_lists_namespaces(plane: &ControlPlane) {
    let kubectl = Command::new("kubectl")
        .arg("--kubeconfig")
        .arg(plane.kubeconfig())
        .args(["get", "ns", "-o", "name"])
        .env("HOME", plane.directory().unwrap())
        .stdin(Stdio::null())
        .output()
        .expect("kubectl is installed");
    let stdout = String::from_utf8_lossy(&kubectl.stdout);
    assert!(stdout.contains("namespace/kube-system"), "{kubectl:?}");
}

fn assert_rbac_is_enforced(plane: &ControlPlane) {
    let pods = "/api/v1/namespaces/default/pods";
    let kubeconfig = plane
        .kubeconfig_for_user("visitor", &["people", "readers"])
        .unwrap();
    let visitor = Client::from_kubeconfig(&kubeconfig).unwrap();
    let denied = visitor.get(pods).unwrap();
    assert_eq!(denied.status, 403);
    assert!(
        denied.text.contains(r#"User \"visitor\""#),
        "{}",
        denied.text
    );

    // A user has the permissions of their groups. The test creates its own role, because the built-in aggregated roles
    // are empty until a controller fills them.
    let rbac = "rbac.authorization.k8s.io";
    let role = json!({
        "apiVersion": format!("{rbac}/v1"),
        "kind": "ClusterRole",
        "metadata": { "name": "reader" },
        "rules": [{ "apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"] }],
    });
    let binding = json!({
        "apiVersion": format!("{rbac}/v1"),
        "kind": "ClusterRoleBinding",
        "metadata": { "name": "readers" },
        "roleRef": { "apiGroup": rbac, "kind": "ClusterRole", "name": "reader" },
        "subjects": [{ "apiGroup": rbac, "kind": "Group", "name": "readers" }],
    });
    let admin = plane.client().unwrap();
    for (resource, object) in [("clusterroles", role), ("clusterrolebindings", binding)] {
        let path = format!("/apis/{rbac}/v1/{resource}");
        admin
            .post(&path, &object)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    wait_until("the role binding takes effect", || {
        status(&visitor, pods) == 200
    });

    plane
        .kubeconfig_for_user("many", &["a", "b", "c"])
        .expect_err("a certificate supports at most 2 groups");

    let bearer = Client::from_kubeconfig(&plane.kubeconfig_with_token().unwrap()).unwrap();
    assert_eq!(status(&bearer, "/api/v1/secrets"), 200);
    assert!(plane.token().is_some() && plane.ca_file().unwrap().is_file());
}

fn assert_pods_are_admitted(plane: &ControlPlane) {
    plane
        .client()
        .unwrap()
        .post("/api/v1/namespaces/default/pods", &pod("unscheduled"))
        .unwrap()
        .error_for_status()
        .unwrap();
}

fn assert_etcd_pauses_and_resumes(plane: &ControlPlane) {
    // This request is served from etcd, not from a cache. The server gives up after 1 s, with an error response or by
    // closing the connection, which keeps the test short.
    let namespace = "/api/v1/namespaces/default?timeout=1s";
    let can_read = |plane: &ControlPlane| {
        let result = plane.client().unwrap().get(namespace);
        result.is_ok_and(|response| response.status == 200)
    };
    wait_until("etcd responds", || can_read(plane));
    plane.pause_etcd().unwrap();
    assert!(!can_read(plane));
    plane.resume_etcd().unwrap();
    wait_until("etcd responds after resuming", || can_read(plane));
}

fn assert_drop_cleans_up(plane: ControlPlane) {
    let pids = plane.process_ids();
    let directory = plane.directory().unwrap().to_owned();
    assert!(pids.len() >= 2 && directory.is_dir());
    drop(plane);
    for id in pids {
        let id = Pid::from_raw(i32::try_from(id).unwrap());
        assert_eq!(kill(id, None), Err(Errno::ESRCH), "process {id}");
    }
    assert!(!directory.exists());
}

#[test]
#[ignore = "needs a control plane"]
fn virtual_nodes_run_pods() {
    let plane = start_dedicated(Options::full().nodes(2));
    let admin = plane.client().unwrap();
    let nodes = admin.get("/api/v1/nodes").unwrap().json();
    assert_eq!(nodes["items"].as_array().unwrap().len(), 2);

    let labels = json!({ "app": "web" });
    let mut template = pod("unnamed");
    template["metadata"] = json!({ "labels": labels });
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": "web" },
        "spec": {
            "replicas": 4,
            "selector": { "matchLabels": labels },
            "template": template,
        },
    });
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    admin
        .post(deployments, &deployment)
        .unwrap()
        .error_for_status()
        .unwrap();

    let pods = || -> Vec<Value> {
        let pods = "/api/v1/namespaces/default/pods?labelSelector=app%3Dweb";
        let list = admin.get(pods).unwrap().json();
        list["items"].as_array().cloned().unwrap_or_default()
    };
    wait_until("4 pods are running", || {
        pods()
            .iter()
            .filter(|pod| pod["status"]["phase"] == "Running")
            .count()
            == 4
    });
    for pod in pods() {
        assert!(
            pod["spec"]["nodeName"]
                .as_str()
                .unwrap()
                .starts_with("node-"),
            "{pod}"
        );
        assert!(pod["status"]["podIP"].is_string(), "{pod}");
    }

    // The pods are garbage-collected with their owner, and terminate gracefully as with a real kubelet.
    admin
        .delete(&format!("{deployments}/web"))
        .unwrap()
        .error_for_status()
        .unwrap();
    wait_until("all pods are deleted", || pods().is_empty());
    assert_drop_cleans_up(plane);
}

#[test]
#[ignore = "needs a control plane"]
fn virtual_machine_instance_runs_and_is_deleted() {
    let options = Options::api_server().kubevirt();
    let plane = start_dedicated(options);
    let admin = plane.client().unwrap();
    let instances = "/apis/kubevirt.io/v1/namespaces/default/virtualmachineinstances";
    let object = json!({
        "apiVersion": "kubevirt.io/v1",
        "kind": "VirtualMachineInstance",
        "metadata": { "name": "vmi" },
        "spec": { "domain": { "devices": {} } },
    });
    admin
        .post(instances, &object)
        .unwrap()
        .error_for_status()
        .unwrap();
    let vmi = format!("{instances}/vmi");
    let read = || admin.get(&vmi).unwrap().json();
    wait_until("the VMI is running", || {
        read()["status"]["phase"] == "Running"
    });
    let status = &read()["status"];
    let transitions = status["phaseTransitionTimestamps"].as_array().unwrap();
    let phases: Vec<_> = transitions
        .iter()
        .map(|transition| &transition["phase"])
        .collect();
    assert_eq!(phases, ["Pending", "Scheduling", "Scheduled", "Running"]);
    assert_eq!(status["conditions"][0]["status"], "True");
    admin.delete(&vmi).unwrap().error_for_status().unwrap();
    wait_until("the VMI is deleted", || {
        admin.get(&vmi).unwrap().status == 404
    });
}

fn pod(name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": name },
        "spec": { "containers": [{ "name": "app", "image": "registry.example/app:1" }] },
    })
}

#[test]
#[ignore = "needs a control plane"]
fn startup_error_includes_api_server_log() {
    let options = Options::api_server().api_server_flag("--no-such-flag");
    match ControlPlane::start(options) {
        Ok(_) => panic!("the API server started despite an unknown flag"),
        Err(error) => assert!(
            format!("{error:#}").contains("unknown flag: --no-such-flag"),
            "{error:#}"
        ),
    }
}
