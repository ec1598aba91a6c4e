//! Malicious benchmarks that attack other users' objects and the nodes. Where possible, the API server itself rejects
//! the attack.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{
    kperf,
    tenant_isolation_checks::{self, run_scripted_benchmark},
};
use serde_json::json;

use crate::{admin_kubeconfig, kwok_cluster};

#[test]
#[ignore = "needs a control plane"]
fn write_grants_do_not_allow_deletion() {
    let plane = kwok_cluster::lock_exclusive();
    tenant_isolation_checks::assert_patches_cannot_cause_deletion(
        &kperf!(),
        &admin_kubeconfig(&plane),
    );
}

#[test]
#[ignore = "needs a control plane"]
fn untrusted_plugin_pods_cannot_access_nodes() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    tenant_isolation_checks::assert_pods_cannot_access_nodes(&kperf!(), &admin_kubeconfig(&plane));
}

/// A benchmark cannot relax a cluster's stricter Pod Security default.
#[test]
#[ignore = "needs a control plane"]
fn benchmark_cannot_relax_cluster_pod_security_default() {
    let kperf = kperf!();
    let defaults = kperf.write(
        "admission.yaml",
        "apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: PodSecurity
  configuration:
    apiVersion: pod-security.admission.config.k8s.io/v1
    kind: PodSecurityConfiguration
    defaults: {enforce: restricted}
",
    );
    let flag = format!("--admission-control-config-file={}", defaults.display());
    let options = Options::api_server().api_server_flag(flag);
    let plane = ControlPlane::start(options).unwrap();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "$RUN", "name": "plain"},
        "spec": {"containers": [{"name": "c", "image": "i"}]},
    });
    let steps = json!([
        {"op": "namespace", "name": "$RUN", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}},
        {"op": "create", "object": pod},
    ]);
    run_scripted_benchmark(&kperf, &admin_kubeconfig(&plane), &["--keep"], &[], &steps)
        .assert_stderr_contains(&[
            "[namespace] OK",
            "[create] ERR forbidden",
            "violates PodSecurity \"restricted:latest\"",
        ]);
}
