//! The manifests in `examples/in-cluster`: they can be applied, their pods are admitted, and each Job's service account
//! has the RBAC permissions that its container needs.

use std::{path::Path, process::Command};

use kperf_control_plane::ControlPlane;
use kperf_tests::{ChildProcess, Kperf, ProcessOutput, eventually, kperf, repo_root, skip_without};
use serde_json::Value;

use super::assert_no_leftovers;
use crate::kwok_cluster;

const NAMESPACE: &str = "kperf-host";

fn kubectl(plane: &ControlPlane, arguments: &[&str]) -> ProcessOutput {
    let mut command = Command::new("kubectl");
    command
        .arg("--kubeconfig")
        .arg(plane.kubeconfig())
        .args(arguments);
    ChildProcess::start(command).wait()
}

fn get_object(plane: &ControlPlane, path: &str) -> Value {
    let client = plane.client().unwrap();
    client.get(path).unwrap().error_for_status().unwrap().json()
}

/// Runs the command of a Job's container locally, as the Job's service account, because there is no kubelet.
fn run_job_locally(kperf: &Kperf, plane: &ControlPlane, job: &str) -> ProcessOutput {
    let path = format!("/apis/batch/v1/namespaces/{NAMESPACE}/jobs/{job}");
    let pod = &get_object(plane, &path)["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    assert_eq!(container["command"], serde_json::json!(["kperf-host"]));
    let mut arguments: Vec<String> = container["args"]
        .as_array()
        .unwrap()
        .iter()
        .map(|argument| argument.as_str().unwrap().to_owned())
        .collect();
    for volume in pod["volumes"].as_array().unwrap() {
        let Some(name) = volume["configMap"]["name"].as_str() else {
            continue;
        };
        let path = format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{name}");
        let data = get_object(plane, &path)["data"].clone();
        let mount = container["volumeMounts"]
            .as_array()
            .unwrap()
            .iter()
            .find(|mount| mount["name"] == volume["name"])
            .and_then(|mount| mount["mountPath"].as_str())
            .unwrap()
            .to_owned();
        for (file, text) in data.as_object().unwrap() {
            // Shorten the example's duration of one minute.
            let text = text
                .as_str()
                .unwrap()
                .replace("duration: 60", "duration: 2");
            let local_path = kperf.write(file, &text);
            for argument in &mut arguments {
                *argument =
                    argument.replace(&format!("{mount}/{file}"), local_path.to_str().unwrap());
            }
        }
    }
    let account = pod["serviceAccountName"].as_str().unwrap();
    let user = format!("system:serviceaccount:{NAMESPACE}:{account}");
    let kubeconfig = plane.kubeconfig_for_user(&user, &[]).unwrap();
    let mut command = kperf.command(&[]);
    command.args(&arguments).env("KUBECONFIG", kubeconfig);
    ChildProcess::start(command).wait()
}

fn apply(plane: &ControlPlane, directory: &Path) {
    let directory = directory.to_str().unwrap();
    kubectl(plane, &["apply", "-k", directory]).assert_exit_code(0);
}

#[test]
fn in_cluster_example_jobs_are_admitted_and_have_permissions() {
    if skip_without(&["kubectl"]) {
        return;
    }
    let Some(plane) = kwok_cluster::lock_exclusive() else {
        return;
    };
    let kperf = kperf!();
    for job in ["load", "benchmark"] {
        let directory = repo_root().join("examples/in-cluster").join(job);
        apply(&plane, &directory);
        let job = format!("kperf-{job}");
        // The namespace enforces the `restricted` Pod Security level, so a pod with too many privileges would never be
        // created.
        let pods = format!("/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=job-name%3D{job}");
        eventually(&format!("job {job} has a pod"), || {
            let pods = get_object(&plane, &pods);
            let has_pod = pods["items"]
                .as_array()
                .is_some_and(|pods| !pods.is_empty());
            has_pod.then_some(()).ok_or(pods.to_string())
        });

        let output = run_job_locally(&kperf, &plane, &job).assert_exit_code(0);
        let report: Value = serde_json::from_str(&output.stdout).unwrap();
        assert!(report["verdict"].is_string(), "{report:#}");
        if job == "kperf-load" {
            let overall = &report["overall"];
            assert_eq!(overall["failed"], 0, "{overall:#}");
            assert!(overall["succeeded"].as_u64().unwrap() > 50, "{overall:#}");
        }
        kubectl(&plane, &["delete", "-k", directory.to_str().unwrap()]).assert_exit_code(0);
    }
    assert_no_leftovers(&plane);
}
