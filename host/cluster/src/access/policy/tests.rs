mod run_scope;

use super::*;
use crate::access::grant::merge_grants;

/// Parses `VERB RESOURCE[/SUB][.GROUP][@NAMESPACE][#NAME]` without validation.
fn request(text: &str) -> Request<'_> {
    let (verb, rest) = text.split_once(' ').unwrap();
    let (rest, name) = rest
        .split_once('#')
        .map_or((rest, None), |(rest, name)| (rest, Some(name)));
    let (rest, namespace) = rest
        .split_once('@')
        .map_or((rest, None), |(rest, namespace)| (rest, Some(namespace)));
    let (path, group) = rest.split_once('.').unwrap_or((rest, ""));
    let (resource, subresource) = path.split_once('/').unwrap_or((path, ""));
    let verb = Verb::ALL
        .into_iter()
        .find(|candidate| candidate.as_str() == verb)
        .unwrap();
    Request {
        verb,
        group,
        resource,
        subresource,
        namespace,
        name,
    }
}

fn policy(grants: &str, namespaces: &str) -> Policy {
    Policy {
        grants: grants
            .split_whitespace()
            .map(|text| text.parse().unwrap())
            .collect(),
        ownership: Some(Ownership {
            namespaces: namespaces.split_whitespace().map(str::to_owned).collect(),
            untrusted_run_id: None,
        }),
        ..Policy::default()
    }
}

#[test]
fn allows_default_and_granted_requests() {
    for (grants, owned, spec) in [
        // Allowed by default in the run's namespaces.
        ("", "mine", "create pods@mine"),
        ("", "mine", "list pods@mine"),
        ("", "mine", "watch virtualmachineinstances.kubevirt.io@mine"),
        ("", "mine", "deletecollection deployments.apps@mine"),
        ("", "mine", "patch pods/status@mine"),
        ("", "mine", "update deployments/scale.apps@mine"),
        ("", "mine", "get pods/log@mine"),
        ("", "mine", "create pods/eviction@mine"),
        ("", "mine", "create secrets@mine"),
        ("", "mine", "delete secrets@mine"),
        ("", "mine", "create serviceaccounts@mine"),
        ("", "a b", "get pods@b"),
        // Namespaces.
        ("", "", "create namespaces#new"),
        ("", "mine", "delete namespaces#mine"),
        ("", "mine", "get namespaces#mine"),
        // By grant.
        ("list,watch:nodes", "", "list nodes"),
        ("list,watch:nodes", "", "watch nodes"),
        (
            "*:pods@kube-system",
            "",
            "deletecollection pods@kube-system",
        ),
        ("get:pods", "", "get pods@anywhere"),
        ("list:pods", "", "list pods"),
        ("list:secrets@mine", "mine", "list secrets@mine"),
        ("get:*", "", "get nodes"),
        ("get:*", "", "get pods@x"),
        ("get:*.apps", "", "get deployments.apps@x"),
        ("get:*.*", "", "get deployments.apps@x"),
        ("get:*.*", "", "get nodes"),
        ("get:pods.*", "", "get pods.metrics.k8s.io@x"),
        ("create:pods/exec", "", "create pods/exec@x"),
        ("create:pods/exec@mine", "mine", "create pods/exec@mine"),
        ("get:pods/*", "", "get pods/status@x"),
        ("get:pods/log", "", "get pods/log@x"),
        ("get:*/log", "", "get pods/log@x"),
        ("*:*/eviction", "", "create pods/eviction@x"),
        ("*:*/exec", "", "create pods/exec@x"),
        (
            "create,delete:customresourcedefinitions.apiextensions.k8s.io",
            "",
            "delete customresourcedefinitions.apiextensions.k8s.io#x",
        ),
        (
            "update:virtualmachines/start.subresources.kubevirt.io",
            "",
            "update virtualmachines/start.subresources.kubevirt.io@x",
        ),
        ("get:namespaces@default", "", "get namespaces#default"),
        ("list:namespaces", "", "list namespaces"),
        (
            "get:roles.rbac.authorization.k8s.io",
            "mine",
            "get roles.rbac.authorization.k8s.io@mine",
        ),
        // Only the last of several grants matches.
        ("get:nodes get:pods@a list:pods@b", "", "list pods@b"),
    ] {
        let policy = policy(grants, owned);
        assert_eq!(
            authorize(&policy, &request(spec)),
            Ok(()),
            "{grants} | {spec}"
        );
    }
}

