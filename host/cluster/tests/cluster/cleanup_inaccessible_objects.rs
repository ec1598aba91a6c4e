//! The cleanup retains the Secret that a finalizer needs, also if it cannot list or delete the finalizer's object.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use kperf_cluster::{
    access::load_objects::LoadObjects,
    api::Cluster,
    session::cleanup::{RunObjects, clean_up},
};
use kperf_engine::StopSignal;
use serde_json::json;

use crate::{
    cleanup_fixture::{
        POLL_INTERVAL, RBAC_DENIAL, clean_up_with_operator, clean_up_with_recreating_operator,
        clean_up_within, create, denying_deletion_of_config_maps, has_secret, held, labelled,
        secret, set_up, via_proxy,
    },
    fault_proxy::ProxyAction,
    harness::{TestCluster, configmap, session_on, widget, widget_crd},
};

/// For cleanups that are expected to time out.
const SHORT_TIMEOUT: Duration = Duration::from_secs(12);
/// Only the search for unlabelled objects has this text in its label selector.
const SEARCH_SELECTOR: &str = "nobodys";

async fn failing_lists(
    test: &TestCluster,
    path: &'static str,
    fault: fn() -> ProxyAction,
) -> Cluster {
    via_proxy(test, move |request| {
        if request.starts_with("GET") && request.contains(path) {
            fault()
        } else {
            ProxyAction::Forward
        }
    })
    .await
}

#[tokio::test]
async fn namespace_is_deleted_before_the_secret_without_the_permission_to_list_or_delete() {
    for (may_list, is_recorded) in [(true, true), (true, false), (false, true), (false, false)] {
        let test = TestCluster::start_plain().await;
        let objects = set_up(&test, &[secret(), held("mine", "held")]).await;
        let cluster = match may_list {
            true => denying_deletion_of_config_maps(&test, RBAC_DENIAL).await,
            false => failing_lists(&test, "/configmaps", || ProxyAction::Forbid).await,
        };
        let report = clean_up_with_operator(&test, &cluster, is_recorded.then_some(&objects)).await;
        assert!(
            report.is_complete(),
            "{may_list}, {is_recorded}: {report:?}"
        );
        assert!(!has_secret(&test).await);
    }
}

#[tokio::test]
async fn namespace_of_the_operator_is_deleted_after_one_that_cannot_be_searched() {
    let test = TestCluster::start_plain().await;
    set_up(&test, &[]).await;
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "operator"}});
    create(&test, &labelled(namespace)).await;
    let mut secret = labelled(secret());
    secret["metadata"]["namespace"] = "operator".into();
    create(&test, &secret).await;
    create(&test, &held("mine", "unlabelled")).await;
    let cluster = failing_lists(&test, SEARCH_SELECTOR, || ProxyAction::Forbid).await;
    let report = clean_up_with_operator(&test, &cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(report.deleted["namespaces"], 2);
}

