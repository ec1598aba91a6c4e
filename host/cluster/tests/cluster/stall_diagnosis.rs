//! A pod that can never start must not end a wait while other pods may still satisfy it.

use kperf_cluster::{
    Session,
    api::{PatchType, PreparedRequest, Scope},
    pod_problems::Persistence,
    session::stall_diagnosis::Selection,
};
use serde_json::{Value, json};

use crate::harness::TestCluster;

fn waiting(phase: &str, reason: &str) -> Value {
    json!({"phase": phase, "containerStatuses": [{"name": "main", "state": {"waiting": {"reason": reason}}}]})
}

fn ready() -> Value {
    json!({
        "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}],
        "containerStatuses": [{"name": "main", "state": {"running": {}}}],
    })
}

/// Creates a pod for each status, each in its own namespace, after a pod that can never start. Returns whether a wait
/// for all pods may progress.
async fn may_progress_with(statuses: &[Value]) -> bool {
    let test = TestCluster::start_with_frozen_pods().await;
    let session = test.session("r1", "");
    let blocked = waiting("Pending", "InvalidImageName");
    for (index, status) in std::iter::once(&blocked).chain(statuses).enumerate() {
        create_pod(&session, &format!("run-{index:02}"), status).await;
    }
    let selection = Selection {
        api_version: "v1".to_owned(),
        kind: "Pod".to_owned(),
        scope: Scope::default(),
    };
    let diagnosis = session.diagnose_stall(&selection).await;
    let mut problems = diagnosis.problems.iter();
    assert!(
        problems.any(|problem| problem.persistence == Persistence::Permanent),
        "{diagnosis:?}"
    );
    diagnosis.may_progress
}

async fn create_pod(session: &Session, namespace: &str, status: &Value) {
    session.create_namespace(namespace, &[]).await.unwrap();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": namespace, "name": "pod"},
        "spec": {"containers": [{"name": "main", "image": "pause"}]},
    });
    session.create(&pod.to_string()).await.unwrap();
    let pods = session.cluster().resolve_kind("v1", "Pod").await.unwrap();
    let patch = json!({"status": status}).to_string();
    let request =
        PreparedRequest::patch(&pods, namespace, "pod", "status", PatchType::Merge, patch);
    session.cluster().send(&request.unwrap()).await.unwrap();
}

#[tokio::test]
async fn wait_cannot_progress_if_all_other_pods_are_ready() {
    assert!(!may_progress_with(&[ready()]).await);
    assert!(!may_progress_with(&vec![ready(); 19]).await);
}

#[tokio::test]
async fn restarting_pod_may_become_ready() {
    assert!(may_progress_with(&[waiting("Running", "CrashLoopBackOff")]).await);
}

#[tokio::test]
async fn starting_pod_is_found_in_any_namespace() {
    // The sample has every third of 20 namespaces.
    for position in 0..3 {
        let mut statuses = vec![ready(); 19];
        statuses[position] = waiting("Pending", "ContainerCreating");
        assert!(may_progress_with(&statuses).await, "{position}");
    }
}

#[tokio::test]
async fn rejected_pod_is_named_only_if_it_has_a_name() {
    for (key, expected) in [
        ("name", "Pod/pod in namespace run"),
        ("generateName", "Pod in namespace run"),
    ] {
        let test = TestCluster::start().await;
        let session = test.session("r1", "");
        session.create_namespace("run", &[]).await.unwrap();
        let fault = "respond=422:create:pods".parse().unwrap();
        test.sim.faults().set(fault);
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "run", key: "pod"}});
        session.create(&pod.to_string()).await.unwrap_err();
        assert_eq!(session.first_rejection().unwrap().object, expected);
    }
}
