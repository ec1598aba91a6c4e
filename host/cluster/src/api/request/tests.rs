use super::*;

fn resource(group: &str, plural: &str, namespaced: bool) -> Resource {
    Resource {
        group: group.to_owned(),
        version: "v1".to_owned(),
        plural: plural.to_owned(),
        kind: "Kind".to_owned(),
        namespaced,
        verbs: Vec::new(),
        subresources: Vec::new(),
    }
}

#[test]
fn builds_request_uris_and_series_names() {
    let pods = resource("", "pods", true);
    let roles = resource("rbac.authorization.k8s.io", "clusterroles", false);
    let get = PreparedRequest::get(&pods, "ns", "a.b-c").unwrap();
    assert_eq!(get.uri(), "/api/v1/namespaces/ns/pods/a.b-c");
    assert_eq!(get.series(), "GET /api/v1/namespaces/:namespace/pods/:name");
    let get = PreparedRequest::get(&roles, "", "system:a b?").unwrap();
    assert_eq!(
        get.uri(),
        "/apis/rbac.authorization.k8s.io/v1/clusterroles/system:a%20b%3F"
    );
    let create = PreparedRequest::create(&pods, "ns", "{}").unwrap();
    assert_eq!(
        create.uri(),
        "/api/v1/namespaces/ns/pods?fieldManager=kperf-host"
    );
    assert_eq!(create.series(), "POST /api/v1/namespaces/:namespace/pods");
    let patch = PreparedRequest::patch(&pods, "ns", "x", "status", PatchType::Merge, "{}").unwrap();
    assert_eq!(
        patch.series(),
        "PATCH /api/v1/namespaces/:namespace/pods/:name/status"
    );
    let list = PreparedRequest::list(
        &pods,
        &Scope {
            label_selector: "a=b,c in (d)&limit=1".into(),
            ..Scope::default()
        },
        5,
    )
    .unwrap();
    assert_eq!(
        list.uri(),
        "/api/v1/pods?labelSelector=a%3Db%2Cc+in+%28d%29%26limit%3D1&limit=5"
    );
}

#[test]
fn rejects_invalid_names_and_path_traversal() {
    let pods = resource("", "pods", true);
    let nodes = resource("", "nodes", false);
    for name in ["", ".", "..", "a/b", "../x", "a%2fb", "a\0"] {
        assert!(PreparedRequest::get(&pods, "ns", name).is_err(), "{name:?}");
        assert!(PreparedRequest::get(&nodes, "", name).is_err(), "{name:?}");
    }
    for namespace in [
        "",
        "..",
        "a/b",
        "A",
        "-a",
        "a-",
        "a.b",
        "a%2f",
        "kube-system/pods",
    ] {
        assert!(
            PreparedRequest::get(&pods, namespace, "x").is_err(),
            "{namespace:?}"
        );
        assert!(
            PreparedRequest::create(&pods, namespace, "").is_err(),
            "{namespace:?}"
        );
    }
    assert!(PreparedRequest::get(&nodes, "ns", "x").is_err());
    for sub in ["../x", "a/b", "Status", "status?x"] {
        assert!(
            PreparedRequest::update(&pods, "ns", "x", sub, "").is_err(),
            "{sub:?}"
        );
    }
}

#[test]
fn adds_resource_version_precondition_to_patches() {
    let pods = resource("", "pods", true);
    let pinned = |patch_type, patch: Value| {
        let patch = patch.to_string();
        let patch = PreparedRequest::patch(&pods, "ns", "x", "", patch_type, patch).unwrap();
        let pinned = patch.with_resource_version("7")?;
        Some(serde_json::from_slice::<Value>(&pinned.body).unwrap())
    };
    assert_eq!(
        pinned(
            PatchType::Json,
            json!([{"op": "remove", "path": "/metadata/resourceVersion"}])
        ),
        Some(json!([
            {"op": "remove", "path": "/metadata/resourceVersion"},
            {"op": "add", "path": "/metadata/resourceVersion", "value": "7"},
        ]))
    );
    assert_eq!(
        pinned(
            PatchType::Merge,
            json!({"metadata": {"resourceVersion": null}})
        ),
        Some(json!({"metadata": {"resourceVersion": "7"}}))
    );
    for body in [json!({}), json!({"metadata": null}), json!(1)] {
        assert_eq!(pinned(PatchType::Merge, body), None);
    }
}

#[test]
fn delete_collection_requires_selector_and_namespace() {
    let pods = resource("", "pods", true);
    let delete = |namespace: &str, selector: &str| {
        let scope = Scope {
            namespace: namespace.into(),
            label_selector: selector.into(),
            ..Scope::default()
        };
        PreparedRequest::delete_collection(&pods, &scope, &DeleteOptions::default())
    };
    assert!(delete("ns", "").is_err());
    assert!(delete("ns", "  ").is_err());
    assert!(delete("", "a=b").is_err());
    assert!(delete("ns", "a=b").is_ok());
}
