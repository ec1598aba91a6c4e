//! Benchmarks on a real control plane. Their measurements must agree with independent observations, and they must leave
//! no objects behind, however they end.

mod interruptions;
mod kubevirt_density;
mod pod_startup;
mod reference_pod_latency;
mod resource_claims;
mod tenant_isolation;

use kperf_control_plane::ControlPlane;

/// Asserts that the API server lists no objects with a run label.
#[track_caller]
fn assert_no_leftovers(plane: &ControlPlane) {
    let client = plane.client().unwrap();
    for resource in [
        "/api/v1/namespaces",
        "/api/v1/configmaps",
        "/api/v1/pods",
        "/apis/apps/v1/deployments",
        "/apis/kubevirt.io/v1/virtualmachineinstances",
    ] {
        let path = format!("{resource}?labelSelector=kperf-host.io%2Frun");
        let leftovers = client
            .get(&path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json();
        assert_eq!(
            leftovers["items"].as_array().unwrap().len(),
            0,
            "{leftovers:#}"
        );
    }
}