#[test]
fn denies_ungranted_requests_and_suggests_grant() {
    for (grants, owned, spec, missing) in [
        // Outside the run's namespaces.
        ("", "", "get pods@default", "get:pods@default"),
        ("", "mine", "list pods@other", "list:pods@other"),
        ("", "mine", "list nodes", "list:nodes"),
        (
            "",
            "mine",
            "create clusterroles.rbac.authorization.k8s.io",
            "create:clusterroles.rbac.authorization.k8s.io",
        ),
        (
            "",
            "mine",
            "create persistentvolumes",
            "create:persistentvolumes",
        ),
        // Requests across all namespaces, even though the run owns one of them.
        ("", "mine", "list pods", "list:pods"),
        ("", "mine", "watch pods@", "watch:pods"),
        ("", "mine", "deletecollection pods", "deletecollection:pods"),
        ("list:pods@mine", "mine", "list pods", "list:pods"),
        // Secrets, credentials, RBAC and sensitive subresources.
        ("", "mine", "get secrets@mine", "get:secrets@_run"),
        ("", "mine", "list secrets@mine", "list:secrets@_run"),
        ("", "mine", "watch secrets@mine", "watch:secrets@_run"),
        ("", "mine", "patch secrets@mine", "patch:secrets@_run"),
        ("", "mine", "update secrets@mine", "update:secrets@_run"),
        (
            "",
            "mine",
            "create serviceaccounts/token@mine",
            "create:serviceaccounts/token@_run",
        ),
        (
            "",
            "mine",
            "create rolebindings.rbac.authorization.k8s.io@mine",
            "create:rolebindings.rbac.authorization.k8s.io@_run",
        ),
        (
            "",
            "mine",
            "get roles.rbac.authorization.k8s.io@mine",
            "get:roles.rbac.authorization.k8s.io@_run",
        ),
        ("", "mine", "create pods/exec@mine", "create:pods/exec@_run"),
        ("", "mine", "get pods/exec@mine", "get:pods/exec@_run"),
        (
            "",
            "mine",
            "create pods/attach@mine",
            "create:pods/attach@_run",
        ),
        (
            "",
            "mine",
            "create pods/portforward@mine",
            "create:pods/portforward@_run",
        ),
        ("", "mine", "get pods/proxy@mine", "get:pods/proxy@_run"),
        (
            "",
            "mine",
            "get services/proxy@mine",
            "get:services/proxy@_run",
        ),
        ("", "mine", "get nodes/proxy#n", "get:nodes/proxy"),
        (
            "",
            "mine",
            "get virtualmachineinstances/vnc.subresources.kubevirt.io@mine",
            "get:virtualmachineinstances/vnc.subresources.kubevirt.io@_run",
        ),
        // Namespaces.
        (
            "",
            "mine",
            "delete namespaces#default",
            "delete:namespaces@default",
        ),
        ("", "mine", "list namespaces", "list:namespaces"),
        ("", "mine", "patch namespaces#mine", "patch:namespaces@mine"),
        (
            "",
            "mine",
            "deletecollection namespaces",
            "deletecollection:namespaces",
        ),
        (
            "",
            "mine",
            "update namespaces/finalize#mine",
            "update:namespaces/finalize@mine",
        ),
        // Setting a namespace on the request does not make a Namespace object namespaced.
        (
            "",
            "mine",
            "delete namespaces@mine#default",
            "delete:namespaces@default",
        ),
        // Grants that almost match.
        ("get:pods", "", "list pods@x", "list:pods@x"),
        (
            "*:pods@kube-system",
            "",
            "get pods@default",
            "get:pods@default",
        ),
        ("*:pods@kube-system", "", "list pods", "list:pods"),
        ("*:pods", "", "create pods/exec@x", "create:pods/exec@x"),
        ("*:*", "", "create pods/exec@x", "create:pods/exec@x"),
        (
            "*:*",
            "",
            "get deployments.apps@x",
            "get:deployments.apps@x",
        ),
        ("*:*.*", "", "create pods/exec@x", "create:pods/exec@x"),
        ("*:pods/*", "", "get pods@x", "get:pods@x"),
        // Requests that wildcards do not cover.
        ("*:*", "", "get secrets@x", "get:secrets@x"),
        ("*:*.*", "", "list secrets", "list:secrets"),
        ("*:*/*.*", "", "create pods/exec@x", "create:pods/exec@x"),
        ("*:pods/*", "", "get pods/log@x", "get:pods/log@x"),
        (
            "*:*/*.*",
            "",
            "patch pods/ephemeralcontainers@x",
            "patch:pods/ephemeralcontainers@x",
        ),
        (
            "*:services/*",
            "",
            "get services/proxy@x",
            "get:services/proxy@x",
        ),
        (
            "*:*.*",
            "",
            "create clusterrolebindings.rbac.authorization.k8s.io",
            "create:clusterrolebindings.rbac.authorization.k8s.io",
        ),
        (
            "create:namespaces/*",
            "",
            "create namespaces/privileged#x",
            "create:namespaces/privileged@x",
        ),
        ("*:pods/log", "", "create pods/exec@x", "create:pods/exec@x"),
        (
            "get:deployments",
            "",
            "get deployments.apps@x",
            "get:deployments.apps@x",
        ),
        ("get:pods.apps", "", "get pods@x", "get:pods@x"),
        (
            "delete:pods",
            "",
            "deletecollection pods@x",
            "deletecollection:pods@x",
        ),
        (
            "update:virtualmachines/start.subresources.kubevirt.io",
            "",
            "update virtualmachines.kubevirt.io@x",
            "update:virtualmachines.kubevirt.io@x",
        ),
    ] {
        let denied = authorize(&policy(grants, owned), &request(spec)).expect_err(spec);
        let suggested = denied.missing.as_ref().map(ToString::to_string);
        assert_eq!(suggested.as_deref(), Some(missing), "{grants} | {spec}");
        let text = denied.to_string();
        assert!(text.contains(&format!("--grant '{missing}'")), "{text}");
        // The suggested grant allows the request.
        let mut policy = policy(grants, owned);
        policy.grants.push(missing.parse().unwrap());
        assert_eq!(authorize(&policy, &request(spec)), Ok(()), "{missing}");
    }
}

