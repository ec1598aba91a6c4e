use super::*;

const ALL: &str = "*:*.*@_run *:*/*.*@_run get:secrets@_run impersonate:users@_run";

fn benchmark(grants: &str) -> Policy {
    let mut policy = policy(grants, "r1-mine");
    policy.ownership.as_mut().unwrap().untrusted_run_id = Some("r1".to_owned());
    policy
}

fn load(grants: &str) -> Policy {
    Policy {
        ownership: None,
        run_namespace: Some("r1-mine".to_owned()),
        ..policy(grants, "")
    }
}

#[test]
fn allows_only_objects_inside_the_runs_namespaces() {
    for policy in [benchmark(ALL), load(ALL)] {
        for spec in [
            "create widgets.example.com@r1-mine",
            "watch widgets.example.com@r1-mine",
            "patch widgets/status.example.com@r1-mine#w",
            "get secrets@r1-mine#s",
        ] {
            assert_eq!(authorize(&policy, &request(spec)), Ok(()), "{spec}");
        }
        for spec in [
            // Other namespaces, even if they are named after the run or after the scope.
            "get widgets.example.com@other#w",
            "get widgets.example.com@r1-theirs#w",
            "get widgets.example.com@_run#w",
            "get pods@run#p",
            // All namespaces.
            "list widgets.example.com",
            "watch widgets.example.com",
            "list pods@",
            "deletecollection pods",
            // Cluster-scoped objects, including the run's Namespace object.
            "get nodes#r1-mine",
            "list namespaces",
            "patch namespaces#r1-mine",
            "update namespaces/status#r1-mine",
            "delete namespaces@r1-mine#other",
            "delete namespaces#_run",
            // Wildcards exclude sensitive access in every scope.
            "list secrets@r1-mine",
            "create pods/exec@r1-mine#p",
            "create roles.rbac.authorization.k8s.io@r1-mine",
        ] {
            authorize(&policy, &request(spec)).expect_err(spec);
        }
        authorize(&policy, &IMPERSONATE).unwrap_err();
        authorize(&policy, &PRIVILEGED_NAMESPACE).unwrap_err();
    }
    "get:namespaces@_run".parse::<Grant>().unwrap_err();
}

#[test]
fn denial_suggests_the_scope_only_where_it_helps() {
    for policy in [benchmark(""), load("")] {
        for (spec, expected) in [
            ("list secrets@r1-mine", "list:secrets@_run"),
            ("list secrets@other", "list:secrets@other"),
            ("patch namespaces#r1-mine", "patch:namespaces"),
        ] {
            let denied = authorize(&policy, &request(spec)).expect_err(spec);
            assert_eq!(denied.missing.unwrap().to_string(), expected);
        }
    }
}

#[test]
fn finds_the_declared_grants_that_are_missing() {
    let missing = |policy: Policy, declared: &str| {
        let declared: Vec<Grant> = declared
            .split(' ')
            .map(|text| text.parse().unwrap())
            .collect();
        let missing = merge_grants(&policy.missing_grants(&declared), 5);
        let texts: Vec<String> = missing.iter().map(ToString::to_string).collect();
        texts.join(" ")
    };
    let declared = "create:pods@_run get,list:widgets.example.com@r1-mine";
    assert_eq!(
        missing(benchmark(""), declared),
        "get,list:widgets.example.com@_run"
    );
    assert_eq!(
        missing(load("get:*.*"), declared),
        "create:pods@_run list:widgets.example.com@_run"
    );
    assert_eq!(missing(load(ALL), declared), "");
    assert_eq!(
        missing(benchmark(ALL), "list:pods get:pods@a"),
        "list:pods get:pods@a"
    );
}
