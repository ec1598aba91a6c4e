use super::*;
use crate::object_tracking::tracked_object::tests::pod_spec;

#[test]
fn builds_list_and_watch_urls() {
    let mut spec = pod_spec();
    assert_eq!(Collection::new(&spec).unwrap().path, "/api/v1/pods");
    spec.namespace = Some("ns-1".into());
    spec.label_selector = "app in (a,b),x!=y".into();
    let collection = Collection::new(&spec).unwrap();
    let uri = collection.watch("12", 300).unwrap().uri().to_string();
    assert_eq!(
        uri,
        "/api/v1/namespaces/ns-1/pods?watch=true&allowWatchBookmarks=true&resourceVersion=12\
         &timeoutSeconds=300&labelSelector=app+in+%28a%2Cb%29%2Cx%21%3Dy"
    );
    let list = collection.list(&TrackOptions::default(), "a=b").unwrap();
    assert!(
        list.uri()
            .to_string()
            .contains("?limit=500&continue=a%3Db&")
    );
    spec.resource.group = "kubevirt.io".into();
    spec.namespace = None;
    assert_eq!(
        Collection::new(&spec).unwrap().path,
        "/apis/kubevirt.io/v1/pods"
    );
}

#[test]
fn rejects_path_traversal_and_invalid_namespaces() {
    for namespace in ["../x", "a/b", "", "a?b", "A", "..", "a%2fb"] {
        let mut spec = pod_spec();
        spec.namespace = Some(namespace.into());
        assert!(Collection::new(&spec).is_err(), "{namespace}");
    }
    for plural in ["pods/log", "", "../secrets"] {
        let mut spec = pod_spec();
        spec.resource.plural = plural.into();
        assert!(Collection::new(&spec).is_err(), "{plural}");
    }
    let mut spec = pod_spec();
    spec.namespaced = false;
    spec.namespace = Some("ns".into());
    let error = Collection::new(&spec).unwrap_err().to_string();
    assert!(error.contains("cluster-scoped"), "{error}");
}