#[test]
fn denies_malformed_requests_despite_wildcard_grants() {
    let policy = policy("*:*.* *:*/*.*", "mine");
    for spec in [
        "get Secrets@mine",
        "get pods/Exec@mine",
        "get pods@a/b",
        "get pods@mine/../kube-system",
        "get pods@..",
        "get pods@Mine",
        "get roles.RBAC.authorization.k8s.io@mine",
        "get @mine",
        "get pods/a/b@mine",
        "get pods.@mine#x",
        "get *@mine",
        "get pods%2fexec@mine",
    ] {
        let result = authorize(&policy, &request(spec));
        if spec == "get pods.@mine#x" {
            // An empty group is the core group.
            assert_eq!(result, Ok(()));
            continue;
        }
        let denied = result.expect_err(spec);
        assert_eq!(denied.missing, None, "{spec}");
        assert!(denied.to_string().contains("no grant can allow it"));
    }
}

#[test]
fn subresource_in_resource_field_still_needs_its_own_grant() {
    let exec_request = Request {
        resource: "pods/exec",
        subresource: "",
        ..request("create pods@mine")
    };
    assert!(authorize(&policy("", "mine"), &exec_request).is_err());
    assert!(authorize(&policy("create:pods", "mine"), &exec_request).is_err());
    assert!(authorize(&policy("create:pods/exec", "mine"), &exec_request).is_ok());
}

#[test]
fn parses_and_formats_grants() {
    for text in [
        "list,watch:nodes",
        "*:pods@kube-system",
        "create,delete:customresourcedefinitions.apiextensions.k8s.io",
        "update:virtualmachines/start.subresources.kubevirt.io@x",
        "*:*/*.*",
    ] {
        let grant: Grant = text.parse().unwrap();
        assert_eq!(grant.to_string(), text);
    }
    for (text, expected) in [
        ("", "missing ':'"),
        ("pods", "missing ':'"),
        (":pods", "unknown verb \"\""),
        ("get,:pods", "unknown verb \"\""),
        ("read:pods", "deletecollection"),
        ("GET:pods", "unknown verb \"GET\""),
        ("*,get:pods", "unknown verb \"*\""),
        ("get:", "missing resource"),
        ("get:Pods", "lower-case"),
        ("get:pods@", "after '@'"),
        ("get:pods@a/b", "invalid namespace"),
        ("get:pods@*", "invalid namespace"),
        ("get:pods.", "after '.'"),
        ("get:pods/", "after '/'"),
        ("get:pods/a/b", "\"a/b\""),
        ("get:pods.a..b", "invalid resource or group name \"\""),
        ("get:po*s", "\"po*s\""),
        ("get: pods", "\" pods\""),
    ] {
        let error = text.parse::<Grant>().expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
        assert!(error.contains("VERBS:RESOURCE"), "{error}");
    }
}

