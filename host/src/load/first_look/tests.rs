use kperf_sim::SimConfig;
use serde_json::json;

use super::*;
use crate::load::target::{TargetChoice, resolve};

#[test]
fn only_what_nobody_has_is_missing() {
    let config = SimConfig {
        seed_objects: "nodes=1,namespaces=1,pods=1,configmaps=1".parse().unwrap(),
        ..SimConfig::default()
    };
    let target = resolve(&TargetChoice::Sim(Box::new(config))).unwrap();
    let waiter = Waiter::new().unwrap();
    let cluster = target.cluster(&waiter).unwrap();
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
    let missing = |method: &str, path: &str| waiter.wait(missing_of(&cluster, method, path));
    waiter.wait(async {
        for object in &objects {
            let text = |key: &str| object[key].as_str().unwrap();
            let resource = cluster
                .kind(text("apiVersion"), text("kind"))
                .await
                .unwrap();
            let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
            cluster.create(&resource, namespace, object).await.unwrap();
        }
    });
    let maps = "/api/v1/namespaces/ns-0/configmaps";
    for method in ["PUT", "PATCH"] {
        assert_eq!(missing(method, &format!("{maps}/x-7")), None);
        let why = missing(method, &format!("{maps}/y-7")).unwrap();
        assert!(
            why.contains("ConfigMap `y-0` not found in namespace ns-0"),
            "{why}"
        );
    }
    assert_eq!(missing("POST", maps), None);
    let why = missing("POST", "/api/v1/namespaces/typo/configmaps").unwrap();
    assert!(why.contains("Namespace `typo` not found"), "{why}");
    // Suggestions also work for a version that is not the preferred one.
    for version in ["v1", "v2"] {
        let why = missing("GET", &format!("/apis/example.io/{version}/widget")).unwrap();
        assert!(why.contains("did you mean `widgets`?"), "{why}");
    }
}
