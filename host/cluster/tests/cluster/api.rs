use kperf_cluster::api::{Code, ListLimits, PatchType, Scope};
use serde_json::json;

use crate::harness::{TestCluster, configmap, widget, widget_crd};

#[tokio::test]
async fn supports_all_verbs_and_enforces_list_limits() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let config_maps = cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    assert!(config_maps.namespaced && config_maps.supports("deletecollection"));

    let stored = cluster
        .create(&config_maps, "ns-0", &configmap("ns-0", "x"))
        .await
        .unwrap();
    assert!(stored["metadata"]["uid"].is_string());
    let duplicate = cluster
        .create(&config_maps, "ns-0", &configmap("ns-0", "x"))
        .await
        .unwrap_err();
    assert_eq!(
        (duplicate.code, duplicate.class.as_str()),
        (Code::AlreadyExists, "http/409")
    );

    let merged = cluster
        .patch(
            &config_maps,
            "ns-0",
            "x",
            "",
            PatchType::Merge,
            r#"{"data":{"c":"d"}}"#,
        )
        .await
        .unwrap();
    assert_eq!(merged["data"], json!({"a": "b", "c": "d"}));
    let mut replacement = merged;
    replacement["data"] = json!({"e": "f"});
    cluster
        .update(&config_maps, "ns-0", "x", "", &replacement)
        .await
        .unwrap();
    let stale = cluster
        .update(&config_maps, "ns-0", "x", "", &replacement)
        .await
        .unwrap_err();
    assert_eq!(stale.code, Code::Conflict);
    let mut applied = configmap("ns-0", "y");
    applied["data"] = json!({"g": "h"});
    cluster
        .apply(&config_maps, "ns-0", "y", &applied)
        .await
        .unwrap();
    cluster
        .apply(&config_maps, "ns-0", "y", &applied)
        .await
        .unwrap();
    assert_eq!(
        cluster.get(&config_maps, "ns-0", "y").await.unwrap()["data"],
        json!({"g": "h"})
    );

    let scope = Scope {
        namespace: "ns-0".into(),
        label_selector: "app=test".into(),
        ..Scope::default()
    };
    let listed = cluster
        .list(&config_maps, &scope, ListLimits::default())
        .await
        .unwrap();
    assert_eq!(listed.len(), 2);
    assert_eq!(listed[0]["kind"], "ConfigMap");
    let object_limit = ListLimits {
        max_objects: 1,
        ..ListLimits::default()
    };
    let failure = cluster
        .list(&config_maps, &scope, object_limit)
        .await
        .unwrap_err();
    assert_eq!(failure.code, Code::TooLarge);
    let byte_limit = ListLimits {
        max_bytes: 100,
        ..ListLimits::default()
    };
    let failure = cluster
        .list(&config_maps, &scope, byte_limit)
        .await
        .unwrap_err();
    assert_eq!(failure.code, Code::TooLarge);

    cluster
        .delete(&config_maps, "ns-0", "y", &Default::default())
        .await
        .unwrap();
    let failure = cluster.get(&config_maps, "ns-0", "y").await.unwrap_err();
    assert_eq!(failure.code, Code::NotFound);
    cluster
        .delete_collection(&config_maps, &scope, &Default::default())
        .await
        .unwrap();
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn list_fetches_all_pages() {
    let test = TestCluster::start().await;
    let config_maps = test.cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    for i in 0..1100 {
        let name = format!("m-{i}");
        test.cluster
            .create(&config_maps, "default", &configmap("default", &name))
            .await
            .unwrap();
    }
    assert_eq!(test.names("v1", "ConfigMap").await.len(), 1101);
}

#[tokio::test]
async fn discovers_kind_after_its_crd_is_created() {
    let test = TestCluster::start().await;
    let cluster = &test.cluster;
    let missing = cluster
        .resolve_kind("example.io/v1", "Widget")
        .await
        .unwrap_err();
    assert_eq!(missing.code, Code::NoSuchKind);
    assert!(
        missing.message.contains("CustomResourceDefinition"),
        "{missing}"
    );
    let definitions = cluster
        .resolve_kind("apiextensions.k8s.io/v1", "CustomResourceDefinition")
        .await
        .unwrap();
    cluster
        .create(&definitions, "", &widget_crd())
        .await
        .unwrap();
    let widgets = cluster
        .resolve_kind("example.io/v1", "Widget")
        .await
        .unwrap();
    cluster
        .create(&widgets, "default", &widget("default", "w"))
        .await
        .unwrap();
    assert_eq!(widgets.to_string(), "widgets.example.io");
}

#[tokio::test]
async fn unknown_kind_error_suggests_alternatives() {
    let test = TestCluster::start().await;
    for (api_version, kind, expected) in [
        ("v1", "pod", "did you mean Pod?"),
        ("v1", "Deployment", "Deployment is served in apps/v1"),
        ("apps/v1", "Nonsense", "apps/v1 serves"),
        ("nowhere/v1", "Nonsense", "does not serve nowhere/v1"),
    ] {
        let failure = test
            .cluster
            .resolve_kind(api_version, kind)
            .await
            .unwrap_err();
        assert_eq!(failure.code, Code::NoSuchKind);
        assert!(failure.message.contains(expected), "{failure}");
    }
}

#[tokio::test]
async fn full_discovery_matches_lookup_by_kind() {
    let test = TestCluster::start().await;
    let resources = test.cluster.resources().await.unwrap();
    let deployments = resources
        .iter()
        .find(|resource| resource.to_string() == "deployments.apps")
        .unwrap();
    let by_kind = test
        .cluster
        .resolve_kind("apps/v1", "Deployment")
        .await
        .unwrap();
    assert_eq!(*deployments, *by_kind);
}

#[tokio::test]
async fn stopped_server_is_reported_as_unreachable() {
    let test = TestCluster::start().await;
    test.cluster.resolve_kind("v1", "Pod").await.unwrap();
    test.sim.stop();
    let failure = test
        .cluster
        .resolve_kind("v1", "Unknown")
        .await
        .unwrap_err();
    assert_eq!(failure.code, Code::Unreachable);
    let failure = test
        .cluster
        .resolve_kind("v1", "Unknown")
        .await
        .unwrap_err();
    assert_eq!(failure.class, "connection/connection refused");
    assert!(!failure.may_have_executed);
}
