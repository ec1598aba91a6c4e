//! Tests watches, and the watch events of object lifecycles.

use std::io::Read as _;

use flate2::bufread::GzDecoder;
use http::Method;
use kperf_sim::SimConfig;
use serde_json::json;

use crate::client::{Client, small_config, start};

#[tokio::test]
async fn watch_list_ends_initial_events_with_bookmark() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    let mut events = client
        .watch("/api/v1/configmaps?watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&timeout=1m0s")
        .await;
    for _ in 0..6 {
        assert_eq!(events.next().await.unwrap().0, "ADDED");
    }
    let (kind, bookmark) = events.next().await.unwrap();
    assert_eq!(kind, "BOOKMARK");
    assert_eq!(
        bookmark["metadata"]["annotations"]["k8s.io/initial-events-end"],
        "true"
    );
    let mut other = Client::new(&sim).await;
    other
        .post(
            "/api/v1/namespaces/ns-0/configmaps",
            &json!({"metadata": {"name": "new"}}),
        )
        .await;
    let (kind, object) = events.next().await.unwrap();
    assert_eq!(
        (kind.as_str(), object["metadata"]["name"].as_str()),
        ("ADDED", Some("new"))
    );
    let rejected = client
        .get("/api/v1/pods?watch=true&sendInitialEvents=true")
        .await;
    assert_eq!(rejected.code, 422);
}

#[tokio::test]
async fn watch_reports_objects_entering_and_leaving_label_selector() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    let path = "/api/v1/namespaces/ns-0/configmaps";
    let rv = client.get(path).await.json()["metadata"]["resourceVersion"]
        .as_str()
        .unwrap()
        .to_owned();
    let mut events = client
        .watch(&format!(
            "{path}?watch=1&resourceVersion={rv}&labelSelector=on%3Dyes"
        ))
        .await;
    let mut writer = Client::new(&sim).await;
    for (patch, expected) in [
        (r#"{"metadata":{"labels":{"on":"yes"}}}"#, "ADDED"),
        (r#"{"data":{"k":"v"}}"#, "MODIFIED"),
        (r#"{"metadata":{"labels":{"on":"no"}}}"#, "DELETED"),
    ] {
        let response = writer
            .patch(
                &format!("{path}/cm-0"),
                "application/merge-patch+json",
                patch,
            )
            .await
            .json();
        let (kind, object) = events.next().await.unwrap();
        assert_eq!(kind, expected);
        assert_eq!(
            object["metadata"]["resourceVersion"],
            response["metadata"]["resourceVersion"]
        );
    }
}

#[tokio::test]
async fn watch_from_compacted_revision_sends_410_event() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    client
        .post(
            "/api/v1/namespaces/ns-0/configmaps",
            &json!({"metadata": {"name": "new"}}),
        )
        .await;
    sim.compact();
    let mut events = client
        .watch("/api/v1/configmaps?watch=1&resourceVersion=1")
        .await;
    let (kind, status) = events.next().await.unwrap();
    assert_eq!(
        (
            kind.as_str(),
            status["code"].as_i64(),
            status["reason"].as_str()
        ),
        ("ERROR", Some(410), Some("Expired"))
    );
    assert_eq!(events.next().await, None);
}

#[tokio::test]
async fn watch_ends_after_timeout_seconds() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    let rv = client.get("/api/v1/configmaps").await.json()["metadata"]["resourceVersion"]
        .as_str()
        .unwrap()
        .to_owned();
    let mut events = client
        .watch(&format!(
            "/api/v1/configmaps?watch=1&resourceVersion={rv}&timeoutSeconds=1"
        ))
        .await;
    assert_eq!(events.next().await, None);
}

#[tokio::test]
async fn pod_is_scheduled_started_and_deleted_gracefully() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    let pods = "/api/v1/namespaces/default/pods";
    let mut events = client
        .watch(&format!("{pods}?watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"))
        .await;
    assert_eq!(events.next().await.unwrap().0, "BOOKMARK");
    let mut writer = Client::new(&sim).await;
    let pod =
        json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    assert_eq!(
        writer.post(pods, &pod).await.json()["status"]["phase"],
        "Pending"
    );
    let (kind, object) = events.next().await.unwrap();
    assert_eq!(
        (kind.as_str(), object["spec"].get("nodeName")),
        ("ADDED", None)
    );
    let (_, object) = events.next().await.unwrap();
    assert!(
        object["spec"]["nodeName"]
            .as_str()
            .unwrap()
            .starts_with("node-")
    );
    let (_, object) = events.next().await.unwrap();
    assert_eq!(object["status"]["phase"], "Running");
    let deleted = writer.delete(&format!("{pods}/p")).await.json();
    assert_eq!(deleted["metadata"]["deletionGracePeriodSeconds"], 30);
    assert_eq!(events.next().await.unwrap().0, "MODIFIED");
    assert_eq!(events.next().await.unwrap().0, "DELETED");
}

