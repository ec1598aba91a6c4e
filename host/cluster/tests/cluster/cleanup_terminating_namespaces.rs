//! Namespaces that stay terminating: behind an aggregated API that is down, and without a namespace controller.

use std::time::Duration;

use kperf_cluster::{api::Cluster, session::cleanup::is_empty_behind_discovery};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    cleanup_fixture::{
        TIMEOUT, clean_up_with_operator, clean_up_within, create, labelled, set_up, via_proxy,
    },
    fault_proxy::ProxyAction,
    harness::{TestCluster, configmap},
};

fn terminating(conditions: &Value) -> Value {
    labelled(json!({
        "metadata": {"name": "mine", "uid": "1", "deletionTimestamp": "2026-01-01T00:00:00Z"},
        "spec": {"finalizers": ["kubernetes"]}, "status": {"conditions": conditions},
    }))
}

/// Returns a client to which the run's namespace always appears as `namespace`.
async fn with_frozen_namespace(test: &TestCluster, namespace: Value) -> Cluster {
    via_proxy(test, move |request| match request.split('?').next() {
        Some("GET /api/v1/namespaces") => ProxyAction::Respond(json!({"items": [namespace]})),
        Some("GET /api/v1/namespaces/mine") => ProxyAction::Respond(namespace.clone()),
        Some("PUT /api/v1/namespaces/mine/finalize") => ProxyAction::Forbid,
        _ => ProxyAction::Forward,
    })
    .await
}

#[tokio::test]
async fn namespace_is_empty_only_if_a_list_shows_no_pods() {
    let test = TestCluster::start_plain().await;
    set_up(&test, &[]).await;
    let namespace = terminating(&json!([
        {"type": "NamespaceDeletionDiscoveryFailure", "status": "True", "message": "metrics.k8s.io is down"},
        {"type": "NamespaceContentRemaining", "status": "False"},
    ]));
    let deadline = Instant::now() + TIMEOUT;
    assert!(is_empty_behind_discovery(&test.cluster, &namespace, deadline).await);
    let denying = via_proxy(&test, |_| ProxyAction::Forbid).await;
    assert!(!is_empty_behind_discovery(&denying, &namespace, deadline).await);

    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "mine", "name": "stuck"},
        "spec": {"containers": [{"name": "c", "image": "i"}]},
    });
    create(&test, &pod).await;
    assert!(!is_empty_behind_discovery(&test.cluster, &namespace, deadline).await);
    let cluster = with_frozen_namespace(&test, namespace).await;
    let report = clean_up_within(Duration::from_secs(10), &test, &cluster, None).await;
    assert_eq!(report.leftover_count, 1, "{report:?}");
    assert!(
        report.leftovers[0]
            .reason
            .ends_with("it still contains pods"),
        "{report:?}"
    );
}

#[tokio::test]
async fn cleanup_empties_the_namespace_without_a_namespace_controller() {
    let test = TestCluster::start_plain().await;
    set_up(&test, &[]).await;
    create(&test, &configmap("mine", "unlabelled")).await;
    let cluster = with_frozen_namespace(&test, terminating(&Value::Null)).await;
    let report = clean_up_with_operator(&test, &cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
    assert!(
        report.notes[0].contains("no namespace controller"),
        "{report:?}"
    );
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn cleanup_leaves_the_namespace_to_a_slow_controller_manager() {
    let test = TestCluster::start_plain().await;
    set_up(&test, &[]).await;
    let metadata = json!({"namespace": "default", "name": "default"});
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata});
    create(&test, &account).await;
    create(&test, &configmap("mine", "unlabelled")).await;
    let cluster = with_frozen_namespace(&test, terminating(&Value::Null)).await;
    let report = clean_up_within(Duration::from_secs(6), &test, &cluster, None).await;
    assert_eq!(report.leftover_count, 1, "{report:?}");
    let names = test.names("v1", "ConfigMap").await;
    assert!(names.iter().any(|name| name == "unlabelled"), "{names:?}");
}
