use super::*;

#[test]
fn splits_resource_paths() {
    for (path, expected) in [
        ("/api/v1/pods/?limit=1/2", "|v1||pods||"),
        ("/api/v1/nodes/a/proxy/metrics", "|v1||nodes|a|proxy"),
        ("/api/v1/namespaces", "|v1||namespaces||"),
        ("/api/v1/namespaces/a", "|v1||namespaces|a|"),
        (
            "/api/v1/namespaces/a/finalize",
            "|v1||namespaces|a|finalize",
        ),
        ("/api/v1/namespaces/a/pods", "|v1|a|pods||"),
        ("/api/v1/namespaces/a/pods/status", "|v1|a|pods|status|"),
        (
            "/apis/batch/v1/namespaces/a/jobs/b/status",
            "batch|v1|a|jobs|b|status",
        ),
    ] {
        let parsed = ApiPath::parse(path).unwrap();
        let parts = [
            parsed.group,
            parsed.version,
            parsed.namespace.unwrap_or_default(),
            parsed.resource,
            parsed.name.unwrap_or_default(),
            parsed.subresource,
        ];
        assert_eq!(parts.join("|"), expected, "{path}");
    }
}

#[test]
fn rejects_non_resource_paths() {
    for path in ["", "/metrics", "/api", "/api/v1/", "/apis/apps/v1?a=/b"] {
        assert_eq!(ApiPath::parse(path), None, "{path}");
    }
}
