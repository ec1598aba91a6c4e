use super::*;
use serde_json::json;

#[test]
fn node_is_schedulable_if_ready_without_blocking_taints() {
    let ready = json!([{"type": "Ready", "status": "True"}]);
    let tainted = |key: &str, effect: &str| {
        is_schedulable(&json!({"taints": [{"key": key, "effect": effect}]}), &ready)
    };
    assert!(is_schedulable(&json!({}), &ready));
    assert!(!is_schedulable(&json!({}), &Value::Null));
    assert!(!is_schedulable(&json!({"unschedulable": true}), &ready));
    assert!(!tainted("node.kubernetes.io/not-ready", "NoSchedule"));
    assert!(tainted("node.kubernetes.io/not-ready", "PreferNoSchedule"));
    assert!(tainted(
        "node-role.kubernetes.io/control-plane",
        "NoSchedule"
    ));
    assert!(tainted("kwok.x-k8s.io/node", "NoSchedule"));
    let network = |status: &str| {
        let condition = json!({"type": "NetworkUnavailable", "status": status});
        is_schedulable(&json!({}), &json!([ready[0], condition]))
    };
    assert!(network("False") && !network("True"));
}
