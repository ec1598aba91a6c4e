use std::time::{Duration, Instant};

use kperf_cluster::{
    RUN_LABEL, RunId,
    access::{
        ledger::{Creations, Writer},
        load_objects::{Effect, LoadObjects},
    },
    api::Code,
    session::cleanup::{CleanupReport, RunObjects, clean_up},
};
use kperf_engine::StopSignal;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{
    cleanup_fixture::via_proxy,
    fault_proxy::ProxyAction,
    harness::{TestCluster, configmap, session_on, widget, widget_crd},
};

const LONG_TIMEOUT: Duration = Duration::from_secs(60);
const GRANTS: &str = "create:*.* create:customresourcedefinitions.apiextensions.k8s.io";

/// Creates objects of several kinds inside and outside the run's namespaces, and some objects that do not belong to the
/// run.
pub(crate) async fn populate(test: &TestCluster) -> RunObjects {
    let session = test.session("r1", GRANTS);
    session.create_namespace("mine-a", &[]).await.unwrap();
    session.create_namespace("mine-b", &[]).await.unwrap();
    session.create(&widget_crd().to_string()).await.unwrap();
    for manifest in [
        configmap("mine-a", "one"),
        configmap("mine-b", "two"),
        configmap("ns-0", "outside"),
        widget("mine-a", "w"),
        widget("ns-0", "w"),
        json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv-of-r1"},
            "spec": {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/x"}}}),
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": "mine-a", "name": "d"},
            "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": {
                "metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}}}),
    ] {
        session.create(&manifest.to_string()).await.unwrap();
    }
    // Objects that belong to another run, or to no run.
    let other = test.session("r1-other", GRANTS);
    other.create_namespace("theirs", &[]).await.unwrap();
    other
        .create(&configmap("theirs", "x").to_string())
        .await
        .unwrap();
    other
        .create(&configmap("ns-0", "of-other-run").to_string())
        .await
        .unwrap();
    let config_maps = test.cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    test.cluster
        .create(&config_maps, "ns-0", &configmap("ns-0", "no-run"))
        .await
        .unwrap();
    session.objects()
}

async fn assert_only_unowned_objects_remain(test: &TestCluster) {
    assert_eq!(
        test.names("v1", "ConfigMap").await,
        ["cm-0", "no-run", "of-other-run", "x"]
    );
    let namespaces = test.names("v1", "Namespace").await;
    assert!(
        namespaces.contains(&"theirs".to_owned()) && namespaces.contains(&"ns-0".to_owned()),
        "{namespaces:?}"
    );
    assert!(!namespaces.iter().any(|name| name.starts_with("mine")));
    assert_eq!(test.names("v1", "Node").await.len(), 2);
    let definitions = test
        .names("apiextensions.k8s.io/v1", "CustomResourceDefinition")
        .await;
    assert!(!definitions.contains(&"widgets.example.io".to_owned()));
    assert!(test.names("v1", "PersistentVolume").await.is_empty());
}

fn run_id() -> RunId {
    "r1".parse().unwrap()
}

#[tokio::test]
async fn cleanup_deletes_same_objects_with_or_without_list_of_created_objects() {
    let mut reports: Vec<CleanupReport> = Vec::new();
    for is_recorded in [true, false] {
        let test = TestCluster::start().await;
        let objects = populate(&test).await;
        let mut last_progress = None;
        let report = clean_up(
            &test.cluster,
            &run_id(),
            is_recorded.then_some(&objects),
            LONG_TIMEOUT,
            |progress| last_progress = Some(progress.clone()),
        )
        .await;
        assert!(report.is_complete(), "{report:?}");
        assert_only_unowned_objects_remain(&test).await;
        assert_eq!(
            last_progress.map(|progress| (progress.deleted, progress.remaining)),
            Some((10, 0))
        );
        reports.push(report);
    }
    assert_eq!(reports[0], reports[1]);
    let deleted: Value = json!(reports[0].deleted);
    assert_eq!(
        deleted,
        json!({
            "configmaps": 3, "customresourcedefinitions.apiextensions.k8s.io": 1, "deployments.apps": 1,
            "namespaces": 2, "persistentvolumes": 1, "widgets.example.io": 2,
        })
    );
}

#[tokio::test]
async fn cleanup_of_loads_is_limited_to_their_collections() {
    let test = TestCluster::start().await;
    // Each session records only its own objects, but both use the same label.
    let (session, other) = (test.session("r1", GRANTS), test.session("r1", GRANTS));
    let create = async |session: &kperf_cluster::Session, namespace, name| {
        let manifest = configmap(namespace, name).to_string();
        session.create(&manifest).await.unwrap();
    };
    create(&session, "ns-0", "own").await;
    create(&other, "kube-public", "foreign").await;
    create(&other, "default", "recorded").await;
    create(&other, "ns-0", "unrecorded").await;
    let path = "/api/v1/namespaces/default/configmaps";
    let Effect::Create(collection) = Effect::from_request("POST", path) else {
        panic!("not a creation");
    };
    let (resource, namespace) = (&collection.resource, &collection.namespace);
    let ledger = session.gate().ledger();
    ledger.update(|ledger| ledger.record(Writer::Load, resource, namespace, Creations::Accepted));
    for (has_runners, remaining) in [
        (false, &["foreign", "cm-0", "unrecorded"][..]),
        (true, &["foreign", "cm-0"]),
    ] {
        if has_runners {
            let grants = ["create:configmaps@ns-0".parse().unwrap()];
            session.add_runner_grants(&grants, false).await;
        }
        let recorded = session.objects().with_loads(LoadObjects {
            has_runners,
            is_deletion_requested: true,
            ..LoadObjects::default()
        });
        let report = clean_up(
            &test.cluster,
            &run_id(),
            Some(&recorded),
            LONG_TIMEOUT,
            |_| {},
        )
        .await;
        assert_eq!(report.load_object_count, 1, "{report:?}");
        assert_eq!(test.names("v1", "ConfigMap").await, remaining);
    }
}

#[tokio::test]
async fn cleanup_is_idempotent() {
    let test = TestCluster::start().await;
    let objects = populate(&test).await;
    for _ in 0..2 {
        let report = clean_up(
            &test.cluster,
            &run_id(),
            Some(&objects),
            LONG_TIMEOUT,
            |_| {},
        )
        .await;
        assert!(report.is_complete(), "{report:?}");
    }
    let report = clean_up(&test.cluster, &run_id(), None, LONG_TIMEOUT, |_| {}).await;
    assert_eq!(report, CleanupReport::default());
}

#[tokio::test]
async fn reports_object_stuck_on_finalizer_and_deletes_others() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "create:configmaps@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    let free = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"namespace": "mine", "name": "free"}});
    session.create(&free.to_string()).await.unwrap();
    let mut held = configmap("ns-0", "held");
    held["metadata"]["finalizers"] = json!(["example.io/guard"]);
    session.create(&held.to_string()).await.unwrap();
    let report = clean_up(
        &test.cluster,
        &run_id(),
        Some(&session.objects()),
        Duration::from_secs(6),
        |_| {},
    )
    .await;
    assert!(!report.is_complete());
    assert_eq!(report.errors, Vec::<String>::new());
    assert_eq!(report.leftover_count, 1);
    assert_eq!(
        report.leftovers[0].to_string(),
        "configmaps ns-0/held: waiting for finalizer example.io/guard"
    );
    assert_eq!(
        json!(report.deleted),
        json!({"leases.coordination.k8s.io": 1, "namespaces": 1})
    );
}

#[tokio::test]
async fn cleanup_survives_transient_failures() {
    let test = TestCluster::start().await;
    let objects = populate(&test).await;
    test.sim
        .faults()
        .set("429=0.2:0s,5xx=0.1,reset=0.1,seed=3".parse().unwrap());
    let report = clean_up(
        &test.cluster,
        &run_id(),
        Some(&objects),
        LONG_TIMEOUT,
        |_| {},
    )
    .await;
    assert!(report.is_complete(), "{report:?}");
    test.sim.faults().set("".parse().unwrap());
    assert_only_unowned_objects_remain(&test).await;
}

#[tokio::test]
async fn cleanup_fails_within_timeout_if_server_is_unreachable() {
    let test = TestCluster::start().await;
    let objects = populate(&test).await;
    let TestCluster { sim, cluster } = test;
    sim.stop();
    for recorded in [Some(&objects), None] {
        let started = Instant::now();
        let timeout = Duration::from_secs(2);
        let report = clean_up(&cluster, &run_id(), recorded, timeout, |_| {}).await;
        // The margin allows for a busy machine, but is below the one-minute timeout of a single request.
        assert!(started.elapsed() < Duration::from_secs(30));
        assert!(!report.is_complete());
        assert!(
            report.errors[0].contains("connection refused"),
            "{report:?}"
        );
    }
}

#[tokio::test]
async fn cleanup_times_out_if_server_does_not_respond() {
    let test = TestCluster::start().await;
    let objects = populate(&test).await;
    test.sim.faults().set("latency=10m".parse().unwrap());
    let report = clean_up(
        &test.cluster,
        &run_id(),
        Some(&objects),
        Duration::from_secs(2),
        |_| {},
    )
    .await;
    assert!(!report.errors.is_empty());
}

fn secret(namespace: &str) -> String {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace, "name": "of-r1"},
    })
    .to_string()
}

