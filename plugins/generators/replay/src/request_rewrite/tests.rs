use super::*;

fn request(verb: &str, uri: &str, body: Option<&str>) -> Result<Request, SkipReason> {
    let record = Record {
        verb: verb.into(),
        uri: uri.into(),
        body: body.map(Into::into),
        ..Record::default()
    };
    let rename = [("prod-*".to_owned(), "test-*".to_owned())];
    Request::from_record(
        &record,
        &NamespaceRenamer::new(rename.into()).unwrap(),
        true,
    )
}

#[test]
fn series_name_masks_object_and_namespace_names() {
    for (verb, uri, series) in [
        ("list", "/api/v1/pods?limit=500", "LIST /api/v1/pods"),
        (
            "get",
            "/api/v1/namespaces/a/pods/b/log?container=c",
            "GET /api/v1/namespaces/:namespace/pods/:name/log",
        ),
        (
            "get",
            "/api/v1/namespaces/a",
            "GET /api/v1/namespaces/:name",
        ),
        (
            "watch",
            "/apis/apps/v1/deployments?watch=true",
            "WATCH /apis/apps/v1/deployments",
        ),
        ("get", "/apis/apps/v1?timeout=32s", "GET /apis/apps/v1"),
        ("get", "/openapi/v3/apis/apps/v1", "GET /openapi/:path"),
        ("get", "/readyz", "GET /readyz"),
        (
            "update",
            "/api/v1/namespaces/a/status",
            "PUT /api/v1/namespaces/:name/status",
        ),
    ] {
        let shape = request(verb, uri, Some("{}")).unwrap().shape;
        assert_eq!(format!("{} {}", shape.verb, shape.path), series);
    }
}

#[test]
fn strips_recorded_continue_tokens_and_resource_versions() {
    for (verb, query, expected, needs_resource_version) in [
        ("list", "limit=5&continue=abc", "?limit=5", false),
        ("list", "resourceVersion=0", "?resourceVersion=0", false),
        ("list", "resourceVersion=77", "?resourceVersion=0", false),
        ("list", "limit=5&resourceVersion=77", "?limit=5", false),
        (
            "list",
            "resourceVersion=77&resourceVersionMatch=Exact",
            "",
            false,
        ),
        (
            "watch",
            "resourceVersion=77&timeoutSeconds=400&watch=true",
            "?watch=true",
            true,
        ),
        ("watch", "watch=true", "?watch=true", false),
        (
            "watch",
            "resourceVersion=7&resourceVersionMatch=NotOlderThan&sendInitialEvents=true&watch=1",
            "?resourceVersionMatch=NotOlderThan&sendInitialEvents=true&watch=1",
            false,
        ),
    ] {
        let request = request(verb, &format!("/api/v1/pods?{query}"), None).unwrap();
        assert_eq!(request.uri, format!("/api/v1/pods{expected}"), "{query}");
        assert_eq!(
            request.needs_resource_version, needs_resource_version,
            "{query}"
        );
    }
}

