//! Benchmarks that attack other users' objects or the nodes.

use kperf_tests::{kperf, tenant_isolation_checks};

#[test]
fn grant_to_modify_objects_does_not_allow_deletion() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    tenant_isolation_checks::assert_patches_cannot_cause_deletion(&kperf, sim.kubeconfig());
}

#[test]
fn pods_of_untrusted_benchmark_cannot_access_nodes() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    tenant_isolation_checks::assert_pods_cannot_access_nodes(&kperf, sim.kubeconfig());
}
