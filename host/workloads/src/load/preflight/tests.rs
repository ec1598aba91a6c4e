use kperf_run::{
    Invocation,
    target::{TargetChoice, resolve},
};
use kperf_sim::SimConfig;
use serde_json::json;

use super::*;

#[test]
fn reports_only_missing_objects_and_resources() {
    let config = SimConfig {
        seed_objects: "nodes=1,namespaces=1,pods=1,configmaps=1".parse().unwrap(),
        ..SimConfig::default()
    };
    let target = resolve(&TargetChoice::Sim(Box::new(config)), &Invocation::default()).unwrap();
    let runtime = BlockingRuntime::new().unwrap();
    let cluster = target.cluster(&runtime).unwrap();
    let version = |name, is_stored| {
        json!({
            "name": name, "served": true, "storage": is_stored,
            "schema": {"openAPIV3Schema": {"type": "object"}},
        })
    };
    let objects = [
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "ns-0", "name": "x-1"}}),
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "widgets.example.io"},
            "spec": {
                "group": "example.io", "scope": "Namespaced",
                "names": {"plural": "widgets", "singular": "widget", "kind": "Widget", "listKind": "WidgetList"},
                "versions": [version("v2", true), version("v1", false)],
            },
        }),
    ];
    let missing = |method: &str, path: &str| {
        let request = FirstRequest {
            expects_denial: false,
            method: method.to_owned(),
            path: path.to_owned(),
            objects: RequiredObjects::KeySpace,
        };
        runtime.block_on(describe_missing(&cluster, &request))
    };
    runtime.block_on(async {
        for object in &objects {
            let text = |key: &str| object[key].as_str().unwrap();
            let resource = cluster
                .resolve_kind(text("apiVersion"), text("kind"))
                .await
                .unwrap();
            let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
            cluster.create(&resource, namespace, object).await.unwrap();
        }
    });
    let config_maps = "/api/v1/namespaces/ns-0/configmaps";
    for method in ["PUT", "PATCH"] {
        assert_eq!(missing(method, &format!("{config_maps}/x-7")), None);
        let message = missing(method, &format!("{config_maps}/y-7")).unwrap();
        assert!(
            message.contains("ConfigMap `y-0` not found in namespace ns-0"),
            "{message}"
        );
    }
    assert_eq!(missing("POST", config_maps), None);
    let message = missing("POST", "/api/v1/namespaces/typo/configmaps").unwrap();
    assert!(message.contains("Namespace `typo` not found"), "{message}");
    // Suggestions also work for a version that is not the preferred one.
    for version in ["v1", "v2"] {
        let message = missing("GET", &format!("/apis/example.io/{version}/widget")).unwrap();
        assert!(message.contains("did you mean `widgets`?"), "{message}");
    }
}
