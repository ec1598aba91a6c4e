//! The cleanup retains the Secret that a finalizer needs, also if a deletion fails or an object appears late.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use kperf_cluster::session::cleanup::RunObjects;
use serde_json::json;
use tokio::sync::mpsc;

use crate::{
    cleanup_fixture::{
        POLL_INTERVAL, RBAC_DENIAL, TIMEOUT, WEBHOOK_DENIAL, clean_up_with_operator,
        clean_up_with_recreating_operator, create, created_by, denying_deletion_of_config_maps,
        has_secret, held, labelled, owned_by, secret, service_account, set_up, via_proxy,
    },
    fault_proxy::ProxyAction,
    harness::{TestCluster, configmap, widget, widget_crd},
};

/// Checks that the cleanup retains the Secret and reports the denial, and that it succeeds without the denial.
async fn assert_repeatable_after(
    denial: &'static str,
    test: &TestCluster,
    recorded: Option<&RunObjects>,
) {
    let cluster = denying_deletion_of_config_maps(test, denial).await;
    let start = Instant::now();
    let report = clean_up_with_operator(test, &cluster, recorded).await;
    assert!(start.elapsed() < TIMEOUT / 2, "waited for the timeout");
    assert_eq!(report.errors, [format!("configmaps: {denial}")]);
    assert!(report.notes[0].contains("resolve the error"), "{report:?}");
    assert!(has_secret(test).await, "{report:?}");
    for leftover in &report.leftovers {
        let has_failed = leftover.reason == "the deletion has failed";
        assert_eq!(leftover.is_blocker, has_failed, "{leftover}");
    }
    assert!(
        report.leftovers.iter().any(|leftover| leftover.is_blocker),
        "{report:?}"
    );

    let report = clean_up_with_operator(test, &test.cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
    assert!(!has_secret(test).await);
}

#[tokio::test]
async fn rejected_deletion_retains_the_secret() {
    let check = async |denial, namespace| {
        let test = TestCluster::start_plain().await;
        let objects = set_up(&test, &[secret(), held(namespace, "held")]).await;
        assert_repeatable_after(denial, &test, Some(&objects)).await;
    };
    let check_owner = async {
        let test = TestCluster::start_plain().await;
        set_up(&test, &[secret()]).await;
        let owner = create(&test, &labelled(configmap("ns-0", "owner"))).await;
        create(
            &test,
            &owned_by(&owner, labelled(held("ns-0", "dependent"))),
        )
        .await;
        assert_repeatable_after(WEBHOOK_DENIAL, &test, None).await;
    };
    tokio::join!(
        check(RBAC_DENIAL, "ns-0"),
        check(WEBHOOK_DENIAL, "ns-0"),
        check(WEBHOOK_DENIAL, "mine"),
        check_owner,
    );
}

#[tokio::test]
async fn webhook_that_rejects_a_deletion_is_deleted_although_its_owner_is_retained() {
    const GROUP: &str = "admissionregistration.k8s.io";
    let test = TestCluster::start_plain().await;
    // The simulator has no admission control, so a custom resource and the proxy stand in for it.
    let mut definition = widget_crd();
    definition["metadata"]["name"] = format!("widgets.{GROUP}").into();
    definition["spec"]["group"] = GROUP.into();
    create(&test, &definition).await;
    set_up(&test, &[secret(), held("ns-0", "held")]).await;
    let owner = create(&test, &labelled(service_account())).await;
    let mut webhook = widget("ns-0", "webhook");
    webhook["apiVersion"] = format!("{GROUP}/v1").into();
    create(&test, &owned_by(&owner, labelled(webhook))).await;
    let has_webhook = AtomicBool::new(true);
    let cluster = via_proxy(&test, move |request| {
        let deletes = |path| request.starts_with("DELETE") && request.contains(path);
        has_webhook.fetch_and(!deletes(GROUP), Ordering::Relaxed);
        if deletes("/configmaps") && has_webhook.load(Ordering::Relaxed) {
            ProxyAction::ForbidWith(WEBHOOK_DENIAL)
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up_with_operator(&test, &cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
}

#[tokio::test]
async fn object_is_deleted_with_its_namespace_without_the_delete_permission() {
    let test = TestCluster::start_plain().await;
    // The finalizer can complete only because this Secret is not part of the run.
    create(&test, &secret()).await;
    let objects = set_up(&test, &[service_account(), held("mine", "held")]).await;
    let cluster = denying_deletion_of_config_maps(&test, RBAC_DENIAL).await;
    let report = clean_up_with_operator(&test, &cluster, Some(&objects)).await;
    assert!(report.is_complete(), "{report:?}");
}

#[tokio::test]
async fn owner_of_an_object_with_a_finalizer_is_deleted_before_a_newer_secret() {
    for owner in [configmap("ns-0", "owner"), service_account()] {
        let test = TestCluster::start_plain().await;
        let owner = create(&test, &labelled(owner)).await;
        create(
            &test,
            &owned_by(&owner, labelled(held("ns-0", "dependent"))),
        )
        .await;
        create(&test, &labelled(secret())).await;
        let report = clean_up_with_operator(&test, &test.cluster, None).await;
        assert!(report.is_complete(), "{report:?}");
    }
}

#[tokio::test]
async fn waits_for_the_unlabelled_dependents_of_a_custom_resource_in_an_existing_namespace() {
    let test = TestCluster::start_plain().await;
    create(&test, &widget_crd()).await;
    let objects = set_up(&test, &[widget("ns-0", "parent"), secret()]).await;
    let widgets = test
        .cluster
        .resolve_kind("example.io/v1", "Widget")
        .await
        .unwrap();
    let parent = test.cluster.get(&widgets, "ns-0", "parent").await.unwrap();
    let child = create(&test, &owned_by(&parent, configmap("ns-0", "child"))).await;
    create(&test, &owned_by(&child, held("ns-0", "grandchild"))).await;
    // These objects remain, because they have an owner that is not part of the run.
    let foreign = create(&test, &widget("ns-0", "foreign")).await;
    create(&test, &owned_by(&foreign, held("ns-0", "unrelated"))).await;
    create(
        &test,
        &owned_by(&parent, owned_by(&foreign, held("ns-0", "shared"))),
    )
    .await;

    let report = clean_up_with_operator(&test, &test.cluster, Some(&objects)).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(
        test.names("v1", "ConfigMap").await,
        ["cm-0", "shared", "unrelated"]
    );
}

#[tokio::test]
async fn waits_for_the_dependents_of_an_unlabelled_object_in_a_crd_of_the_run() {
    let test = TestCluster::start_plain().await;
    create(&test, &labelled(widget_crd())).await;
    create(&test, &labelled(secret())).await;
    let parent = create(&test, &created_by("kperf-host", widget("ns-0", "parent"))).await;
    create(&test, &owned_by(&parent, held("ns-0", "child"))).await;
    let report = clean_up_with_operator(&test, &test.cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn never_deletes_a_dependent_outside_the_namespaces_of_the_run() {
    let test = TestCluster::start_plain().await;
    create(&test, &widget_crd()).await;
    let parent = create(&test, &labelled(widget("ns-0", "parent"))).await;
    create(&test, &owned_by(&parent, labelled(service_account()))).await;
    create(&test, &owned_by(&parent, held("ns-0", "child"))).await;
    // The parent remains, and the run has no support object, so the cleanup reaches its last wave.
    let cluster = via_proxy(&test, |request| {
        if request.starts_with("DELETE") && request.contains("/widgets") {
            ProxyAction::ForbidWith(WEBHOOK_DENIAL)
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up_with_operator(&test, &cluster, None).await;
    assert_eq!(report.leftover_count, 1, "{report:?}");
    let config_maps = test.cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    let child = test
        .cluster
        .get(&config_maps, "ns-0", "child")
        .await
        .unwrap();
    assert!(child["metadata"]["deletionTimestamp"].is_null(), "{child}");
}

#[tokio::test]
async fn late_object_is_deleted_before_the_secret() {
    for late in [labelled(held("ns-0", "late")), held("mine", "unlabelled")] {
        let test = TestCluster::start_plain().await;
        set_up(&test, &[secret()]).await;
        let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"namespace": "ns-0", "name": "newest"}});
        create(&test, &labelled(lease)).await;
        let (hold, mut responses) = mpsc::unbounded_channel();
        let first_deletion = Mutex::new(Some(hold));
        let cluster = via_proxy(&test, move |request| {
            if request.starts_with("DELETE")
                && let Some(hold) = first_deletion.lock().unwrap().take()
            {
                ProxyAction::HoldResponse(hold)
            } else {
                ProxyAction::Forward
            }
        })
        .await;
        let create_late = async {
            let release = responses.recv().await.unwrap();
            create(&test, &late).await;
            release.send(()).unwrap();
        };
        let (report, ()) = tokio::join!(clean_up_with_operator(&test, &cluster, None), create_late);
        assert!(report.is_complete(), "{report:?}");
        assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
    }
}

#[tokio::test]
async fn operator_that_recreates_its_object_is_deleted() {
    let test = TestCluster::start_plain().await;
    set_up(&test, &[service_account(), held("ns-0", "held")]).await;
    // The finalizer completes, because this Secret is not part of the run.
    create(&test, &secret()).await;
    let is_operator_running = AtomicBool::new(true);
    let report = clean_up_with_recreating_operator(&test, "ns-0", move |request| {
        let is_deletion = request.starts_with("DELETE");
        if is_deletion && request.contains("/serviceaccounts") {
            is_operator_running.store(false, Ordering::Relaxed);
        }
        is_deletion && is_operator_running.load(Ordering::Relaxed)
    })
    .await;
    assert!(report.is_complete(), "{report:?}");
    // The last object is deleted after the operator.
    assert_eq!(report.deleted["configmaps"], 7, "{report:?}");
}

#[tokio::test]
async fn objects_in_a_recreated_crd_are_not_of_the_run() {
    let test = TestCluster::start_plain().await;
    create(&test, &labelled(widget_crd())).await;
    set_up(&test, &[secret(), held("ns-0", "held")]).await;
    create(
        &test,
        &created_by("kperf-host", widget("ns-0", "of-the-load")),
    )
    .await;
    let (hold, mut responses) = mpsc::unbounded_channel();
    let cluster = via_proxy(&test, move |request| {
        match request.starts_with("DELETE") && request.contains("/customresourcedefinitions") {
            true => ProxyAction::HoldResponse(hold.clone()),
            false => ProxyAction::Forward,
        }
    })
    .await;
    let start_another_run = async {
        let release = responses.recv().await.unwrap();
        while test
            .names("apiextensions.k8s.io/v1", "CustomResourceDefinition")
            .await
            .contains(&"widgets.example.io".to_owned())
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        create(&test, &widget_crd()).await;
        create(&test, &widget("ns-0", "foreign")).await;
        release.send(()).unwrap();
    };
    let (report, ()) = tokio::join!(
        clean_up_with_operator(&test, &cluster, None),
        start_another_run
    );
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(test.names("example.io/v1", "Widget").await, ["foreign"]);
}