#[tokio::test]
async fn namespace_deletion_removes_its_objects() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    let mut events = client
        .watch("/api/v1/namespaces?watch=1&fieldSelector=metadata.name%3Dns-0")
        .await;
    assert_eq!(events.next().await.unwrap().0, "ADDED");
    let mut writer = Client::new(&sim).await;
    // The finalizer keeps the namespace until the late create has arrived.
    let held = json!({"metadata": {"name": "held", "finalizers": ["example.com/x"]}});
    writer
        .post("/api/v1/namespaces/ns-0/configmaps", &held)
        .await;
    let terminating = writer.delete("/api/v1/namespaces/ns-0").await.json();
    assert_eq!(terminating["status"]["phase"], "Terminating");
    assert_eq!(events.next().await.unwrap().0, "MODIFIED");
    let late = writer
        .post(
            "/api/v1/namespaces/ns-0/configmaps",
            &json!({"metadata": {"name": "late"}}),
        )
        .await;
    assert_eq!(late.code, 403);
    writer
        .patch(
            "/api/v1/namespaces/ns-0/configmaps/held",
            "application/merge-patch+json",
            r#"{"metadata":{"finalizers":null}}"#,
        )
        .await;
    assert_eq!(events.next().await.unwrap().0, "DELETED");
    assert_eq!(
        writer.get("/api/v1/namespaces/ns-0/pods").await.json()["items"],
        json!([])
    );
    assert_eq!(
        writer.get("/api/v1/namespaces/ns-1/pods").await.json()["items"]
            .as_array()
            .unwrap()
            .len(),
        5
    );
}

#[tokio::test]
async fn finalizer_blocks_deletion_until_removed() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    let collection_path = "/api/v1/namespaces/default/configmaps";
    client
        .post(
            collection_path,
            &json!({"metadata": {"name": "f", "finalizers": ["example.com/x"]}}),
        )
        .await;
    let object_path = format!("{collection_path}/f");
    assert!(client.delete(&object_path).await.json()["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(client.get(&object_path).await.code, 200);
    client
        .patch(
            &object_path,
            "application/merge-patch+json",
            r#"{"metadata":{"finalizers":null}}"#,
        )
        .await;
    assert_eq!(client.get(&object_path).await.code, 404);
}

#[tokio::test]
async fn deleting_last_owner_garbage_collects_dependents_unless_orphaned() {
    let sim = start(small_config());
    let mut client = Client::new(&sim).await;
    let collection_path = "/api/v1/namespaces/default/configmaps";
    let mut uids = Vec::new();
    for name in ["owner-0", "owner-1", "owner-2"] {
        let owner = client
            .post(collection_path, &json!({"metadata": {"name": name}}))
            .await
            .json();
        uids.push(owner["metadata"]["uid"].clone());
    }
    let reference = |i: usize| json!({"apiVersion": "v1", "kind": "ConfigMap", "name": format!("owner-{i}"), "uid": uids[i]});
    for (name, owners) in [
        ("alone", json!([reference(0)])),
        ("shared", json!([reference(0), reference(1)])),
        ("orphan", json!([reference(2)])),
    ] {
        client
            .post(
                collection_path,
                &json!({"metadata": {"name": name, "ownerReferences": owners}}),
            )
            .await;
    }
    let rv = client.get(collection_path).await.json()["metadata"]["resourceVersion"]
        .as_str()
        .unwrap()
        .to_owned();
    let mut events = client
        .watch(&format!("{collection_path}?watch=1&resourceVersion={rv}"))
        .await;
    let mut writer = Client::new(&sim).await;
    writer
        .delete(&format!(
            "{collection_path}/owner-2?propagationPolicy=Orphan"
        ))
        .await;
    writer.delete(&format!("{collection_path}/owner-0")).await;
    let mut observed = Vec::new();
    for _ in 0..4 {
        let (kind, object) = events.next().await.unwrap();
        observed.push(format!(
            "{kind} {}",
            object["metadata"]["name"].as_str().unwrap()
        ));
    }
    assert_eq!(
        observed,
        [
            "DELETED owner-2",
            "DELETED owner-0",
            "DELETED alone",
            "MODIFIED shared"
        ]
    );
    assert_eq!(
        writer.get(&format!("{collection_path}/orphan")).await.code,
        200
    );
}

#[tokio::test]
async fn streaming_lists_are_gzip_compressed_since_kubernetes_1_37() {
    const LIST: &str =
        "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";
    for (version, query, encoding, is_compressed) in [
        ("1.37", LIST, "gzip", true),
        ("1.37", LIST, "identity", false),
        ("1.37", "", "gzip", false),
        ("1.36", LIST, "gzip", false),
    ] {
        let sim = start(SimConfig {
            version: version.parse().unwrap(),
            ..small_config()
        });
        let path = format!("/api/v1/configmaps?watch=true&timeoutSeconds=1{query}");
        let mut client = Client::new(&sim).await;
        let headers = [("accept-encoding", encoding)];
        let response = client.send(Method::GET, &path, &headers, "").await.unwrap();
        assert_eq!(
            response.headers.contains_key("content-encoding"),
            is_compressed,
            "{version} {query} {encoding}"
        );
        if is_compressed {
            let mut body = &response.body[..];
            let [objects, bookmark] = [(); 2].map(|()| {
                let mut text = String::new();
                GzDecoder::new(&mut body).read_to_string(&mut text).unwrap();
                text
            });
            assert_eq!(objects.matches("\"ADDED\"").count(), 6);
            assert!(bookmark.contains("initial-events-end"), "{bookmark}");
        }
    }
}
