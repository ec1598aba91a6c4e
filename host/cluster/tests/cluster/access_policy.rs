//! Changes to objects that the run does not own must not delete anything or weaken a namespace's Pod Security level.

use kperf_cluster::{
    RUN_LABEL, Session,
    api::{ApiFailure, Code, PatchType},
};
use kperf_engine::StopSignal;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{
    fault_proxy::{ProxyAction, proxied_cluster},
    harness::{TestCluster, configmap, session_on, untrusted_session_on},
};

const PRIVILEGED_NAMESPACES: &str = "create:namespaces/privileged";
const ENFORCE: &str = "pod-security.kubernetes.io/enforce";

async fn patch(
    session: &Session,
    (kind, namespace, name): (&str, &str, &str),
    patch_type: PatchType,
    patch: Value,
) -> Result<Value, ApiFailure> {
    session
        .patch(
            "v1",
            kind,
            namespace,
            name,
            "",
            patch_type,
            &patch.to_string(),
        )
        .await
}

const UNOWNED_CONFIG_MAP: (&str, &str, &str) = ("ConfigMap", "ns-0", "cm-0");

#[tokio::test]
async fn patch_is_rechecked_if_object_changes_after_dry_run() {
    let test = TestCluster::start_plain().await;
    // During the dry run of the patch, another client changes the annotations that the patch copies.
    let (hold, mut held) = mpsc::unbounded_channel();
    let first = std::sync::Mutex::new(Some(hold));
    let rule = move |request: &str| {
        if request.starts_with("PATCH")
            && request.contains("dryRun=All")
            && let Some(hold) = first.lock().unwrap().take()
        {
            ProxyAction::HoldResponse(hold)
        } else {
            ProxyAction::Forward
        }
    };
    let cluster = proxied_cluster(test.sim.address(), &test.sim.kubeconfig(), rule).await;
    let grants = "get,patch:configmaps@ns-0";
    let annotate = json!({"metadata": {"annotations": {"a": "b"}}});
    let session = test.session("r1", grants);
    patch(&session, UNOWNED_CONFIG_MAP, PatchType::Merge, annotate)
        .await
        .unwrap();

    let direct = test.cluster.clone();
    let concurrent_patch = tokio::spawn(async move {
        let release = held.recv().await.unwrap();
        let config_maps = direct.resolve_kind("v1", "ConfigMap").await.unwrap();
        let annotate = json!({"metadata": {"annotations": {RUN_LABEL: "r1"}}}).to_string();
        direct
            .patch(&config_maps, "ns-0", "cm-0", "", PatchType::Merge, annotate)
            .await
            .unwrap();
        release.send(()).unwrap();
    });
    let session = session_on(&cluster, "r1", grants, StopSignal::new());
    let copy = json!([{"op": "copy", "from": "/metadata/annotations", "path": "/metadata/labels"}]);
    let denied = patch(&session, UNOWNED_CONFIG_MAP, PatchType::Json, copy)
        .await
        .unwrap_err();
    concurrent_patch.await.unwrap();
    assert_eq!(denied.code, Code::Denied);
    assert!(denied.message.contains(RUN_LABEL), "{denied}");
    let stored = session.get("v1", "ConfigMap", "ns-0", "cm-0").await;
    let labels = &stored.unwrap()["metadata"]["labels"];
    assert!(
        labels[RUN_LABEL].is_null() && labels["a"].is_null(),
        "{labels}"
    );
}

#[tokio::test]
async fn concurrent_patches_of_unowned_object_all_succeed() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "get,patch:configmaps@ns-0");
    let mut patching = tokio::task::JoinSet::new();
    for i in 0..4 {
        let session = std::sync::Arc::clone(&session);
        patching.spawn(async move {
            let label = json!({"metadata": {"labels": {format!("l-{i}"): "x"}}});
            patch(&session, UNOWNED_CONFIG_MAP, PatchType::Merge, label).await
        });
    }
    for patched in patching.join_all().await {
        patched.unwrap();
    }
    let stored = session.get("v1", "ConfigMap", "ns-0", "cm-0").await;
    let stored = stored.unwrap();
    for i in 0..4 {
        assert_eq!(stored["metadata"]["labels"][format!("l-{i}")], "x");
    }
}

#[tokio::test]
async fn adding_owner_reference_requires_delete_grant() {
    let test = TestCluster::start().await;
    let owner_patch = || {
        let owner = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "none"}]);
        json!({"metadata": {"ownerReferences": owner}})
    };
    let session = test.session("r1", "get,patch,update:configmaps@ns-0");
    let denied = patch(
        &session,
        UNOWNED_CONFIG_MAP,
        PatchType::Merge,
        owner_patch(),
    )
    .await;
    let denied = denied.unwrap_err();
    assert!(
        denied.message.contains("delete:configmaps@ns-0"),
        "{denied}"
    );
    let mut object = session
        .get("v1", "ConfigMap", "ns-0", "cm-0")
        .await
        .unwrap();
    object["metadata"]["ownerReferences"] = owner_patch()["metadata"]["ownerReferences"].take();
    let denied = session.update(&object.to_string()).await.unwrap_err();
    assert_eq!(denied.code, Code::Denied, "{denied}");
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
    let session = test.session("r1", "get,patch,delete:configmaps@ns-0");
    patch(
        &session,
        UNOWNED_CONFIG_MAP,
        PatchType::Merge,
        owner_patch(),
    )
    .await
    .unwrap();
}

