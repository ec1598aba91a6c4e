use serde_json::json;

use super::*;

fn node(name: &str, pods: u64) -> Value {
    json!({
        "metadata": {"name": name, "labels": {"name": name}},
        "status": {
            "allocatable": {"pods": pods.to_string(), "cpu": "10", "memory": "1Gi"},
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    })
}

fn pod_request(cpu_milli: u64) -> ResourceAmounts {
    ResourceAmounts {
        pods: 1,
        cpu_milli,
        memory_bytes: 0,
    }
}

#[test]
fn spreads_pods_in_proportion_to_node_capacity() {
    let mut nodes = Nodes::default();
    for (name, pods) in [("small", 10), ("big", 30)] {
        assert!(nodes.set(name, Some(&node(name, pods))));
    }
    let unconstrained = Constraints::default();
    let mut pods_per_node: BTreeMap<String, usize> = BTreeMap::new();
    for _ in 0..20 {
        let name = nodes.select(&unconstrained, None, pod_request(0)).unwrap();
        nodes.reserve(&name, pod_request(0));
        *pods_per_node.entry(name.to_string()).or_default() += 1;
    }
    assert_eq!((pods_per_node["small"], pods_per_node["big"]), (5, 15));
    for _ in 20..40 {
        let name = nodes.select(&unconstrained, None, pod_request(0)).unwrap();
        nodes.reserve(&name, pod_request(0));
    }
    let message = nodes
        .select(&unconstrained, None, pod_request(0))
        .unwrap_err();
    assert_eq!(
        message,
        "0/2 nodes are available: 2 node(s) had insufficient resources."
    );
    nodes.release("big", pod_request(0));
    assert_eq!(
        &*nodes.select(&unconstrained, None, pod_request(0)).unwrap(),
        "big"
    );
    assert!(
        nodes
            .select(&unconstrained, Some("small"), pod_request(0))
            .is_err()
    );
}

#[test]
fn node_selection_reflects_node_updates() {
    let mut nodes = Nodes::default();
    let only_node_b = Constraints::from_pod_spec(&json!({"nodeSelector": {"name": "b"}}));
    nodes.set("a", Some(&node("a", 10)));
    assert!(nodes.select(&only_node_b, None, pod_request(0)).is_err());
    nodes.set("b", Some(&node("b", 10)));
    assert_eq!(
        &*nodes.select(&only_node_b, None, pod_request(0)).unwrap(),
        "b"
    );
    assert!(
        nodes
            .select(&only_node_b, None, pod_request(10_001))
            .is_err()
    );
    // An update that changes nothing relevant, such as a heartbeat.
    assert!(!nodes.set("b", Some(&node("b", 10))));
    let mut cordoned = node("b", 10);
    cordoned["spec"]["unschedulable"] = json!(true);
    assert!(nodes.set("b", Some(&cordoned)));
    assert!(nodes.select(&only_node_b, None, pod_request(0)).is_err());
    assert!(nodes.set("b", None));
    assert!(
        nodes
            .select(&only_node_b, Some("b"), pod_request(0))
            .is_err()
    );
}

#[test]
fn pod_request_combines_containers_and_init_containers() {
    let spec = json!({
        "containers": [
            {"resources": {"requests": {"cpu": "100m", "memory": "1Ki"}}},
            {"resources": {"limits": {"cpu": "1"}}},
        ],
        "initContainers": [{"resources": {"requests": {"memory": "4Ki"}}}],
    });
    let expected = ResourceAmounts {
        pods: 1,
        cpu_milli: 1100,
        memory_bytes: 4096,
    };
    assert_eq!(ResourceAmounts::requested(&spec), expected);
}
