//! Changes to objects that the run does not own must not delete anything or weaken a namespace's Pod Security level.

use kperf_cluster::{
    RUN_LABEL, Session,
    api::{ApiFailure, Code, PatchType},
};
use kperf_load::Stop;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{
    cluster::{TestCluster, configmap, session_on, stranger_on},
    rights::{Verdict, judged},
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

const THEIRS: (&str, &str, &str) = ("ConfigMap", "ns-0", "cm-0");

#[tokio::test]
async fn a_change_is_made_to_what_was_looked_at() {
    let test = TestCluster::start_plain().await;
    // During the dry run of the patch, another client changes the annotations that the patch copies.
    let (hold, mut held) = mpsc::unbounded_channel();
    let first = std::sync::Mutex::new(Some(hold));
    let judge = move |request: &str| {
        if request.starts_with("PATCH")
            && request.contains("dryRun=All")
            && let Some(hold) = first.lock().unwrap().take()
        {
            Verdict::Hold(hold)
        } else {
            Verdict::Pass
        }
    };
    let cluster = judged(test.sim.address(), &test.sim.kubeconfig(), judge).await;
    let grants = "get,patch:configmaps@ns-0";
    let annotate = json!({"metadata": {"annotations": {"a": "b"}}});
    let session = test.session("r1", grants);
    patch(&session, THEIRS, PatchType::Merge, annotate)
        .await
        .unwrap();

    let direct = test.cluster.clone();
    let meanwhile = tokio::spawn(async move {
        let done = held.recv().await.unwrap();
        let maps = direct.kind("v1", "ConfigMap").await.unwrap();
        let annotate = json!({"metadata": {"annotations": {RUN_LABEL: "r1"}}}).to_string();
        direct
            .patch(&maps, "ns-0", "cm-0", "", PatchType::Merge, annotate)
            .await
            .unwrap();
        done.send(()).unwrap();
    });
    let session = session_on(&cluster, "r1", grants, Stop::new());
    let copy = json!([{"op": "copy", "from": "/metadata/annotations", "path": "/metadata/labels"}]);
    let denied = patch(&session, THEIRS, PatchType::Json, copy)
        .await
        .unwrap_err();
    meanwhile.await.unwrap();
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
async fn a_change_beside_others_changes_is_made() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "get,patch:configmaps@ns-0");
    let mut patching = tokio::task::JoinSet::new();
    for i in 0..4 {
        let session = std::sync::Arc::clone(&session);
        patching.spawn(async move {
            let label = json!({"metadata": {"labels": {format!("l-{i}"): "x"}}});
            patch(&session, THEIRS, PatchType::Merge, label).await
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
async fn an_owner_needs_the_right_to_delete() {
    let test = TestCluster::start().await;
    let owned = || {
        let owner = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "none"}]);
        json!({"metadata": {"ownerReferences": owner}})
    };
    let session = test.session("r1", "get,patch,update:configmaps@ns-0");
    let denied = patch(&session, THEIRS, PatchType::Merge, owned()).await;
    let denied = denied.unwrap_err();
    assert!(
        denied.message.contains("delete:configmaps@ns-0"),
        "{denied}"
    );
    let mut whole = session
        .get("v1", "ConfigMap", "ns-0", "cm-0")
        .await
        .unwrap();
    whole["metadata"]["ownerReferences"] = owned()["metadata"]["ownerReferences"].take();
    let denied = session.update(&whole.to_string()).await.unwrap_err();
    assert_eq!(denied.code, Code::Denied, "{denied}");
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
    let session = test.session("r1", "get,patch,delete:configmaps@ns-0");
    patch(&session, THEIRS, PatchType::Merge, owned())
        .await
        .unwrap();
}

#[tokio::test]
async fn labels_of_node_pools_are_not_a_runs_to_give() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "get,patch:nodes");
    let node = test.names("v1", "Node").await.remove(0);
    let label = |key: &str| json!({"metadata": {"labels": {key: "x"}}});
    let of_pool = label("alpha.kperf.io/nodepool");
    let denied = patch(&session, ("Node", "", &node), PatchType::Strategic, of_pool).await;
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

async fn level(session: &Session, name: &str) -> Value {
    let namespace = session.get("v1", "Namespace", "", name).await.unwrap();
    namespace["metadata"]["labels"][ENFORCE].clone()
}

fn asks_for(level: &str) -> [(String, String); 1] {
    [(ENFORCE.to_owned(), level.to_owned())]
}

#[tokio::test]
async fn a_namespace_is_at_least_baseline() {
    let test = TestCluster::start().await;
    let session = test.stranger("r1", "get,patch:namespaces");
    session.create_namespace("r1-plain", &[]).await.unwrap();
    assert_eq!(level(&session, "r1-plain").await, "baseline");
    for level_asked in ["baseline", "restricted"] {
        let name = format!("r1-{level_asked}");
        session
            .create_namespace(&name, &asks_for(level_asked))
            .await
            .unwrap();
        assert_eq!(level(&session, &name).await, level_asked);
    }
    let denied = session
        .create_namespace("r1-open", &asks_for("privileged"))
        .await
        .unwrap_err();
    assert_eq!(denied.code, Code::Denied);
    assert!(denied.message.contains(PRIVILEGED_NAMESPACES), "{denied}");

    let to_level = |level: Value| json!({"metadata": {"labels": {ENFORCE: level}}});
    let change = async |session: &Session, name: &str, level: Value| {
        patch(
            session,
            ("Namespace", "", name),
            PatchType::Merge,
            to_level(level),
        )
        .await
    };
    for (name, weaker) in [
        ("r1-plain", json!("privileged")),
        ("r1-plain", json!(null)),
        ("r1-restricted", json!("baseline")),
    ] {
        let denied = change(&session, name, weaker).await.unwrap_err();
        assert!(denied.message.contains(PRIVILEGED_NAMESPACES), "{denied}");
    }
    change(&session, "r1-plain", json!("restricted"))
        .await
        .unwrap();

    let granted = test.stranger(
        "r2",
        &format!("get,patch:namespaces {PRIVILEGED_NAMESPACES}"),
    );
    granted.create_namespace("r2-bare", &[]).await.unwrap();
    assert!(level(&granted, "r2-bare").await.is_null());
    granted
        .create_namespace("r2-open", &asks_for("privileged"))
        .await
        .unwrap();
    assert_eq!(level(&granted, "r2-open").await, "privileged");
    change(&granted, "r1-plain", json!("privileged"))
        .await
        .unwrap();
}

#[tokio::test]
async fn a_stricter_cluster_is_not_overruled() {
    let test = TestCluster::start_plain().await;
    let judge = |request: &str| {
        if request.starts_with("POST /api/v1/namespaces/default/pods") {
            Verdict::ForbidSince("it violates PodSecurity")
        } else {
            Verdict::Pass
        }
    };
    let cluster = judged(test.sim.address(), &test.sim.kubeconfig(), judge).await;
    let session = stranger_on(&cluster, "r1", "get,patch:namespaces", Stop::new());
    session
        .create_namespace("r1-mine", &asks_for("baseline"))
        .await
        .unwrap();
    assert!(level(&session, "r1-mine").await.is_null());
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
