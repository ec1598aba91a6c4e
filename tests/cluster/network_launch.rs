//! `net launch` against a real API server, in cases that need no running pod.

use kperf_control_plane::ControlPlane;
use kperf_tests::{ChildProcess, Kperf, kperf};
use serde_json::json;

use crate::{admin_kubeconfig, kwok_cluster};

const IMAGE: &str = "--worker-image=registry.example/tools:1";

fn launch(kperf: &Kperf, kubeconfig: &str, namespace: &str, args: &[&str]) -> ChildProcess {
    let mut command = kperf.command(&[
        "net",
        "launch",
        "--benchmark=iperf3-tcp",
        "--node-labels=type=kwok",
    ]);
    command
        .args(["--kubeconfig", kubeconfig, "--namespace", namespace])
        .args(args);
    ChildProcess::start(command)
}

fn namespace_exists(plane: &ControlPlane, namespace: &str) -> bool {
    let path = format!("/api/v1/namespaces/{namespace}");
    plane.client().unwrap().get(&path).unwrap().status == 200
}

/// Runs the `cleanup` command that `stderr` suggests.
#[track_caller]
fn clean_up_as_suggested(kperf: &Kperf, plane: &ControlPlane, stderr: &str) {
    let (_, rest) = stderr
        .split_once("kperf-host cleanup --run ")
        .expect(stderr);
    let (run_id, _) = rest.split_once([' ', '`']).unwrap();
    let args = [
        "cleanup",
        "--run",
        run_id,
        "--kubeconfig",
        &admin_kubeconfig(plane),
    ];
    kperf.run(&args).assert_exit_code(0);
}

#[test]
#[ignore = "needs a control plane"]
fn reports_missing_rbac_permissions() {
    let plane = kwok_cluster::lock_shared();
    let kperf = kperf!();
    let kubeconfig = plane.kubeconfig_for_user("net-visitor", &[]).unwrap();
    let mut launcher = launch(
        &kperf,
        kubeconfig.to_str().unwrap(),
        "net-visitor",
        &[IMAGE],
    );
    launcher
        .wait()
        .assert_exit_code(4)
        .assert_stderr_contains(&[
            "list nodes",
            "create/get/list/delete namespaces",
            "create/list/deletecollection secrets in net-visitor",
        ]);
}

#[test]
#[ignore = "needs a control plane"]
fn fails_without_deleting_existing_namespace() {
    let plane = kwok_cluster::lock_shared();
    let (kperf, client) = (kperf!(), plane.client().unwrap());
    let namespace = json!({"metadata": {"name": "net-taken"}});
    client
        .post("/api/v1/namespaces", &namespace)
        .unwrap()
        .error_for_status()
        .unwrap();
    let output = launch(&kperf, &admin_kubeconfig(&plane), "net-taken", &[IMAGE]).wait();
    assert_ne!(output.code, Some(0));
    output.assert_stderr_contains(&["cannot create Namespace net-taken"]);
    let path = "/api/v1/namespaces/net-taken";
    assert_eq!(
        client.get(path).unwrap().json()["status"]["phase"],
        "Active"
    );
    client.delete(path).unwrap();
}

#[test]
#[ignore = "needs a control plane"]
fn rejected_pod_ends_run_and_keep_leaves_objects_for_cleanup() {
    let plane = kwok_cluster::lock_shared();
    let kperf = kperf!();
    let args = ["--worker-image=trailing-space ", "--timeout=1h", "--keep"];
    let output = launch(&kperf, &admin_kubeconfig(&plane), "net-rejected", &args).wait();
    assert_ne!(output.code, Some(0));
    output.assert_stderr_contains(&["cannot create Pod kperf-", "trailing whitespace"]);
    assert!(namespace_exists(&plane, "net-rejected"));
    clean_up_as_suggested(&kperf, &plane, &output.stderr);
    assert!(!namespace_exists(&plane, "net-rejected"));
}

#[test]
#[ignore = "needs a control plane"]
fn second_ctrl_c_aborts_cleanup() {
    let plane = kwok_cluster::lock_shared();
    let kperf = kperf!();
    let mut launcher = launch(&kperf, &admin_kubeconfig(&plane), "net-abort", &[IMAGE]);
    launcher.wait_for_stderr("objects in namespace");
    launcher.interrupt();
    // Wait until the first signal is handled: two pending signals would be merged into one.
    launcher.wait_for_stderr("requesting partial results from the orchestrator");
    launcher.interrupt();
    let output = launcher.wait().assert_exit_code(130);
    output.assert_stderr_contains(&["cleanup aborted"]);
    clean_up_as_suggested(&kperf, &plane, &output.stderr);
    assert!(!namespace_exists(&plane, "net-abort"));
}
