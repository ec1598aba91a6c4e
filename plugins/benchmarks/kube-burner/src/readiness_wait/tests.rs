use super::*;

fn object(options: Value) -> Object {
    serde_json::from_value(json!({"waitOptions": options})).unwrap()
}

fn wait_spec(api_version: &str, kind: &str, options: Value) -> Option<WaitSpec> {
    let first = json!({"apiVersion": api_version, "kind": kind, "spec": {}});
    WaitSpec::for_object(&object(options), &first, "run").unwrap()
}

#[test]
fn waits_only_for_kinds_known_to_kube_burner() {
    for (api_version, kind) in [
        ("v1", "ConfigMap"),
        ("shop.example.com/v1", "Thing"),
        ("route.openshift.io/v1", "Route"),
        ("v1", "Namespace"),
    ] {
        let spec = wait_spec(api_version, kind, json!({}));
        assert!(spec.is_none(), "{kind}");
    }
    for (kind, api_version) in KINDS {
        let readiness = wait_spec(api_version, kind, json!({}))
            .unwrap()
            .object_readiness
            .unwrap();
        assert_ne!(readiness.running, "created", "{kind}");
    }
}

#[test]
fn wait_options_set_custom_status_paths_or_target_another_kind() {
    let path = json!({"customStatusPaths": [{"key": ".phase", "value": "Done"}]});
    assert!(
        wait_spec("v1", "ConfigMap", path)
            .unwrap()
            .object_readiness
            .is_some()
    );
    let pod_options = json!({"kind": "Pod", "labelSelector": {"a": 1}});
    let WaitSpec {
        object_readiness,
        target: pods,
    } = wait_spec("v1", "ConfigMap", pod_options).unwrap();
    assert!(object_readiness.is_none());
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
fn running_pod_or_vmi_is_ready_only_with_ready_condition() {
    for kind in ["Pod", "VirtualMachineInstance"] {
        let spec = wait_spec(api_version(kind).unwrap(), kind, json!({}));
        let target = spec.unwrap().target;
        let fields = |ready: &'static str| {
            move |path: &str| match path {
                "/status/phase" => Some(json!("Running")),
                _ => Some(json!(ready)),
            }
        };
        assert!(target.is_ready(&fields("True")) && !target.is_ready(&fields("False")));
    }
}

#[test]
fn deployment_is_ready_when_ready_replicas_equal_desired() {
    let target = wait_spec("apps/v1", "Deployment", json!({}))
        .unwrap()
        .target;
    let is_ready = |desired: u64, ready: Option<u64>| {
        target.is_ready(&|path| match path {
            "/spec/replicas" => Some(desired.into()),
            READY_REPLICAS => ready.map(Value::from),
            "/status/availableReplicas" => None,
            _ => Some(json!(1)),
        })
    };
    assert!(is_ready(2, Some(2)) && is_ready(0, None));
    assert!(!is_ready(2, Some(1)) && !is_ready(2, Some(3)) && !is_ready(1, None));
}
