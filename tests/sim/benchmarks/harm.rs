//! Benchmarks that attack other users' objects or the nodes.

use kperf_tests::{harm, kperf};

#[test]
fn who_may_change_objects_deletes_none() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    harm::changes_delete_nothing(&kperf, sim.kubeconfig());
}

#[test]
fn pods_of_a_stranger_reach_no_node() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    harm::pods_reach_no_node(&kperf, sim.kubeconfig());
}
