use serde_json::json;

use super::*;

fn node() -> NodeInfo {
    NodeInfo::from_node(&json!({
        "metadata": {"name": "n", "labels": {"zone": "a", "size": "5"}},
        "spec": {"taints": [{"key": "k", "value": "v", "effect": "NoSchedule"}]},
    }))
}

fn fits(spec: &Value) -> bool {
    Constraints::from_pod_spec(spec)
        .unschedulable_reason(&node())
        .is_none()
}

#[test]
fn tainted_node_requires_matching_toleration() {
    assert!(!fits(&json!({})));
    for toleration in [
        json!({"operator": "Exists"}),
        json!({"key": "k", "operator": "Exists"}),
        json!({"key": "k", "value": "v", "effect": "NoSchedule"}),
        json!({"key": "k", "operator": "Equal", "value": "v"}),
    ] {
        assert!(fits(&json!({"tolerations": [toleration]})), "{toleration}");
    }
    for toleration in [
        json!({"key": "other", "operator": "Exists"}),
        json!({"key": "k", "value": "w"}),
        json!({"key": "k", "operator": "Exists", "effect": "NoExecute"}),
    ] {
        assert!(!fits(&json!({"tolerations": [toleration]})), "{toleration}");
    }
}

#[test]
fn evaluates_node_selector_and_affinity_operators() {
    let fits_ignoring_taints = |mut spec: Value| {
        spec["tolerations"] = json!([{"operator": "Exists"}]);
        fits(&spec)
    };
    assert!(fits_ignoring_taints(json!({"nodeSelector": {"zone": "a"}})));
    assert!(!fits_ignoring_taints(
        json!({"nodeSelector": {"zone": "b"}})
    ));
    let affinity = |expression: Value| {
        fits_ignoring_taints(
            json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [{"matchExpressions": [expression]}],
            }}}}),
        )
    };
    assert!(affinity(
        json!({"key": "zone", "operator": "In", "values": ["a", "b"]})
    ));
    assert!(!affinity(
        json!({"key": "zone", "operator": "NotIn", "values": ["a"]})
    ));
    assert!(affinity(
        json!({"key": "none", "operator": "NotIn", "values": ["a"]})
    ));
    assert!(affinity(json!({"key": "zone", "operator": "Exists"})));
    assert!(!affinity(
        json!({"key": "zone", "operator": "DoesNotExist"})
    ));
    assert!(affinity(
        json!({"key": "size", "operator": "Gt", "values": ["4"]})
    ));
    assert!(!affinity(json!({"key": "zone", "operator": "Near"})));
}

#[test]
fn node_affinity_on_metadata_name_pins_pod_to_one_node() {
    let spec = |name: &str| {
        json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]}],
    }}}, "tolerations": [{"operator": "Exists"}]})
    };
    assert_eq!(pinned_node(&spec("n")).as_deref(), Some("n"));
    assert_eq!(pinned_node(&json!({})), None);
    assert!(fits(&spec("n")));
    assert!(!fits(&spec("m")));
}
