use super::*;

const PODS: &str = "GET /api/v1/pods?limit=1";

/// Returns the unexpected media type, if any, of a response to `request` (`METHOD PATH`).
fn check(
    request: &str,
    accept: &str,
    status: u16,
    content_type: Option<&str>,
    body: &str,
) -> Option<String> {
    let (method, path) = request.split_once(' ').unwrap();
    ExpectedContent::from_request(&method.parse().unwrap(), path)
        .check_headers(accept.as_bytes(), status, content_type.map(str::as_bytes))
        .and_then(|expected| expected.check_body(body.bytes().next()))
        .err()
        .map(|unexpected| unexpected.to_string())
}

fn check_type(request: &str, content_type: &str) -> Option<String> {
    check(request, "application/json", 200, Some(content_type), "body")
}

#[test]
fn accepts_api_content_types_with_parameters() {
    for content_type in [
        "application/json",
        "Application/JSON ; charset=utf-8",
        "application/json;stream=watch",
        "application/json;as=Table;v=v1;g=meta.k8s.io",
        "application/vnd.kubernetes.protobuf",
        "application/vnd.kubernetes.protobuf;stream=watch",
        "application/yaml",
        "application/cbor",
        "application/cbor-seq",
    ] {
        assert_eq!(check_type(PODS, content_type), None, "{content_type}");
    }
}

#[test]
fn sanitises_unexpected_content_types() {
    for (content_type, reported) in [
        ("Text/HTML; charset=utf-8", "text/html"),
        ("text/plain;note=application/json", "text/plain"),
        ("application/jsonp", "application/jsonp"),
        ("<b>\x1b[2J", "invalid"),
        (&"x".repeat(1000), "invalid"),
    ] {
        assert_eq!(check_type(PODS, content_type).as_deref(), Some(reported));
    }
}

#[test]
fn html_response_fails_every_resource_request() {
    for request in [
        "GET /api/v1/namespaces",
        "GET /api/v1/namespaces/log",
        "GET /api/v1/namespaces/proxy/pods/log",
        "GET /api/v1/nodes/proxy",
        "GET /api/v1/pods?watch=true&labelSelector=a/b/log",
        "GET /api/v1/watch/namespaces/a/pods/log",
        "HEAD /api/v1/pods",
        "POST /apis/apps/v1/namespaces/a/deployments",
        "PUT /api/v1/namespaces/a/finalize",
        "PATCH /api/v1/nodes/a/status",
        "DELETE /apis/example.com/v1/namespaces/a/logs/b",
    ] {
        assert!(check_type(request, "text/html").is_some(), "{request}");
    }
}

#[test]
fn allows_html_from_logs_proxies_and_non_resource_paths() {
    for request in [
        "GET /api/v1/namespaces/a/pods/b/log?container=c",
        "GET /api/v1/namespaces/a/services/b:80/proxy/index.html",
        "GET /api/v1/nodes/a/proxy/metrics",
        "GET /api/v1/proxy/nodes/a",
        "POST /api/v1/namespaces/a/pods/b/exec",
        "GET /apis/subresources.kubevirt.io/v1/namespaces/a/virtualmachineinstances/b/vnc/screenshot",
        "GET /healthz",
        "GET /metrics",
        "GET /openapi/v3/apis/apps/v1",
        "GET /apis/apps/v1",
        "GET /",
    ] {
        assert_eq!(check_type(request, "text/html"), None, "{request}");
    }
}

#[test]
fn allows_html_if_accept_header_requests_it() {
    for (accept, is_failure) in [
        ("*/*", false),
        ("text/html", false),
        ("application/json, text/html;q=0.5", false),
        // The default of client-go.
        ("application/json, */*", true),
        ("application/vnd.kubernetes.protobuf,application/json", true),
    ] {
        let result = check(PODS, accept, 200, Some("text/html"), "<html>");
        assert_eq!(result.is_some(), is_failure, "{accept}");
    }
}

#[test]
fn sniffs_body_when_content_type_is_missing() {
    let start = "PUT /apis/subresources.kubevirt.io/v1/namespaces/a/virtualmachines/b/start";
    for (request, status, body, expected) in [
        (PODS, 200, "{}", None),
        (PODS, 200, "k8s\0", None),
        (PODS, 200, "<html>", Some("missing")),
        (PODS, 200, "", Some("missing")),
        ("POST /api/v1/namespaces", 200, "", Some("missing")),
        ("DELETE /api/v1/nodes/a", 204, "", None),
        ("HEAD /api/v1/pods", 200, "", None),
        (start, 202, "", None),
        (start, 200, "<html>", Some("missing")),
    ] {
        let result = check(request, "application/json", status, None, body);
        assert_eq!(result.as_deref(), expected, "{request} {body}");
    }
}
