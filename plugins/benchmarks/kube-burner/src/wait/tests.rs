use super::*;

fn object(options: Value) -> Object {
    serde_json::from_value(json!({"waitOptions": options})).unwrap()
}

fn waits(api_version: &str, kind: &str, options: Value) -> Option<Wait> {
    let first = json!({"apiVersion": api_version, "kind": kind, "spec": {}});
    Wait::of(&object(options), &first, "run").unwrap()
}

#[test]
fn kinds_that_kube_burner_does_not_know_are_not_waited_for() {
    for (api_version, kind) in [
        ("v1", "ConfigMap"),
        ("shop.example.com/v1", "Thing"),
        ("route.openshift.io/v1", "Route"),
        ("v1", "Namespace"),
    ] {
        let waits = waits(api_version, kind, json!({}));
        assert!(waits.is_none(), "{kind}");
    }
    for (kind, api_version) in KINDS {
        let readiness = waits(api_version, kind, json!({})).unwrap().own.unwrap();
        assert!(!readiness.is_mere_data(), "{kind}");
    }
}

#[test]
fn what_is_asked_for_is_waited_for() {
    let path = json!({"customStatusPaths": [{"key": ".phase", "value": "Done"}]});
    assert!(waits("v1", "ConfigMap", path).unwrap().own.is_some());
    let others = json!({"kind": "Pod", "labelSelector": {"a": 1}});
    let Wait { own, awaited: pods } = waits("v1", "ConfigMap", others).unwrap();
    assert!(own.is_none());
    assert_eq!(
        (pods.kind.to_string(), &*pods.selector),
        ("v1 Pod".to_owned(), "kube-burner.io/runid=run,a=1")
    );
    let fields = |phase: &'static str| {
        move |path: &str| match path {
            "/status/phase" => Some(json!(phase)),
            _ => Some(json!("True")),
        }
    };
    assert!(pods.is_ready(&fields("Running")) && !pods.is_ready(&fields("Pending")));
}

#[test]
fn what_was_ready_must_still_be() {
    for kind in ["Pod", "VirtualMachineInstance"] {
        let own = waits(api_version(kind).unwrap(), kind, json!({}));
        let own = own.unwrap().awaited;
        let fields = |ready: &'static str| {
            move |path: &str| match path {
                "/status/phase" => Some(json!("Running")),
                _ => Some(json!(ready)),
            }
        };
        assert!(own.is_ready(&fields("True")) && !own.is_ready(&fields("False")));
    }
}

#[test]
fn a_deployment_has_as_many_ready_pods_as_it_asks_for() {
    let awaited = waits("apps/v1", "Deployment", json!({})).unwrap().awaited;
    let is_ready = |wanted: u64, ready: Option<u64>| {
        awaited.is_ready(&|path| match path {
            "/spec/replicas" => Some(wanted.into()),
            READY_REPLICAS => ready.map(Value::from),
            "/status/availableReplicas" => None,
            _ => Some(json!(1)),
        })
    };
    assert!(is_ready(2, Some(2)) && is_ready(0, None));
    assert!(!is_ready(2, Some(1)) && !is_ready(2, Some(3)) && !is_ready(1, None));
}