#[test]
fn rbac_rule_is_never_broader_than_grant() {
    let rule = |text: &str| {
        let rule = text.parse::<Grant>().unwrap().to_rbac_rule();
        rule.map(|rule| serde_json::json!(rule))
    };
    assert_eq!(
        rule("list,watch:deployments.apps@a"),
        Some(serde_json::json!({
            "apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["list", "watch"],
        }))
    );
    assert_eq!(
        rule("get:pods/log").unwrap()["resources"],
        serde_json::json!(["pods/log"])
    );
    let all_verbs = rule("*:pods").unwrap();
    assert_eq!(
        all_verbs["verbs"].as_array().unwrap().len(),
        Verb::ALL.len()
    );
    assert!(!all_verbs["verbs"].to_string().contains('*'));
    assert_eq!(rule("get:*"), None);
    // RBAC supports `*/log`, but not `pods/*`.
    assert_eq!(rule("get:pods/*"), None);
    let named = "get:pods@a".parse::<Grant>().unwrap();
    let named = named.with_resource_names(["p".to_owned()]);
    assert_eq!(named.to_rbac_rule().unwrap().resource_names.unwrap(), ["p"]);
}

#[test]
fn restricts_untrusted_benchmark_namespaces_and_api_groups() {
    let mut policy = policy("create:widgets.example.io", "r1-mine");
    policy.ownership.as_mut().unwrap().untrusted_run_id = Some("r1".to_owned());
    for spec in [
        "create namespaces#load-r1-0",
        "delete namespaces#r1-mine",
        "create pods@r1-mine",
        "create deployments.apps@r1-mine",
        "create networkpolicies.networking.k8s.io@r1-mine",
        "create widgets.example.io@r1-mine",
    ] {
        assert_eq!(authorize(&policy, &request(spec)), Ok(()), "{spec}");
    }
    for spec in [
        "create namespaces#runnergroups-kperf-io",
        "create namespaces",
        "create ingresses.networking.k8s.io@r1-mine",
        "create kustomizations.kustomize.toolkit.fluxcd.io@r1-mine",
    ] {
        authorize(&policy, &request(spec)).expect_err(spec);
    }
}

#[test]
fn load_outside_benchmark_needs_grant_to_create_namespace() {
    let grants_only = |grants: &[Grant]| Policy {
        grants: grants.to_vec(),
        ..Policy::default()
    };
    let create_namespace = request("create namespaces#mine");
    assert!(authorize(&policy("", ""), &create_namespace).is_ok());
    assert!(authorize(&grants_only(&[]), &create_namespace).is_err());
    let grants = ["create:namespaces".parse::<Grant>().unwrap()];
    assert!(authorize(&grants_only(&grants), &create_namespace).is_ok());
    // A grant for named objects does not cover other objects.
    let grants = [grants[0].clone().with_resource_names(["other".to_owned()])];
    assert!(authorize(&grants_only(&grants), &create_namespace).is_err());
}

#[test]
fn denies_writes_to_runner_namespace_despite_grants() {
    let policy = Policy {
        reserved_namespace: Some("runners".to_owned()),
        ..policy("*:configmaps *:namespaces", "mine runners")
    };
    for spec in [
        "patch configmaps@runners#mail-0",
        "create configmaps@runners",
        "delete namespaces#runners",
    ] {
        let denied = authorize(&policy, &request(spec)).expect_err(spec);
        assert!(
            denied.to_string().ends_with(
                "the namespace is reserved for the runner group, so no grant can allow it"
            ),
            "{denied}"
        );
    }
    assert!(authorize(&policy, &request("patch configmaps@other#x")).is_ok());
}

#[test]
fn merges_grants_that_differ_only_in_verbs() {
    let merge = |grants: &str| {
        let grants: Vec<Grant> = grants
            .split(' ')
            .map(|text| text.parse().unwrap())
            .collect();
        let merged: Vec<String> = merge_grants(&grants, 2)
            .iter()
            .map(ToString::to_string)
            .collect();
        merged.join(" ")
    };
    assert_eq!(
        merge("get:pods@a list:pods@a list:pods@b get:nodes"),
        "get:nodes get,list:pods@a list:pods@b"
    );
    assert_eq!(merge("get:pods@a get:pods@b list:pods@c"), "get,list:pods");
}

#[test]
fn describes_grants_in_english() {
    for (grant, expected) in [
        (
            "list,watch:nodes",
            "list and watch nodes in the whole cluster",
        ),
        ("*:pods@a", "do anything with pods in namespace a"),
        (
            "get:deployments/scale.apps",
            "get `scale` of deployments (apps) in the whole cluster",
        ),
        (
            "get,list,watch:*.*",
            "get, list and watch all resources in the whole cluster",
        ),
    ] {
        assert_eq!(grant.parse::<Grant>().unwrap().describe(), expected);
    }
}
