//! What the cleanup requires if the report of a runner with a wildcard grant is missing.

use std::sync::atomic::{AtomicBool, Ordering};

use kperf_cluster::{
    access::load_objects::LoadObjects, api::Cluster, session::cleanup::CleanupReport,
};
use kperf_engine::StopSignal;

use crate::{
    cleanup_fixture::{clean_up_with_operator, via_proxy},
    fault_proxy::ProxyAction,
    harness::{TestCluster, session_on},
};

/// Starts runners via `at_start`, and then cleans up without the permission to list ConfigMaps.
async fn clean_up_after_runners(
    test: &TestCluster,
    at_start: &Cluster,
    has_all_reports: bool,
) -> CleanupReport {
    let session = session_on(at_start, "r1", "", StopSignal::new());
    let grants = ["create:*@ns-0".parse().unwrap()];
    session.add_runner_grants(&grants, true).await;
    session.add_runner_reports(Vec::new(), has_all_reports);
    if !has_all_reports {
        session.review_denied_runner_grants().await;
    }
    let loads = LoadObjects {
        is_partial: true,
        is_deletion_requested: true,
        ..session.gate().load_objects().clone()
    };
    let objects = session.objects().with_loads(loads);
    let at_end = via_proxy(test, |request| match request.contains("/configmaps") {
        true => ProxyAction::Forbid,
        false => ProxyAction::Forward,
    })
    .await;
    clean_up_with_operator(test, &at_end, Some(&objects)).await
}

#[tokio::test]
async fn every_kind_is_required_if_the_discovery_has_failed() {
    for has_all_reports in [false, true] {
        let test = TestCluster::start_plain().await;
        let at_start = via_proxy(&test, |_| ProxyAction::DropConnection).await;
        let report = clean_up_after_runners(&test, &at_start, has_all_reports).await;
        assert_eq!(report.is_complete(), has_all_reports, "{report:?}");
    }
}

#[tokio::test]
async fn denied_kind_is_not_required_after_a_throttled_discovery() {
    let test = TestCluster::start_plain().await;
    let is_throttled = AtomicBool::new(true);
    let at_start = via_proxy(&test, move |request| {
        if is_throttled.swap(false, Ordering::Relaxed) {
            ProxyAction::Throttle(6)
        } else if request.contains("/selfsubjectaccessreviews") {
            ProxyAction::DenyAccess
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up_after_runners(&test, &at_start, false).await;
    assert!(report.is_complete(), "{report:?}");
}