#[tokio::test]
async fn permission_to_list_may_be_deleted_with_the_namespace() {
    let test = TestCluster::start_plain().await;
    let objects = set_up(&test, &[secret(), held("mine", "held")]).await;
    let may_list = AtomicBool::new(true);
    let cluster = via_proxy(&test, move |request| {
        if request.starts_with("DELETE /api/v1/namespaces/mine?")
            || request == "DELETE /api/v1/namespaces/mine"
        {
            may_list.store(false, Ordering::Relaxed);
        }
        let is_denied = request.starts_with("DELETE") || !may_list.load(Ordering::Relaxed);
        if is_denied && request.contains("/configmaps") {
            ProxyAction::ForbidWith(RBAC_DENIAL)
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up_with_operator(&test, &cluster, Some(&objects)).await;
    assert!(report.is_complete(), "{report:?}");
    assert!(
        report.notes[0].contains("could not be verified"),
        "{report:?}"
    );
}

#[tokio::test]
async fn permission_to_list_may_be_deleted_after_the_kind() {
    let test = TestCluster::start_plain().await;
    let objects = set_up(&test, &[secret(), configmap("ns-0", "plain")]).await;
    // The Secret stands in for a RoleBinding, because the simulator has no RBAC.
    let may_list = AtomicBool::new(true);
    let cluster = via_proxy(&test, move |request| {
        if request.starts_with("DELETE") && request.contains("/secrets") {
            may_list.store(false, Ordering::Relaxed);
        }
        if request.contains("/configmaps") && !may_list.load(Ordering::Relaxed) {
            ProxyAction::Forbid
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up_with_operator(&test, &cluster, Some(&objects)).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn denied_deletion_of_the_namespace_retains_the_secret_only_for_a_known_finalizer() {
    let check = async |object, is_retained: bool| {
        let test = TestCluster::start_plain().await;
        set_up(&test, &[secret(), object]).await;
        // The user may delete neither the namespace nor its contents, and may not search it.
        let cluster = via_proxy(&test, |request| {
            if request.starts_with("DELETE /api/v1/namespaces/mine")
                || request.contains(SEARCH_SELECTOR)
            {
                ProxyAction::ForbidWith(RBAC_DENIAL)
            } else {
                ProxyAction::Forward
            }
        })
        .await;
        let report = clean_up_with_operator(&test, &cluster, None).await;
        assert!(
            report
                .errors
                .contains(&format!("namespaces: {RBAC_DENIAL}")),
            "{report:?}"
        );
        assert_eq!(has_secret(&test).await, is_retained, "{report:?}");
        let report = clean_up_with_operator(&test, &test.cluster, None).await;
        assert!(report.is_complete(), "{report:?}");
    };
    tokio::join!(
        check(held("mine", "held"), true),
        check(configmap("mine", "plain"), false)
    );
}

#[tokio::test]
async fn kind_in_a_namespace_that_is_already_gone_retains_nothing() {
    let test = TestCluster::start_plain().await;
    let objects = set_up(&test, &[secret(), configmap("mine", "plain")]).await;
    let namespaces = test.cluster.resolve_kind("v1", "Namespace").await.unwrap();
    test.cluster
        .delete(&namespaces, "", "mine", &Default::default())
        .await
        .unwrap();
    while test.cluster.get(&namespaces, "", "mine").await.is_ok() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let cluster = failing_lists(&test, "/configmaps", || ProxyAction::Forbid).await;
    let report = clean_up_with_operator(&test, &cluster, Some(&objects)).await;
    assert!(report.is_complete(), "{report:?}");
}

#[tokio::test]
async fn crd_is_kept_if_its_objects_cannot_be_listed() {
    let test = TestCluster::start_plain().await;
    let grants = "create:*.*@ns-0 create:customresourcedefinitions.apiextensions.k8s.io";
    let session = test.session("r1", grants);
    session.create(&widget_crd().to_string()).await.unwrap();
    session
        .create(&widget("ns-0", "w").to_string())
        .await
        .unwrap();
    let cluster = failing_lists(&test, "/widgets", || ProxyAction::Forbid).await;
    let report = clean_up_with_operator(&test, &cluster, Some(&session.objects())).await;
    assert!(
        report.errors[0].contains("the search for foreign objects failed"),
        "{report:?}"
    );
    assert_eq!(test.names("example.io/v1", "Widget").await, ["w"]);
}

#[tokio::test]
async fn deletion_of_the_namespace_stops_an_operator_that_recreates_its_object() {
    let test = TestCluster::start_plain().await;
    set_up(&test, &[secret(), held("mine", "held")]).await;
    let report = clean_up_with_recreating_operator(&test, "mine", |request| {
        request.starts_with("DELETE") && request.contains("/configmaps")
    })
    .await;
    assert!(report.is_complete(), "{report:?}");
}

#[tokio::test]
async fn kind_of_the_run_that_cannot_be_listed_retains_the_secret() {
    let check = async |fault| {
        let test = TestCluster::start_plain().await;
        let objects = set_up(&test, &[secret(), held("ns-0", "held")]).await;
        let cluster = failing_lists(&test, "/configmaps", fault).await;
        let report = clean_up_within(SHORT_TIMEOUT, &test, &cluster, Some(&objects)).await;
        assert!(has_secret(&test).await, "{report:?}");
        assert!(report.errors[0].starts_with("configmaps: "), "{report:?}");
        assert!(report.notes[0].contains("resolve the error"), "{report:?}");
        let report = clean_up_with_operator(&test, &test.cluster, None).await;
        assert!(report.is_complete(), "{report:?}");
    };
    tokio::join!(
        check(|| ProxyAction::Forbid),
        check(|| ProxyAction::DropConnection)
    );
}

#[tokio::test]
async fn kind_that_the_run_failed_to_create_retains_nothing() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "create:*.*@ns-0 create:secrets@ns-0");
    session.create(&secret().to_string()).await.unwrap();
    session
        .create(&held("ns-0", "cm-0").to_string())
        .await
        .unwrap_err();
    let cluster = failing_lists(&test, "/configmaps", || ProxyAction::Forbid).await;
    let report = clean_up_with_operator(&test, &cluster, Some(&session.objects())).await;
    assert!(!has_secret(&test).await, "{report:?}");
}

#[tokio::test]
async fn rejected_creation_does_not_prevent_the_cleanup_of_other_namespaces() {
    let test = TestCluster::start_plain().await;
    let cluster = via_proxy(&test, |request| {
        let is_denied = [
            "/namespaces/default/",
            "/v1/configmaps",
            "/persistentvolumes",
        ];
        if is_denied.iter().any(|path| request.contains(path)) {
            ProxyAction::Forbid
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let grants = "create:configmaps create:persistentvolumes";
    let session = session_on(&cluster, "r1", grants, StopSignal::new());
    session
        .create(&configmap("ns-0", "a").to_string())
        .await
        .unwrap();
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "c"}});
    for denied in [configmap("default", "b"), volume] {
        session.create(&denied.to_string()).await.unwrap_err();
    }
    assert_eq!(session.objects().kinds().len(), 2);
    let report = clean_up_with_operator(&test, &cluster, Some(&session.objects())).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn denied_list_in_one_namespace_does_not_prevent_the_cleanup_of_another() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "create:configmaps");
    for object in [configmap("ns-0", "a"), configmap("default", "b")] {
        session.create(&object.to_string()).await.unwrap();
    }
    let cluster = via_proxy(&test, |request| {
        if request.contains("/namespaces/default/") || request.contains("/v1/configmaps") {
            ProxyAction::Forbid
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up_with_operator(&test, &cluster, Some(&session.objects())).await;
    assert!(report.errors[0].starts_with("configmaps: "), "{report:?}");
    assert_eq!(json!(report.deleted), json!({"configmaps": 1}));
}

#[tokio::test]
async fn cleanup_of_several_namespaces_has_one_order() {
    let test = TestCluster::start_plain().await;
    create(&test, &labelled(secret())).await;
    create(&test, &labelled(held("default", "held"))).await;
    let scope = RunObjects::in_namespaces(&["ns-0".to_owned(), "default".to_owned()]);
    let report = clean_up_with_operator(&test, &test.cluster, Some(&scope)).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(
        json!(report.deleted),
        json!({"configmaps": 1, "secrets": 1})
    );
}

#[tokio::test]
async fn cleanup_of_a_namespace_names_the_custom_kinds_that_it_cannot_list() {
    let test = TestCluster::start_plain().await;
    create(&test, &widget_crd()).await;
    let cluster = failing_lists(&test, "/widgets", || ProxyAction::Forbid).await;
    let scope = RunObjects::in_namespaces(&["ns-0".to_owned()]);
    let report = clean_up_with_operator(&test, &cluster, Some(&scope)).await;
    assert!(report.is_complete(), "{report:?}");
    assert!(report.notes[0].contains("widgets.example.io"), "{report:?}");
}

#[tokio::test]
async fn order_holds_after_an_outage_of_more_than_half_the_timeout() {
    let check = async |lists_namespaces: bool| {
        let test = TestCluster::start_plain().await;
        let objects = set_up(&test, &[secret(), held("ns-0", "held")]).await;
        let timeout = 2 * SHORT_TIMEOUT;
        let end_of_outage = Instant::now() + timeout.mul_f64(0.55);
        let cluster = via_proxy(&test, move |request| {
            let is_exempt = lists_namespaces && request.starts_with("GET /api/v1/namespaces?");
            if Instant::now() < end_of_outage && !is_exempt {
                ProxyAction::DropConnection
            } else {
                ProxyAction::Forward
            }
        })
        .await;
        // Without an operator, the finalizer remains pending.
        let run = "r1".parse().unwrap();
        let report = clean_up(&cluster, &run, Some(&objects), timeout, |_| {}).await;
        assert!(has_secret(&test).await, "{report:?}");
    };
    tokio::join!(check(false), check(true));
}

#[tokio::test]
async fn kind_that_runners_create_in_an_existing_namespace_must_be_listed() {
    for (grant, is_complete) in [
        ("create:configmaps@ns-0", false),
        ("create:configmaps@mine", true),
        ("create:*@ns-0", false),
        ("create:*", false),
    ] {
        let test = TestCluster::start_plain().await;
        let session = test.session("r1", "create:secrets@ns-0");
        session.create_namespace("mine", &[]).await.unwrap();
        session.create(&secret().to_string()).await.unwrap();
        session
            .add_runner_grants(&[grant.parse().unwrap()], false)
            .await;
        let objects = session.objects().with_loads(LoadObjects {
            has_runners: true,
            is_deletion_requested: true,
            ..LoadObjects::default()
        });
        let cluster = failing_lists(&test, "/configmaps", || ProxyAction::Forbid).await;
        let report = clean_up_with_operator(&test, &cluster, Some(&objects)).await;
        assert_eq!(report.is_complete(), is_complete, "{grant}: {report:?}");
        assert_eq!(has_secret(&test).await, !is_complete, "{grant}");
    }
}

#[tokio::test]
async fn secret_that_was_deleted_with_its_namespace_is_no_leftover() {
    let test = TestCluster::start_plain().await;
    let mut secret = secret();
    secret["metadata"]["namespace"] = "mine".into();
    let objects = set_up(&test, &[secret, held("mine", "held")]).await;
    let cluster = denying_deletion_of_config_maps(&test, RBAC_DENIAL).await;
    let report = clean_up_within(SHORT_TIMEOUT, &test, &cluster, Some(&objects)).await;
    let is_reported = report
        .leftovers
        .iter()
        .any(|object| object.resource == "secrets");
    assert_eq!(is_reported, has_secret(&test).await, "{report:?}");
}

#[tokio::test]
async fn later_cleanup_sees_a_finalizer_complete_without_a_cluster_wide_list() {
    let test = TestCluster::start_plain().await;
    set_up(&test, &[secret(), held("mine", "held")]).await;
    let cluster = failing_lists(&test, "/v1/configmaps", || ProxyAction::Forbid).await;
    let report = clean_up_with_operator(&test, &cluster, None).await;
    assert!(report.is_complete(), "{report:?}");
    assert!(!has_secret(&test).await);
}
