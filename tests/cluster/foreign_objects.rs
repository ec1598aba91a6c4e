//! Without `--yes`, no kind of run changes other people's objects on kube-apiserver.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{ClusterCli, foreign_object_checks::Neighbours, kperf};

#[test]
#[ignore = "needs a control plane"]
fn no_kind_of_run_changes_foreign_objects() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let kperf = kperf!();
    let kubeconfig = crate::admin_kubeconfig(&plane);
    let neighbours = Neighbours::create(ClusterCli {
        kperf: &kperf,
        kubeconfig: &kubeconfig,
    });
    neighbours.assert_foreign_changes_are_rejected();
    neighbours.assert_names_in_use_are_spared();
    neighbours.assert_short_runs_need_no_consent();
    neighbours.assert_long_runs_need_no_consent();
}
