use super::*;
use crate::resource_registry::Registry;

#[test]
fn validates_object_names() {
    let registry = Registry::builtin();
    let configmaps = registry.find("", "v1", "configmaps").unwrap();
    let validate_name = |name: &str| object(&configmaps, &json!({"metadata": {"name": name}}));
    for good in ["a", "1698765-12", "a.b-c.d", &"a".repeat(253)] {
        assert!(validate_name(good).is_ok(), "{good}");
    }
    for bad in ["A", "-a", "a-", "a..b", "a_b", "a/b", "é", &"a".repeat(254)] {
        assert_eq!(validate_name(bad).unwrap_err().code, 422, "{bad}");
    }
    assert_eq!(
        validate_name("").unwrap_err().message,
        "ConfigMap \"\" is invalid: metadata.name: Required value: name or generateName is required"
    );
    let roles = registry
        .find("rbac.authorization.k8s.io", "v1", "clusterroles")
        .unwrap();
    assert!(object(&roles, &json!({"metadata": {"name": "system:node"}})).is_ok());
}

#[test]
fn rejects_new_finalizers_on_terminating_object() {
    let registry = Registry::builtin();
    let configmaps = registry.find("", "v1", "configmaps").unwrap();
    let terminating = |finalizers: Value| json!({"metadata": {"name": "a", "deletionTimestamp": "2001-01-01T00:00:00Z", "finalizers": finalizers}});
    let current = terminating(json!(["x/a", "x/b"]));
    assert!(metadata_update(&configmaps, &current, &terminating(json!(["x/b"]))).is_ok());
    assert!(metadata_update(&configmaps, &current, &terminating(json!(null))).is_ok());
    let error = metadata_update(&configmaps, &current, &terminating(json!(["x/c"]))).unwrap_err();
    assert_eq!(error.code, 422);
    assert!(
        error
            .message
            .ends_with("found new finalizers []string{\"x/c\"}")
    );
    // Setting `deletionTimestamp` does not delete an object.
    let alive = json!({"metadata": {"name": "a"}});
    assert_eq!(
        metadata_update(&configmaps, &alive, &current)
            .unwrap_err()
            .code,
        422
    );
}

#[test]
fn pod_requires_containers_and_allows_image_but_not_node_updates() {
    let registry = Registry::builtin();
    let pods = registry.find("", "v1", "pods").unwrap();
    let error = object(&pods, &json!({"metadata": {"name": "a"}, "spec": {}})).unwrap_err();
    assert_eq!(
        error.message,
        "Pod \"a\" is invalid: spec.containers: Required value"
    );
    let pod =
        json!({"metadata": {"name": "a"}, "spec": {"containers": [{"name": "c", "image": "1"}]}});
    let mut new_image = pod.clone();
    new_image["spec"]["containers"][0]["image"] = json!("2");
    assert!(pod_update(&pods, &pod, &new_image).is_ok());
    let mut new_node = pod.clone();
    new_node["spec"]["nodeName"] = json!("n");
    assert_eq!(pod_update(&pods, &pod, &new_node).unwrap_err().code, 422);
}
