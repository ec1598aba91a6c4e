use super::*;

fn created(path: &str) -> Collection {
    match Effect::from_request("POST", path) {
        Effect::Create(collection) => collection,
        effect => panic!("{path}: {effect:?}"),
    }
}

#[test]
fn only_a_post_to_a_collection_is_a_creation() {
    let Collection {
        resource,
        namespace,
    } = created("/apis/apps/v1/namespaces/a/deployments?fieldManager=x");
    assert_eq!(resource.to_string(), "deployments.apps");
    assert_eq!((&*resource.version, &*namespace), ("v1", "a"));
    assert!(!created("/api/v1/namespaces").resource.namespaced);
    for (method, path) in [
        ("GET", "/api/v1/namespaces/a/pods"),
        ("POST", "/api/v1/namespaces/a/pods?dryRun=All"),
        ("POST", "/api/v1/namespaces/a/pods/p/binding"),
        ("POST", "/api/v1/namespaces/a/bindings"),
        ("POST", "/apis/authentication.k8s.io/v1/tokenreviews"),
        ("PATCH", "/api/v1/nodes/n/status"),
    ] {
        assert_eq!(Effect::from_request(method, path), Effect::None, "{path}");
    }
    let apply = Effect::from_request("PATCH", "/api/v1/nodes/n");
    assert!(matches!(apply, Effect::Upsert(_)));
    let escaped = Effect::from_request("POST", "/api/v1/namespaces/a/b%69ndings");
    assert_eq!(escaped, Effect::Unknown);
}