#[test]
fn replayed_writes_rename_namespaces_strip_server_metadata_and_skip_secrets() {
    let object = r#"{"metadata":{"name":"a","namespace":"prod-1","uid":"u","resourceVersion":"5"},"data":{}}"#;
    let uri = "/api/v1/namespaces/prod-1/configmaps/a";
    let put = request("update", uri, Some(object)).unwrap();
    assert_eq!(put.uri, "/api/v1/namespaces/test-1/configmaps/a");
    assert_eq!(
        String::from_utf8(put.body).unwrap(),
        r#"{"data":{},"metadata":{"name":"a","namespace":"test-1"}}"#
    );
    for (uri, patch, content_type) in [
        (uri, "[]", "application/json-patch+json"),
        (uri, "{}", "application/strategic-merge-patch+json"),
        ("/apis/a.io/v1/bs/c", "{}", "application/merge-patch+json"),
        (
            "/apis/gateway.networking.k8s.io/v1/gateways/c",
            "{}",
            "application/merge-patch+json",
        ),
        (
            "/apis/coordination.k8s.io/v1/namespaces/a/leases/b",
            "{}",
            "application/strategic-merge-patch+json",
        ),
        (
            "/apis/a.io/v1/bs/c?fieldManager=me&force=true",
            "{}",
            "application/apply-patch+yaml",
        ),
    ] {
        let patch = request("patch", uri, Some(patch)).unwrap();
        assert_eq!(patch.shape.content_type, content_type, "{uri}");
    }
    let body = |verb: &str, uri: &str, body: &str| {
        let body = request(verb, uri, Some(body)).unwrap().body;
        String::from_utf8(body).unwrap()
    };
    let namespace = r#"{"metadata":{"name":"prod-1"}}"#;
    assert_eq!(
        body("create", "/api/v1/namespaces", namespace),
        r#"{"metadata":{"name":"test-1"}}"#
    );
    let patch = r#"{"metadata":{"namespace":"prod-1","uid":"u"}}"#;
    assert_eq!(
        body("patch", uri, patch),
        r#"{"metadata":{"namespace":"test-1"}}"#
    );
    let options = r#"{"gracePeriodSeconds":0,"preconditions":{"uid":"u"}}"#;
    assert_eq!(body("delete", uri, options), r#"{"gracePeriodSeconds":0}"#);
    assert_eq!(request("create", uri, None), Err(WITHOUT_BODY));
    let secret = "/api/v1/namespaces/a/secrets";
    assert_eq!(request("create", secret, Some("{}")), Err(SECRETS));
    let token = "/api/v1/namespaces/a/serviceaccounts/b/token";
    assert_eq!(request("create", token, Some("{}")), Err(SECRETS));
    assert!(request("list", secret, None).is_ok());
}

#[test]
fn updates_become_patches_if_resource_version_is_required() {
    let put = ("PUT", "PUT", "application/json");
    let patch = ("PATCH", "PATCH", "application/merge-patch+json");
    for (uri, expected) in [
        ("/api/v1/namespaces/a/pods/b/status", put),
        ("/apis/apps/v1/namespaces/a/deployments/b", put),
        ("/apis/coordination.k8s.io/v1/namespaces/a/leases/b", patch),
        (
            "/apis/policy/v1/namespaces/a/poddisruptionbudgets/b/status",
            patch,
        ),
        ("/apis/storage.k8s.io/v1/csinodes/b", patch),
        ("/apis/a.io/v1/namespaces/a/bs/c", patch),
    ] {
        let body = r#"{"metadata":{"name":"b","resourceVersion":"5"}}"#;
        let request = request("update", uri, Some(body)).unwrap();
        let shape = &request.shape;
        let sent = (shape.method, shape.verb, shape.content_type);
        assert_eq!(sent, expected, "{uri}");
        assert_eq!(request.body, br#"{"metadata":{"name":"b"}}"#);
    }
}

#[test]
fn strips_owner_references_from_bodies_and_patches() {
    let uri = "/api/v1/namespaces/a/pods";
    let pod = r#"{"metadata":{"name":"b","ownerReferences":[{"kind":"ReplicaSet","name":"r","uid":"u"}]}}"#;
    let created = request("create", uri, Some(pod)).unwrap();
    assert_eq!(created.body, br#"{"metadata":{"name":"b"}}"#);
    let operations = r#"[{"op":"test","path":"/metadata/uid","value":"u"},{"op":"remove","path":"/metadata/ownerReferences/0"},{"op":"remove","path":"/metadata/labels/a"}]"#;
    let patched = request("patch", &format!("{uri}/b"), Some(operations)).unwrap();
    assert_eq!(
        patched.body,
        br#"[{"op":"remove","path":"/metadata/labels/a"}]"#
    );
}

#[test]
fn skips_exec_proxy_and_log_follow_requests() {
    for uri in [
        "/api/v1/namespaces/a/pods/b/exec?command=sh",
        "/api/v1/namespaces/a/services/b/proxy/metrics",
        "/api/v1/nodes/a/proxy",
        "/api/v1/namespaces/a/pods/b/log?follow=true",
    ] {
        assert_eq!(request("get", uri, None), Err(STREAMING), "{uri}");
    }
}
