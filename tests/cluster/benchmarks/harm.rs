//! Malicious benchmarks that attack other users' objects and the nodes. Where possible, the API server itself rejects
//! the attack.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{
    harm::{self, take_steps},
    kperf,
};
use serde_json::json;

use crate::{admin, played};

#[test]
fn who_may_change_objects_deletes_none() {
    let Some(plane) = played::with_others() else {
        return;
    };
    harm::changes_delete_nothing(&kperf!(), &admin(&plane));
}

#[test]
fn pods_of_a_stranger_reach_no_node() {
    let Some(plane) = ControlPlane::start_or_skip(Options::api_server().own()).unwrap() else {
        return;
    };
    harm::pods_reach_no_node(&kperf!(), &admin(&plane));
}

/// A benchmark cannot relax a cluster's stricter Pod Security default.
#[test]
fn a_stricter_cluster_stays_strict() {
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
    let Some(plane) = ControlPlane::start_or_skip(options).unwrap() else {
        return;
    };
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "$RUN", "name": "plain"},
        "spec": {"containers": [{"name": "c", "image": "i"}]},
    });
    let steps = json!([
        {"op": "namespace", "name": "$RUN", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}},
        {"op": "create", "object": pod},
    ]);
    take_steps(&kperf, &admin(&plane), &["--keep"], &[], &steps).says(&[
        "[namespace] OK",
        "[create] ERR forbidden",
        "violates PodSecurity \"restricted:latest\"",
    ]);
}
