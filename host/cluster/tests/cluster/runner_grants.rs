//! What the cleanup requires if the report of a runner with a wildcard grant is missing.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use kperf_cluster::{
    access::load_objects::LoadObjects, api::Cluster, session::cleanup::CleanupReport,
};
use kperf_engine::StopSignal;

use crate::{
    cleanup_fixture::{clean_up_with_operator, via_proxy},
    fault_proxy::ProxyAction,
    harness::{TestCluster, session_on},
};

/// Records a wildcard grant via `at_start`. Then cleans up while the paths that contain `forbidden` get a 403.
async fn clean_up_after_runners(
    test: &TestCluster,
    at_start: &Cluster,
    has_all_reports: bool,
    forbidden: &'static str,
) -> CleanupReport {
    let session = session_on(at_start, "r1", "", StopSignal::new());
    let grants = ["create:*@ns-0".parse().unwrap()];
    session.add_runner_grants(&grants, true).await;
    session.add_runner_reports(Vec::new(), has_all_reports);
    if !has_all_reports {
        session.review_denied_runner_grants().await;
    }
    let loads = LoadObjects {
        has_runners: true,
        is_deletion_requested: true,
        ..LoadObjects::default()
    };
    let objects = session.objects().with_loads(loads);
    let at_end = via_proxy(test, move |request| match request.contains(forbidden) {
        true => ProxyAction::Forbid,
        false => ProxyAction::Forward,
    })
    .await;
    clean_up_with_operator(test, &at_end, Some(&objects)).await
}

#[tokio::test]
async fn covered_kinds_are_required_if_the_discovery_has_failed() {
    let check = async |has_all_reports, forbidden, is_complete| {
        let test = TestCluster::start_plain().await;
        let at_start = via_proxy(&test, |_| ProxyAction::DropConnection).await;
        let report = clean_up_after_runners(&test, &at_start, has_all_reports, forbidden).await;
        assert_eq!(report.is_complete(), is_complete, "{forbidden}: {report:?}");
    };
    tokio::join!(
        check(false, "/configmaps", false),
        check(true, "/configmaps", true),
        check(false, "/nodes", true),
        check(false, "/api/v1/configmaps", true),
    );
}

#[tokio::test]
async fn denied_kind_is_not_required_after_a_throttled_discovery() {
    let test = TestCluster::start_plain().await;
    let is_throttled = AtomicBool::new(true);
    let is_reviewed = Arc::new(AtomicBool::new(false));
    let is_reviewed_by_proxy = Arc::clone(&is_reviewed);
    let at_start = via_proxy(&test, move |request| {
        if is_throttled.swap(false, Ordering::Relaxed) {
            ProxyAction::Throttle(6)
        } else if request.contains("/selfsubjectaccessreviews") {
            is_reviewed_by_proxy.store(true, Ordering::Relaxed);
            ProxyAction::Review { is_allowed: false }
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up_after_runners(&test, &at_start, false, "/configmaps").await;
    assert!(is_reviewed.load(Ordering::Relaxed));
    assert!(report.is_complete(), "{report:?}");
}