#[tokio::test]
async fn owner_references_among_own_objects_need_no_delete_grant() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "get,create,patch:configmaps@ns-0");
    for name in ["owner", "dependent"] {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "ns-0", "name": name}});
        session.create(&map.to_string()).await.unwrap();
    }
    for (dependent, owner, is_allowed) in [
        ("dependent", "cm-0", false),
        ("cm-0", "owner", false),
        ("dependent", "owner", true),
    ] {
        let stored = session.get("v1", "ConfigMap", "ns-0", owner).await.unwrap();
        let reference = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": owner, "uid": stored["metadata"]["uid"]});
        let body = json!({"metadata": {"ownerReferences": [reference]}});
        let object = ("ConfigMap", "ns-0", dependent);
        let result = patch(&session, object, PatchType::Merge, body).await;
        let code = result.err().map(|failure| failure.code);
        assert_eq!(
            code,
            (!is_allowed).then_some(Code::Denied),
            "{dependent} {owner}"
        );
    }
}

#[tokio::test]
async fn denies_setting_node_pool_label() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "get,patch:nodes");
    let node = test.names("v1", "Node").await.remove(0);
    let label = |key: &str| json!({"metadata": {"labels": {key: "x"}}});
    let pool_label = label("alpha.kperf.io/nodepool");
    let denied = patch(
        &session,
        ("Node", "", &node),
        PatchType::Strategic,
        pool_label,
    )
    .await;
    assert_eq!(denied.unwrap_err().code, Code::Denied);
    patch(
        &session,
        ("Node", "", &node),
        PatchType::Strategic,
        label("mine"),
    )
    .await
    .unwrap();
}

async fn enforced_level(session: &Session, name: &str) -> Value {
    let namespace = session.get("v1", "Namespace", "", name).await.unwrap();
    namespace["metadata"]["labels"][ENFORCE].clone()
}

fn enforce_label(level: &str) -> [(String, String); 1] {
    [(ENFORCE.to_owned(), level.to_owned())]
}

#[tokio::test]
async fn untrusted_plugin_needs_grant_to_weaken_namespace_pod_security() {
    let test = TestCluster::start().await;
    let session = test.untrusted_session("r1", "get,patch:namespaces");
    session.create_namespace("r1-plain", &[]).await.unwrap();
    assert_eq!(enforced_level(&session, "r1-plain").await, "baseline");
    for requested_level in ["baseline", "restricted"] {
        let name = format!("r1-{requested_level}");
        session
            .create_namespace(&name, &enforce_label(requested_level))
            .await
            .unwrap();
        assert_eq!(enforced_level(&session, &name).await, requested_level);
    }
    let denied = session
        .create_namespace("r1-open", &enforce_label("privileged"))
        .await
        .unwrap_err();
    assert_eq!(denied.code, Code::Denied);
    assert!(denied.message.contains(PRIVILEGED_NAMESPACES), "{denied}");

    let level_patch = |level: Value| json!({"metadata": {"labels": {ENFORCE: level}}});
    let set_level = async |session: &Session, name: &str, level: Value| {
        patch(
            session,
            ("Namespace", "", name),
            PatchType::Merge,
            level_patch(level),
        )
        .await
    };
    for (name, weaker) in [
        ("r1-plain", json!("privileged")),
        ("r1-plain", json!(null)),
        ("r1-restricted", json!("baseline")),
    ] {
        let denied = set_level(&session, name, weaker).await.unwrap_err();
        assert!(denied.message.contains(PRIVILEGED_NAMESPACES), "{denied}");
    }
    set_level(&session, "r1-plain", json!("restricted"))
        .await
        .unwrap();

    let granted = test.untrusted_session(
        "r2",
        &format!("get,patch:namespaces {PRIVILEGED_NAMESPACES}"),
    );
    granted.create_namespace("r2-bare", &[]).await.unwrap();
    assert!(enforced_level(&granted, "r2-bare").await.is_null());
    granted
        .create_namespace("r2-open", &enforce_label("privileged"))
        .await
        .unwrap();
    assert_eq!(enforced_level(&granted, "r2-open").await, "privileged");
    set_level(&granted, "r1-plain", json!("privileged"))
        .await
        .unwrap();
}

#[tokio::test]
async fn does_not_override_stricter_cluster_pod_security_default() {
    let test = TestCluster::start_plain().await;
    let rule = |request: &str| {
        if request.starts_with("POST /api/v1/namespaces/default/pods") {
            ProxyAction::ForbidWith("it violates PodSecurity")
        } else {
            ProxyAction::Forward
        }
    };
    let cluster = proxied_cluster(test.sim.address(), &test.sim.kubeconfig(), rule).await;
    let session = untrusted_session_on(&cluster, "r1", "get,patch:namespaces", StopSignal::new());
    session
        .create_namespace("r1-mine", &enforce_label("baseline"))
        .await
        .unwrap();
    assert!(enforced_level(&session, "r1-mine").await.is_null());
    // A later patch cannot override it either.
    let body = json!({"metadata": {"labels": {ENFORCE: "baseline"}}});
    let denied = patch(
        &session,
        ("Namespace", "", "r1-mine"),
        PatchType::Merge,
        body,
    )
    .await;
    assert_eq!(denied.unwrap_err().code, Code::Denied);
    // The session probed with a dry run, so no pod was created.
    assert_eq!(test.names("v1", "Pod").await.len(), 1);
    session
        .create(&configmap("r1-mine", "x").to_string())
        .await
        .unwrap();
}
