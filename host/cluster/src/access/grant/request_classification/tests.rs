use super::*;

#[test]
fn parses_resource_paths_like_the_api_server() {
    for (method, path, expected) in [
        ("GET", "/api/v1/pods?limit=5", "list  pods   "),
        (
            "GET",
            "/api/v1/namespaces/a/pods?watch=1",
            "watch  pods  a ",
        ),
        (
            "GET",
            "/api/v1/namespaces/a/pods?watch=false",
            "list  pods  a ",
        ),
        (
            "GET",
            "/api/v1/namespaces/a/pods/p/log",
            "get  pods log a p",
        ),
        (
            "POST",
            "/api/v1/namespaces/a/pods/p/exec?command=sh",
            "create  pods exec a p",
        ),
        (
            "GET",
            "/api/v1/namespaces/a/pods/p/proxy/x/y",
            "get  pods proxy a p",
        ),
        (
            "PUT",
            "/apis/apps/v1/namespaces/a/deployments/d/scale",
            "update apps deployments scale a d",
        ),
        (
            "DELETE",
            "/api/v1/namespaces/a/configmaps",
            "deletecollection  configmaps  a ",
        ),
        ("DELETE", "/api/v1/namespaces/a", "delete  namespaces   a"),
        ("GET", "/api/v1/namespaces", "list  namespaces   "),
        (
            "PUT",
            "/api/v1/namespaces/a/finalize",
            "update  namespaces finalize  a",
        ),
        ("PATCH", "/api/v1/nodes/n/", "patch  nodes   n"),
        ("GET", "/api/v1/pods?wat%63h=1", "watch  pods   "),
        ("GET", "/api/v1/pods?limit=5&watch", "watch  pods   "),
        ("GET", "/api/v1/pods?watch=%46alse", "list  pods   "),
        ("GET", "/api/v1/pods?x=watch", "list  pods   "),
        (
            "GET",
            "/api/v1/namespaces/a/pods/p?watch=1",
            "get  pods  a p",
        ),
    ] {
        let RequestClass::Resource(request) = RequestClass::parse(method, path) else {
            panic!("{method} {path}");
        };
        let actual = format!(
            "{} {} {} {} {} {}",
            request.verb.as_str(),
            request.group,
            request.resource,
            request.subresource,
            request.namespace.unwrap_or_default(),
            request.name.unwrap_or_default()
        );
        assert_eq!(actual, expected, "{method} {path}");
    }
}

#[test]
fn only_discovery_and_health_reads_are_public() {
    for path in [
        "/version",
        "/version/",
        "/healthz",
        "/livez/ping",
        "/readyz?verbose",
        "/api",
        "/api/v1",
        "/apis",
        "/apis/apps",
        "/apis/apps/v1",
        "/openapi/v2",
        "/openapi/v3/apis/apps/v1",
    ] {
        assert_eq!(
            RequestClass::parse("GET", path),
            RequestClass::Public,
            "{path}"
        );
        assert_eq!(
            RequestClass::parse("POST", path),
            RequestClass::Other,
            "{path}"
        );
    }
    for path in [
        "/",
        "/metrics",
        "/metrics/cadvisor",
        "/debug/pprof/profile?seconds=60",
        "/logs",
        "/logs/audit.log",
        "/configz",
        "/version/x",
        "/healthzz",
        "/openid/v1/jwks",
        "/.well-known/openid-configuration",
        "/version#x",
        "/api/v1/namespaces/a#/pods",
        "/api/v1/namespaces/a/pods/p#/log",
        "/api/v1/pods?limit=1#&watch=1",
        "/api/v1/pods?watch=0&watch=1",
        "/api/v1/pods?watch=1;x",
        "/api/v1/pods?%zz=1&watch=1",
        "/api/v1/pods?watch=1%4",
        "",
        "api/v1/pods",
        "/api/v1/namespaces/a/../b/pods",
        "/api/v1/namespaces/a/./pods",
        "/api/v1/namespaces/a%2fb/pods",
        "/api/v1/namespaces/a/pods/%2e%2e",
        "/api/v1//pods",
        "/api/v1/namespaces/a/pods/x\\..\\..\\secrets",
        "/api/v1/watch/pods",
        "/api/v1/proxy/nodes/n",
    ] {
        assert_eq!(
            RequestClass::parse("GET", path),
            RequestClass::Other,
            "{path}"
        );
    }
    assert_eq!(
        RequestClass::parse("TRACE", "/api/v1/pods"),
        RequestClass::Other
    );
}
