use kperf_cluster::{
    RUN_LABEL, Session,
    access::authorization_gate::{LoadRequest, LoadRequestDenied},
    api::{Code, PatchType, Scope},
};
use serde_json::json;

use crate::harness::{TestCluster, configmap};

#[tokio::test]
async fn only_own_namespaces_are_accessible_without_grants() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "");
    session
        .create_namespace("mine", &[("a".into(), "b".into())])
        .await
        .unwrap();
    session.create_namespace("mine", &[]).await.unwrap();
    let namespace = session.get("v1", "Namespace", "", "mine").await.unwrap();
    assert_eq!(namespace["metadata"]["labels"][RUN_LABEL], "r1");
    assert_eq!(namespace["metadata"]["labels"]["a"], "b");

    let stored = session
        .create(&configmap("mine", "x").to_string())
        .await
        .unwrap();
    assert_eq!(
        stored["metadata"]["labels"],
        json!({"app": "test", RUN_LABEL: "r1"})
    );
    let outside = session
        .create(&configmap("ns-0", "x").to_string())
        .await
        .unwrap_err();
    assert_eq!(outside.code, Code::Denied);
    assert!(
        outside.message.contains("--grant 'create:configmaps@ns-0'"),
        "{outside}"
    );
    let conflict = session.create_namespace("ns-0", &[]).await.unwrap_err();
    assert_eq!(conflict.code, Code::AlreadyExists);
    let denied = session.delete_namespace("ns-0").await.unwrap_err();
    assert_eq!(denied.code, Code::Denied);
    let denied = session
        .list("v1", "ConfigMap", &Scope::default())
        .await
        .unwrap_err();
    assert_eq!(denied.code, Code::Denied);
    let denied = session.get("v1", "Secret", "mine", "x").await.unwrap_err();
    assert!(denied.message.contains("get:secrets@_run"), "{denied}");

    // A name that would traverse into another namespace.
    let failure = session
        .get("v1", "ConfigMap", "mine", "../../ns-0/configmaps/cm-0")
        .await
        .unwrap_err();
    assert_eq!(failure.code, Code::Invalid);
    let failure = session
        .get("v1", "ConfigMap", "mine/../ns-0", "cm-0")
        .await
        .unwrap_err();
    assert_eq!(failure.code, Code::Denied);
}

#[tokio::test]
async fn deleting_namespace_revokes_access_to_it() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "");
    session.create_namespace("mine", &[]).await.unwrap();
    session.delete_namespace("mine").await.unwrap();
    // From now on, another user may create a namespace with this name.
    let denied = session
        .create(&configmap("mine", "x").to_string())
        .await
        .unwrap_err();
    assert!(denied.message.contains("no longer owns it"), "{denied}");
    session
        .wait_for_namespace_deletion(&["mine".to_owned()], std::time::Duration::from_secs(30))
        .await
        .unwrap();
    let denied = session
        .create(&configmap("mine", "x").to_string())
        .await
        .unwrap_err();
    assert_eq!(denied.code, Code::Denied);
}

#[tokio::test]
async fn run_label_is_never_added_to_unowned_objects() {
    let test = TestCluster::start().await;
    let session = test.session(
        "r1",
        "create,patch,update,get:configmaps@ns-0 deletecollection:configmaps@ns-0",
    );
    let label = |object: &serde_json::Value| object["metadata"]["labels"][RUN_LABEL].clone();

    // Apply: another user's object does not get the label, but a new object does.
    let theirs = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"namespace": "ns-0", "name": "cm-0", "labels": {RUN_LABEL: "r1"}}, "data": {"z": "1"},
    });
    let stored = session.apply(&theirs.to_string()).await.unwrap();
    assert!(label(&stored).is_null(), "{stored}");
    assert_eq!(stored["data"]["z"], "1");
    for _ in 0..2 {
        let ours = session
            .apply(&configmap("ns-0", "ours").to_string())
            .await
            .unwrap();
        assert_eq!(label(&ours), "r1");
    }

    // Update: the label is unchanged.
    let mut unowned = session
        .get("v1", "ConfigMap", "ns-0", "cm-0")
        .await
        .unwrap();
    unowned["metadata"]["labels"][RUN_LABEL] = json!("r1");
    let stored = session.update(&unowned.to_string()).await.unwrap();
    assert!(label(&stored).is_null());
    let mut ours = session
        .get("v1", "ConfigMap", "ns-0", "ours")
        .await
        .unwrap();
    ours["metadata"]["labels"] = json!({});
    let stored = session.update(&ours.to_string()).await.unwrap();
    assert_eq!(label(&stored), "r1");

    // Patch: denied.
    for (patch_type, patch) in [
        (
            PatchType::Merge,
            json!({"metadata": {"labels": {RUN_LABEL: "r1"}}}),
        ),
        (
            PatchType::Json,
            json!([{"op": "add", "path": "/metadata/labels/kperf-host.io~1run", "value": "r1"}]),
        ),
    ] {
        let failure = session
            .patch(
                "v1",
                "ConfigMap",
                "ns-0",
                "cm-0",
                "",
                patch_type,
                &patch.to_string(),
            )
            .await
            .unwrap_err();
        assert!(failure.message.contains(RUN_LABEL), "{failure}");
    }

    // The plugin's own selector cannot extend the deletion to other objects.
    let scope = Scope {
        namespace: "ns-0".into(),
        ..Scope::default()
    };
    session.delete_all("v1", "ConfigMap", &scope).await.unwrap();
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

