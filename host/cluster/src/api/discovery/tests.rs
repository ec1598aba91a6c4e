use serde_json::json;

use super::*;

#[test]
fn api_versions_are_checked_before_they_become_paths() {
    assert_eq!(split("v1").unwrap(), ("", "v1"));
    assert_eq!(split("kubevirt.io/v1").unwrap(), ("kubevirt.io", "v1"));
    for bad in [
        "", "/v1", "apps/", "a/b/c", "../v1", "v1?x", "Apps/v1", "..", "apps/..", "a%2f/v1",
    ] {
        assert_eq!(split(bad).unwrap_err().code, Code::Invalid, "{bad}");
    }
}

#[test]
fn both_forms_of_discovery_agree() {
    let flat = of_resource_list(
        &json!({"resources": [
            {"name": "deployments", "kind": "Deployment", "namespaced": true, "verbs": ["get", "list"]},
            {"name": "deployments/scale", "kind": "Scale", "namespaced": true, "verbs": ["get"]},
        ]}),
        "apps",
        "v1",
    );
    let mut aggregated = Vec::new();
    of_aggregated(
        &json!({"items": [{"metadata": {"name": "apps"}, "versions": [{"version": "v1", "resources": [{
            "resource": "deployments", "responseKind": {"kind": "Deployment"}, "scope": "Namespaced",
            "verbs": ["get", "list"], "subresources": [{"subresource": "scale"}],
        }]}]}]}),
        &mut aggregated,
    );
    assert_eq!(flat, aggregated);
    assert_eq!(flat[0].to_string(), "deployments.apps");
    assert!(flat[0].can("list") && !flat[0].can("delete"));
}

/// The fixtures show how KubeVirt lists its API and how kube-apiserver aggregates it.
#[test]
fn subresources_need_no_parent() {
    let start = json!({"name": "virtualmachines/start", "namespaced": true});
    let stop = json!({"name": "virtualmachines/stop", "namespaced": true});
    let (group, list) = (
        "subresources.kubevirt.io",
        json!({"resources": [start, stop]}),
    );
    let flat = of_resource_list(&list, group, "v1");
    let mut aggregated = Vec::new();
    of_aggregated(
        &json!({"items": [{"metadata": {"name": group}, "versions": [{"version": "v1", "resources": [{
            "resource": "virtualmachines", "responseKind": {"group": "", "version": "", "kind": ""},
            "scope": "Namespaced", "verbs": null, "subresources": [{"subresource": "start"}, {"subresource": "stop"}],
        }]}]}]}),
        &mut aggregated,
    );
    assert_eq!(flat, aggregated);
    assert_eq!(flat[0].subresources, ["start", "stop"]);
    let discovery = Discovery::default();
    discovery.keep("subresources.kubevirt.io/v1", flat);
    let found = |kind| discovery.look_up("subresources.kubevirt.io/v1", kind);
    assert!(found("virtualmachines").is_some() && found("").is_none());
}
