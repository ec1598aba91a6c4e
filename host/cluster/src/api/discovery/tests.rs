use serde_json::json;

use super::*;

#[test]
fn rejects_malformed_api_versions() {
    assert_eq!(split_api_version("v1").unwrap(), ("", "v1"));
    assert_eq!(
        split_api_version("kubevirt.io/v1").unwrap(),
        ("kubevirt.io", "v1")
    );
    for invalid in [
        "", "/v1", "apps/", "a/b/c", "../v1", "v1?x", "Apps/v1", "..", "apps/..", "a%2f/v1",
    ] {
        assert_eq!(
            split_api_version(invalid).unwrap_err().code,
            Code::Invalid,
            "{invalid}"
        );
    }
}

#[test]
fn aggregated_and_legacy_discovery_agree() {
    let flat = parse_resource_list(
        &json!({"resources": [
            {"name": "deployments", "kind": "Deployment", "namespaced": true, "verbs": ["get", "list"]},
            {"name": "deployments/scale", "kind": "Scale", "namespaced": true, "verbs": ["get"]},
        ]}),
        "apps",
        "v1",
    );
    let mut aggregated = DiscoveredApis::default();
    parse_aggregated(
        &json!({"items": [{"metadata": {"name": "apps"}, "versions": [{"version": "v1", "resources": [{
            "resource": "deployments", "responseKind": {"kind": "Deployment"}, "scope": "Namespaced",
            "verbs": ["get", "list"], "subresources": [{"subresource": "scale"}],
        }]}]}]}),
        &mut aggregated,
    );
    assert_eq!(flat, aggregated.resources);
    assert_eq!(flat[0].to_string(), "deployments.apps");
    assert!(flat[0].supports("list") && !flat[0].supports("delete"));
}

/// The fixtures show how KubeVirt lists its API and how kube-apiserver aggregates it.
#[test]
fn discovers_subresources_without_parent_resource() {
    let start = json!({"name": "virtualmachines/start", "namespaced": true});
    let stop = json!({"name": "virtualmachines/stop", "namespaced": true});
    let (group, list) = (
        "subresources.kubevirt.io",
        json!({"resources": [start, stop]}),
    );
    let flat = parse_resource_list(&list, group, "v1");
    let mut aggregated = DiscoveredApis::default();
    parse_aggregated(
        &json!({"items": [{"metadata": {"name": group}, "versions": [{"version": "v1", "resources": [{
            "resource": "virtualmachines", "responseKind": {"group": "", "version": "", "kind": ""},
            "scope": "Namespaced", "verbs": null, "subresources": [{"subresource": "start"}, {"subresource": "stop"}],
        }]}]}]}),
        &mut aggregated,
    );
    assert_eq!(flat, aggregated.resources);
    assert_eq!(flat[0].subresources, ["start", "stop"]);
    let discovery = Discovery::default();
    discovery.store("subresources.kubevirt.io/v1", flat);
    let lookup = |kind| discovery.cached("subresources.kubevirt.io/v1", kind);
    assert!(lookup("virtualmachines").is_some() && lookup("").is_none());
}