fn check_request(session: &Session, method: &str, path: &str) -> Result<(), LoadRequestDenied> {
    session.gate().check(&LoadRequest {
        method,
        path,
        content_type: "",
        body: b"{}",
    })
}

#[tokio::test]
async fn load_requests_may_write_only_in_own_namespaces() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "*:*.* *:pods/*");
    session.create_namespace("mine", &[]).await.unwrap();
    let own = "/api/v1/namespaces/mine/configmaps";
    let object = format!("{own}/x");
    let theirs = "/api/v1/namespaces/ns-0/configmaps";
    for (method, path) in [
        ("GET", "/version"),
        ("GET", "/api/v1/nodes?watch=1"),
        ("GET", theirs),
        ("DELETE", "/api/v1/namespaces/ns-0/configmaps/x"),
        ("POST", own),
        ("PUT", &object),
        ("PATCH", &object),
        ("DELETE", own),
        (
            "POST",
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
        ),
    ] {
        check_request(&session, method, path).unwrap();
    }
    for (method, path, expected) in [
        ("POST", theirs, "not labelled"),
        ("POST", "/api/v1/namespaces", "not labelled"),
        ("POST", "/api/v1/persistentvolumes", "not labelled"),
        ("POST", "/api/v1/configmaps", "not labelled"),
        (
            "PUT",
            "/api/v1/namespaces/ns-0/configmaps/x",
            "may modify objects only",
        ),
        (
            "PATCH",
            "/api/v1/namespaces/mine",
            "create:namespaces/privileged",
        ),
        ("PATCH", "/api/v1/nodes/n", "may modify objects only"),
        ("GET", "/metrics", "no grant can allow"),
        ("GET", "/api/v1/nodes#", "no grant can allow"),
    ] {
        let denied = check_request(&session, method, path).unwrap_err();
        assert!(denied.to_string().contains(expected), "{denied}");
        assert!(denied.to_string().contains(path), "{denied}");
    }
    let session = test.session("r2", "");
    let denied = check_request(&session, "GET", "/api/v1/nodes").unwrap_err();
    assert!(denied.to_string().contains("list:nodes"), "{denied}");
}

#[tokio::test]
async fn waiting_for_namespace_deletion_ignores_recreation_by_another_run() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "");
    let both = ["a".to_owned(), "b".to_owned()];
    for name in &both {
        session.create_namespace(name, &[]).await.unwrap();
    }
    session.delete_namespace("b").await.unwrap();
    let timeout = session
        .wait_for_namespace_deletion(&both, std::time::Duration::from_millis(1500))
        .await
        .unwrap_err();
    assert_eq!(timeout.code, Code::Timeout, "{timeout}");
    session.delete_namespace("a").await.unwrap();
    let long_timeout = std::time::Duration::from_secs(30);
    // In the first call one namespace is already known to be deleted; in the second call both are.
    session
        .wait_for_namespace_deletion(&both, long_timeout)
        .await
        .unwrap();
    session
        .wait_for_namespace_deletion(&both, long_timeout)
        .await
        .unwrap();
    // Another user creates a namespace with the same name.
    test.session("r2", "")
        .create_namespace("a", &[])
        .await
        .unwrap();
    session
        .wait_for_namespace_deletion(&both, long_timeout)
        .await
        .unwrap();
    let denied = session.delete_namespace("a").await.unwrap_err();
    assert_eq!(denied.code, Code::Denied);
    let denied = session
        .wait_for_namespace_deletion(&["ns-0".to_owned()], long_timeout)
        .await
        .unwrap_err();
    assert_eq!(denied.code, Code::Denied);
    // A recreated namespace belongs to the run again.
    session.create_namespace("b", &[]).await.unwrap();
    session.delete_namespace("b").await.unwrap();
}

#[tokio::test]
async fn creating_namespace_that_is_still_terminating_fails_with_conflict() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "patch:configmaps@mine");
    session.create_namespace("mine", &[]).await.unwrap();
    let mut held = configmap("mine", "held");
    held["metadata"]["finalizers"] = json!(["example.io/guard"]);
    session.create(&held.to_string()).await.unwrap();
    session.delete_namespace("mine").await.unwrap();
    let conflict = session.create_namespace("mine", &[]).await.unwrap_err();
    assert_eq!(conflict.code, Code::Conflict);
    assert!(conflict.message.contains("is terminating"), "{conflict}");
    session
        .patch(
            "v1",
            "ConfigMap",
            "mine",
            "held",
            "",
            PatchType::Merge,
            r#"{"metadata":{"finalizers":null}}"#,
        )
        .await
        .unwrap();
    session
        .wait_for_namespace_deletion(&["mine".to_owned()], std::time::Duration::from_secs(30))
        .await
        .unwrap();
    session.create_namespace("mine", &[]).await.unwrap();
}

#[tokio::test]
async fn namespace_recreated_by_another_run_is_not_owned() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "");
    session.create_namespace("mine", &[]).await.unwrap();
    // The session does not know about this deletion.
    let namespaces = test.cluster.resolve_kind("v1", "Namespace").await.unwrap();
    test.cluster
        .delete(&namespaces, "", "mine", &Default::default())
        .await
        .unwrap();
    let other = test.session("r2", "");
    while other.create_namespace("mine", &[]).await.is_err() {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    let conflict = session.create_namespace("mine", &[]).await.unwrap_err();
    assert_eq!(conflict.code, Code::AlreadyExists);
    let denied = session.delete_namespace("mine").await.unwrap_err();
    assert_eq!(denied.code, Code::Denied);
}
