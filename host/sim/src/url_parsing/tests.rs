use super::*;

#[test]
fn parses_resource_and_non_resource_paths() {
    let Route::Resource(pod) = route("/api/v1/namespaces/ns/pods/p/log") else {
        panic!()
    };
    assert_eq!(
        (
            pod.group.as_ref(),
            pod.version.as_ref(),
            pod.namespace.as_deref(),
            pod.resource.as_ref()
        ),
        ("", "v1", Some("ns"), "pods")
    );
    assert_eq!(
        (pod.name.as_deref(), pod.subresource.as_deref()),
        (Some("p"), Some("log"))
    );
    let Route::Resource(deployments) = route("/apis/apps/v1/deployments") else {
        panic!()
    };
    assert_eq!(
        (
            deployments.group.as_ref(),
            deployments.resource.as_ref(),
            deployments.name
        ),
        ("apps", "deployments", None)
    );
    let Route::Resource(status) = route("/api/v1/namespaces/a/status") else {
        panic!()
    };
    assert_eq!(
        (
            status.resource.as_ref(),
            status.name.as_deref(),
            status.subresource.as_deref()
        ),
        ("namespaces", Some("a"), Some("status"))
    );
    let Route::Resource(role) =
        route("/apis/rbac.authorization.k8s.io/v1/clusterroles/system%3Anode")
    else {
        panic!()
    };
    assert_eq!(role.name.as_deref(), Some("system:node"));
    for other in [
        "/",
        "/api",
        "/apis",
        "/apis/apps",
        "/apis/apps/v1",
        "/api/v1",
        "/healthz",
        "",
        "//",
        "/api/v1/namespaces/a/pods/b/proxy/x",
    ] {
        assert_eq!(route(other), Route::Other(other));
    }
}

#[test]
fn parses_go_durations_and_rejects_invalid_timeout() {
    assert_eq!(go_duration("1m0s"), Ok(Duration::from_secs(60)));
    assert_eq!(go_duration("1.5h"), Ok(Duration::from_secs(5400)));
    assert_eq!(go_duration("0"), Ok(Duration::ZERO));
    for (text, duration) in [
        ("+5s", Duration::from_secs(5)),
        ("1m.5s", Duration::from_millis(60_500)),
    ] {
        assert_eq!(go_duration(text), Ok(duration), "{text}");
    }
    for bad in [
        "3000000h",
        "",
        "5",
        "x",
        "1x",
        "-1s",
        "1e400s",
        "..s",
        "9999999999999999999999h",
    ] {
        assert!(go_duration(bad).is_err(), "{bad}");
    }
    let error = Params::parse("timeout=abc").unwrap_err();
    assert_eq!(error.code, 400);
    assert!(
        error
            .message
            .starts_with("invalid timeout specified in the request URL")
    );
}

#[test]
fn parses_query_parameters() {
    let params = Params::parse(
        "labelSelector=app%3Dsim&limit=5&watch=1&timeout=1m0s&sendInitialEvents=true",
    )
    .unwrap();
    assert_eq!(
        (params.label_selector.as_str(), params.limit, params.watch),
        ("app=sim", 5, true)
    );
    assert_eq!(params.send_initial_events, Some(true));
    assert_eq!(Params::parse("limit=x").unwrap_err().code, 400);
}
