//! The `data` commands on a cluster that rejects pods without a `restricted` security context.

use kperf_tests::{ClusterCli, data_command_checks::assert_add_list_delete_for_all_kinds, kperf};

use crate::cluster;

#[test]
#[ignore = "needs a cluster with real nodes"]
fn adds_lists_and_deletes_data_sets_under_restricted_default() {
    // Exclusive, because the sets are in `default`, and their pods would be scheduled on the virtual nodes of other tests.
    let cluster = cluster::restricted_exclusive();
    assert_add_list_delete_for_all_kinds(&ClusterCli {
        kperf: &kperf!(),
        kubeconfig: cluster.kubeconfig(),
    });
    for namespace in ["fill", "pods"] {
        let path = format!("/api/v1/namespaces/{namespace}");
        cluster.client().delete(&path).unwrap();
    }
}
