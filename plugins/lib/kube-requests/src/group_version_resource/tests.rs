use super::*;

#[test]
fn builds_collection_paths_for_api_groups_and_namespaces() {
    let path = |group, resource, namespace| {
        Resource::new(group, "v1", resource)
            .unwrap()
            .path(namespace)
    };
    assert_eq!(path("", "nodes", ""), "/api/v1/nodes");
    assert_eq!(path("", "pods", "ns-1"), "/api/v1/namespaces/ns-1/pods");
    assert_eq!(path("apps", "deployments", ""), "/apis/apps/v1/deployments");
    assert_eq!(path("core", "pods", ""), "/apis/core/v1/pods");
}

#[test]
fn version_and_resource_are_required() {
    let failure = Resource::new("", "", "pods").unwrap_err();
    assert_eq!(failure.message, "kube metadata: version is required");
    assert_eq!(failure.find_hint("key"), Some("version"));
    let failure = Resource::new("", "v1", "").unwrap_err();
    assert_eq!(failure.message, "kube metadata: resource is required");
    assert_eq!(failure.find_hint("key"), Some("resource"));
}