#[tokio::test]
async fn unlistable_objects_are_deleted_with_their_namespace() {
    for is_recorded in [true, false] {
        let test = TestCluster::start_plain().await;
        let session = test.session("r1", "");
        session.create_namespace("mine", &[]).await.unwrap();
        session.create(&secret("mine")).await.unwrap();
        let objects = session.objects();
        let cluster = via_proxy(&test, |request| {
            if request.starts_with("GET") && request.contains("/secrets") {
                ProxyAction::Forbid
            } else {
                ProxyAction::Forward
            }
        })
        .await;
        let recorded = is_recorded.then_some(&objects);
        // In the second cleanup, the namespace no longer exists.
        for _ in 0..2 {
            let report = clean_up(&cluster, &run_id(), recorded, LONG_TIMEOUT, |_| {}).await;
            assert!(report.is_complete(), "{report:?}");
            assert_eq!(report.notes.len(), 1, "{report:?}");
            assert!(report.notes[0].starts_with("secrets: "), "{report:?}");
        }
        let remaining = test.names("v1", "Secret").await;
        assert!(!remaining.contains(&"of-r1".to_owned()), "{remaining:?}");
    }
}

#[tokio::test]
async fn unlistable_objects_outside_run_namespaces_fail_cleanup() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "create:secrets@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    // The namespace belongs to another user, although the run tried to create it.
    session.create_namespace("ns-0", &[]).await.unwrap_err();
    session.create(&secret("ns-0")).await.unwrap();
    let cluster = via_proxy(&test, |request| {
        if request.starts_with("GET") && request.contains("/secrets") {
            ProxyAction::Forbid
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up(
        &cluster,
        &run_id(),
        Some(&session.objects()),
        LONG_TIMEOUT,
        |_| {},
    )
    .await;
    assert_eq!(report.errors, ["secrets: forbidden by the test proxy"]);
    assert!(!report.is_complete());
}

#[tokio::test]
async fn cleanup_tolerates_forbidden_list_in_deleted_namespace() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "create:secrets@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    session.create(&secret("mine")).await.unwrap();
    session.create(&secret("ns-0")).await.unwrap();
    let cluster = via_proxy(&test, |request| {
        let is_elsewhere = request.contains("/secrets") && !request.contains("/ns-0/");
        if request.starts_with("GET") && is_elsewhere {
            ProxyAction::Forbid
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up(
        &cluster,
        &run_id(),
        Some(&session.objects()),
        LONG_TIMEOUT,
        |_| {},
    )
    .await;
    assert!(report.is_complete(), "{report:?}");
    let remaining = test.names("v1", "Secret").await;
    assert!(!remaining.contains(&"of-r1".to_owned()), "{remaining:?}");
}

#[tokio::test]
async fn cleanup_does_not_delete_a_namespace_through_its_openshift_project() {
    let test = TestCluster::start_plain().await;
    let mut definition = widget_crd();
    definition["metadata"]["name"] = json!("projects.project.openshift.io");
    definition["spec"]["group"] = json!("project.openshift.io");
    definition["spec"]["scope"] = json!("Cluster");
    definition["spec"]["names"] = json!({"plural": "projects", "singular": "project", "kind": "Project", "listKind": "ProjectList"});
    let platform = test.session("platform", GRANTS);
    platform.create(&definition.to_string()).await.unwrap();
    let session = test.session("r1", GRANTS);
    session.create_namespace("mine", &[]).await.unwrap();
    let project = json!({"apiVersion": "project.openshift.io/v1", "kind": "Project", "metadata": {"name": "mine"}});
    session.create(&project.to_string()).await.unwrap();

    let report = clean_up(&test.cluster, &run_id(), None, LONG_TIMEOUT, |_| {}).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(json!(report.deleted), json!({"namespaces": 1}));
}

#[tokio::test]
async fn deletes_namespaces_by_name_if_listing_is_forbidden() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "");
    session.create_namespace("mine", &[]).await.unwrap();
    session.create_namespace("ns-0", &[]).await.unwrap_err();
    let cluster = via_proxy(&test, |request| {
        if request.starts_with("GET /api/v1/namespaces?") {
            ProxyAction::Forbid
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let report = clean_up(
        &cluster,
        &run_id(),
        Some(&session.objects()),
        LONG_TIMEOUT,
        |_| {},
    )
    .await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(json!(report.deleted), json!({"namespaces": 1}));
    let remaining = test.names("v1", "Namespace").await;
    assert!(remaining.contains(&"ns-0".to_owned()), "{remaining:?}");
    assert!(!remaining.contains(&"mine".to_owned()), "{remaining:?}");
}

#[tokio::test]
async fn deletes_object_that_appears_after_first_list() {
    let test = TestCluster::start_plain().await;
    // The create request gets no response. The first list is empty, but the object is created before the list response
    // arrives.
    let (hold, mut held) = mpsc::unbounded_channel();
    let first = std::sync::Mutex::new(Some(hold));
    let cluster = via_proxy(&test, move |request| {
        if request.starts_with("POST /api/v1/namespaces/ns-0/configmaps") {
            ProxyAction::DropConnection
        } else if request.starts_with("GET /api/v1/configmaps?")
            && let Some(hold) = first.lock().unwrap().take()
        {
            ProxyAction::HoldResponse(hold)
        } else {
            ProxyAction::Forward
        }
    })
    .await;
    let session = session_on(&cluster, "r1", "create:configmaps@ns-0", StopSignal::new());
    let mut late = configmap("ns-0", "late");
    let lost = session.create(&late.to_string()).await.unwrap_err();
    assert_eq!(lost.code, Code::Unreachable, "{lost}");
    let direct = test.cluster.clone();
    let late = tokio::spawn(async move {
        let release = held.recv().await.unwrap();
        late["metadata"]["labels"] = json!({RUN_LABEL: "r1"});
        let config_maps = direct.resolve_kind("v1", "ConfigMap").await.unwrap();
        direct.create(&config_maps, "ns-0", &late).await.unwrap();
        release.send(()).unwrap();
    });
    let report = clean_up(
        &cluster,
        &run_id(),
        Some(&session.objects()),
        LONG_TIMEOUT,
        |_| {},
    )
    .await;
    late.await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(json!(report.deleted), json!({"configmaps": 1}));
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn keeps_labelled_objects_that_run_did_not_create() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "create:configmaps@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    for name in ["ours", "replaced"] {
        let manifest = configmap("ns-0", name).to_string();
        session.create(&manifest).await.unwrap();
    }
    let config_maps = test.cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    test.cluster
        .delete(&config_maps, "ns-0", "replaced", &Default::default())
        .await
        .unwrap();
    // Every object in the run's own namespace belongs to the run.
    for (namespace, name) in [("ns-0", "replaced"), ("ns-0", "theirs"), ("mine", "x")] {
        let mut object = configmap(namespace, name);
        object["metadata"]["labels"] = json!({RUN_LABEL: "r1"});
        test.cluster
            .create(&config_maps, namespace, &object)
            .await
            .unwrap();
    }
    let report = clean_up(
        &test.cluster,
        &run_id(),
        Some(&session.objects()),
        LONG_TIMEOUT,
        |_| {},
    )
    .await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(
        json!(report.deleted),
        json!({"configmaps": 2, "namespaces": 1})
    );
    assert_eq!(
        test.names("v1", "ConfigMap").await,
        ["cm-0", "replaced", "theirs"]
    );
    let [note] = report.notes.as_slice() else {
        panic!("{report:?}");
    };
    assert!(note.contains("ns-0/replaced, ns-0/theirs;"), "{note}");
    assert!(note.contains(RUN_LABEL), "{note}");
}
