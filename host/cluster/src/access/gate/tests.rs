use super::*;

fn gate(grants: &[&str], own: Option<&[&str]>, is_harmless: bool) -> Gate {
    let ownership = owned_namespaces.map(|namespaces| Own {
        namespaces: namespaces.iter().copied().map(str::to_owned).collect(),
        stranger_run: Some("r1".to_owned()),
    });
    Gate::new(Access {
        policy: Policy {
            grants: grants.iter().map(|text| text.parse().unwrap()).collect(),
            own,
            closed_namespace: None,
        },
        trusts_bundled: true,
        is_harmless,
    })
}

/// `request` is `METHOD PATH`.
fn check(gate: &Gate, request: &str, content_type: &str, body: &str) -> Result<(), Refused> {
    let (method, path) = request.split_once(' ').unwrap();
    gate.check(&LoadRequest {
        method,
        path,
        content_type,
        body: body.as_bytes(),
    })
}

#[track_caller]
fn refuses(gate: &Gate, request: &str, says: &str) {
    let refused = check(gate, request, "", "{}").unwrap_err().to_string();
    assert!(refused.contains(says), "{refused}");
    assert!(refused.contains(request), "{refused}");
}

#[test]
fn a_load_needs_a_grant_for_each_request() {
    let gate = gate(&["list:pods", "create:configmaps@a"], None, false);
    for allowed in [
        "GET /version",
        "GET /api/v1/pods?limit=5",
        "POST /api/v1/namespaces/a/configmaps",
    ] {
        check(&gate, allowed, "", "").unwrap();
    }
    for (request, says) in [
        ("GET /api/v1/secrets", "add --grant 'list:secrets'"),
        (
            "DELETE /api/v1/namespaces/a",
            "add --grant 'delete:namespaces@a'",
        ),
        ("POST /api/v1/namespaces", "add --grant 'create:namespaces'"),
        ("GET /metrics", "no grant can allow"),
    ] {
        refuses(&gate, request, says);
    }
}

#[test]
fn a_load_changes_objects_and_nothing_by_which_others_act() {
    let gate = gate(&["patch:configmaps@a", "patch:namespaces"], None, false);
    let patch = "PATCH /api/v1/namespaces/a/configmaps/x";
    check(
        &gate,
        patch,
        "application/merge-patch+json",
        r#"{"data":{"a":"b"}}"#,
    )
    .unwrap();
    for (request, content_type, body, says) in [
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
        let refused = check(&gate, request, content_type, body).unwrap_err();
        assert!(refused.to_string().contains(says), "{refused}");
    }
}

#[test]
fn a_load_of_a_benchmark_writes_only_in_namespaces_of_the_run() {
    let gate = gate(&["create:configmaps"], Some(&["r1-mine"]), false);
    let mine = "/api/v1/namespaces/r1-mine";
    check(&gate, &format!("POST {mine}/configmaps"), "", "{}").unwrap();
    check(&gate, &format!("POST {mine}/secrets"), "", "{}").unwrap();
    for (request, says) in [
        ("POST /api/v1/namespaces/a/configmaps", "only in namespaces"),
        (&format!("DELETE {mine}"), "delete-namespace"),
        (
            &format!("DELETE {mine}/secrets?dryRun=All"),
            "only create secrets",
        ),
    ] {
        refuses(&gate, request, says);
    }
}

#[test]
fn where_nothing_can_be_harmed_all_is_allowed_and_noted() {
    let gate = gate(&["list:pods"], None, true);
    for request in [
        "GET /api/v1/pods",
        "GET /api/v1/namespaces/a/secrets/s",
        "GET /metrics?x",
    ] {
        check(&gate, request, "", "").unwrap();
    }
    let noted = gate.noted();
    let grants: Vec<String> = noted.grants.iter().map(ToString::to_string).collect();
    assert_eq!(grants, ["get:secrets@a"]);
    gate.check_impersonation().unwrap();
    let impersonate = "impersonate:users".parse().unwrap();
    assert!(gate.noted().grants.contains(&impersonate));
    assert_eq!(noted.paths, BTreeSet::from(["GET /metrics".to_owned()]));
}

#[test]
fn access_goes_to_other_processes() {
    let access = gate(&["list,watch:pods"], Some(&["r1-mine"]), false).access();
    let text = serde_json::to_string(&access).unwrap();
    assert_eq!(serde_json::from_str::<Access>(&text).unwrap(), access);
}

#[test]
fn a_benchmark_reads_paths_by_its_grants() {
    let gate = |grant: &str, is_bundled| {
        let grants = vec![grant.parse().unwrap()];
        Gate::new(Access::of_benchmark(
            grants,
            &"run-1".parse().unwrap(),
            is_bundled,
        ))
    };
    let summary = "/api/v1/nodes/a/proxy/stats/summary";
    gate("get:nodes/proxy", false).decide_path(summary).unwrap();
    let denied = gate("*:*.*", false).decide_path(summary).unwrap_err();
    assert!(denied.message.contains("--grant 'get:nodes/proxy'"));
    gate("*:*.*", true).decide_path("/metrics").unwrap();
    for path in [
        "/metrics",
        "/logs",
        "/api/v1/nodes/a/proxy/../../../secrets",
    ] {
        gate("get:nodes/proxy", false)
            .decide_path(path)
            .unwrap_err();
    }
}
