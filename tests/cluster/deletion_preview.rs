//! The preview of a deletion agrees with kube-apiserver.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{ClusterCli, deletion_preview_checks::assert_preview_matches_effect, kperf};

#[test]
#[ignore = "needs a control plane"]
fn preview_names_exactly_the_deleted_objects() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    assert_preview_matches_effect(ClusterCli {
        kperf: &kperf!(),
        kubeconfig: plane.kubeconfig().to_str().unwrap(),
    });
}
