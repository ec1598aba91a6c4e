use super::*;

fn gate(grants: &[&str], owned_namespaces: Option<&[&str]>, targets_simulator: bool) -> Gate {
    let ownership = owned_namespaces.map(|namespaces| Ownership {
        namespaces: namespaces.iter().copied().map(str::to_owned).collect(),
        untrusted_run_id: Some("r1".to_owned()),
    });
    Gate::new(Access {
        policy: Policy {
            grants: grants.iter().map(|text| text.parse().unwrap()).collect(),
            ownership,
            ..Policy::default()
        },
        trusts_builtin: true,
        targets_simulator,
    })
}

/// `request` is `METHOD PATH`.
fn check(
    gate: &Gate,
    request: &str,
    content_type: &str,
    body: &str,
) -> Result<(), LoadRequestDenied> {
    let (method, path) = request.split_once(' ').unwrap();
    gate.check(&LoadRequest {
        method,
        path,
        content_type,
        body: body.as_bytes(),
    })
}

#[track_caller]
fn assert_denied(gate: &Gate, request: &str, expected: &str) {
    let message = check(gate, request, "", "{}").unwrap_err().to_string();
    assert!(message.contains(expected), "{message}");
    assert!(message.contains(request), "{message}");
}

#[test]
fn load_requests_require_matching_grants() {
    let gate = gate(&["list:pods", "create:configmaps@a"], None, false);
    for allowed in [
        "GET /version",
        "GET /api/v1/pods?limit=5",
        "POST /api/v1/namespaces/a/configmaps",
    ] {
        check(&gate, allowed, "", "").unwrap();
    }
    for (request, expected) in [
        ("GET /api/v1/secrets", "add --grant 'list:secrets'"),
        (
            "DELETE /api/v1/namespaces/a",
            "add --grant 'delete:namespaces@a'",
        ),
        ("POST /api/v1/namespaces", "add --grant 'create:namespaces'"),
        ("GET /metrics", "no grant can allow"),
    ] {
        assert_denied(&gate, request, expected);
    }
}

#[test]
fn denies_load_patches_that_exceed_their_grant() {
    let gate = gate(&["patch:configmaps@a", "patch:namespaces"], None, false);
    let patch = "PATCH /api/v1/namespaces/a/configmaps/x";
    check(
        &gate,
        patch,
        "application/merge-patch+json",
        r#"{"data":{"a":"b"}}"#,
    )
    .unwrap();
    for (request, content_type, body, expected) in [
        (
            patch,
            "application/merge-patch+json",
            r#"{"metadata":{"labels":{"kperf-host.io/run":"r2"}}}"#,
            "the body contains kperf-host.io",
        ),
        (
            patch,
            "application/apply-patch+yaml",
            "{}",
            "add --grant 'create:configmaps@a'",
        ),
        (
            "PATCH /api/v1/namespaces/a",
            "application/merge-patch+json",
            r#"{"metadata":{"labels":null}}"#,
            "add --grant 'create:namespaces/privileged'",
        ),
    ] {
        let error = check(&gate, request, content_type, body).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn benchmark_load_writes_only_in_owned_namespaces() {
    let gate = gate(&["create:configmaps"], Some(&["r1-mine"]), false);
    let owned = "/api/v1/namespaces/r1-mine";
    check(&gate, &format!("POST {owned}/configmaps"), "", "{}").unwrap();
    check(&gate, &format!("POST {owned}/secrets"), "", "{}").unwrap();
    for (request, expected) in [
        ("POST /api/v1/namespaces/a/configmaps", "only in namespaces"),
        (&format!("DELETE {owned}"), "delete-namespace"),
        (
            &format!("DELETE {owned}/secrets?dryRun=All"),
            "only create secrets",
        ),
    ] {
        assert_denied(&gate, request, expected);
    }
}

#[test]
fn generator_does_not_share_the_permissions_of_a_built_in_benchmark() {
    let mut access = Access::for_benchmark(vec!["create:configmaps@_run".parse().unwrap()], None);
    let declared = ["*:*.*", "impersonate:users"].map(|text| text.parse().unwrap());
    access.policy.benchmark_grants = declared.to_vec();
    let gate = Gate::new(access);
    gate.add_owned_namespace("mine");
    gate.check_impersonation(Caller::Benchmark).unwrap();
    gate.check_impersonation(Caller::Generator).unwrap_err();
    assert_denied(&gate, "GET /api/v1/nodes", "--grant 'list:nodes'");
    assert_denied(
        &gate,
        "POST /api/v1/namespaces/mine/pods",
        "--grant 'create:pods@_run'",
    );
    let create = |body| {
        check(
            &gate,
            "POST /api/v1/namespaces/mine/configmaps",
            "application/json",
            body,
        )
    };
    create("{}").unwrap();
    create(r#"{"metadata":{"labels":{"kperf-host.io/run":"r2"}}}"#).unwrap_err();
}

#[test]
fn simulator_allows_all_requests_and_records_missing_grants() {
    let gate = gate(&["list:pods"], None, true);
    for request in [
        "GET /api/v1/pods",
        "GET /api/v1/namespaces/a/secrets/s",
        "GET /metrics?x",
    ] {
        check(&gate, request, "", "").unwrap();
    }
    let missing = gate.missing_grants();
    let grants: Vec<String> = missing.grants.iter().map(ToString::to_string).collect();
    assert_eq!(grants, ["get:secrets@a"]);
    gate.check_impersonation(Caller::Generator).unwrap();
    let impersonate = "impersonate:users".parse().unwrap();
    assert!(gate.missing_grants().grants.contains(&impersonate));
    assert_eq!(missing.paths, BTreeSet::from(["GET /metrics".to_owned()]));
}

#[test]
fn access_settings_round_trip_through_json() {
    let access = gate(&["list,watch:pods"], Some(&["r1-mine"]), false).access();
    let text = serde_json::to_string(&access).unwrap();
    assert_eq!(serde_json::from_str::<Access>(&text).unwrap(), access);
}

#[test]
fn node_proxy_read_needs_grant_and_metrics_needs_built_in_plugin() {
    let gate = |grant: &str, is_trusted: bool| {
        let grants = vec![grant.parse().unwrap()];
        let run: RunId = "run-1".parse().unwrap();
        Gate::new(Access::for_benchmark(grants, (!is_trusted).then_some(&run)))
    };
    let summary = "/api/v1/nodes/a/proxy/stats/summary";
    gate("get:nodes/proxy", false)
        .authorize_path(summary)
        .unwrap();
    let denied = gate("*:*.*", false).authorize_path(summary).unwrap_err();
    assert!(denied.message.contains("--grant 'get:nodes/proxy'"));
    gate("*:*.*", true).authorize_path("/metrics").unwrap();
    for path in [
        "/metrics",
        "/logs",
        "/api/v1/nodes/a/proxy/../../../secrets",
    ] {
        gate("get:nodes/proxy", false)
            .authorize_path(path)
            .unwrap_err();
    }
}
