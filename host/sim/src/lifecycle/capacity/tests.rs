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

fn one(cpu_milli: u64) -> Amount {
    Amount {
        pods: 1,
        cpu_milli,
        memory_bytes: 0,
    }
}

#[test]
fn pods_spread_by_room() {
    let mut nodes = Nodes::default();
    for (name, pods) in [("small", 10), ("big", 30)] {
        assert!(nodes.set(name, Some(&node(name, pods))));
    }
    let any = Constraints::default();
    let mut on: BTreeMap<String, usize> = BTreeMap::new();
    for _ in 0..20 {
        let name = nodes.place(&any, None, one(0)).unwrap();
        nodes.occupy(&name, one(0));
        *on.entry(name.to_string()).or_default() += 1;
    }
    assert_eq!((on["small"], on["big"]), (5, 15));
    for _ in 20..40 {
        let name = nodes.place(&any, None, one(0)).unwrap();
        nodes.occupy(&name, one(0));
    }
    let why = nodes.place(&any, None, one(0)).unwrap_err();
    assert_eq!(
        why,
        "0/2 nodes are available: 2 node(s) had insufficient resources."
    );
    nodes.vacate("big", one(0));
    assert_eq!(&*nodes.place(&any, None, one(0)).unwrap(), "big");
    assert!(nodes.place(&any, Some("small"), one(0)).is_err());
}

#[test]
fn classes_follow_changes_of_nodes() {
    let mut nodes = Nodes::default();
    let picky = Constraints::read(&json!({"nodeSelector": {"name": "b"}}));
    nodes.set("a", Some(&node("a", 10)));
    assert!(nodes.place(&picky, None, one(0)).is_err());
    nodes.set("b", Some(&node("b", 10)));
    assert_eq!(&*nodes.place(&picky, None, one(0)).unwrap(), "b");
    assert!(nodes.place(&picky, None, one(10_001)).is_err());
    // An update that changes nothing relevant, such as a heartbeat.
    assert!(!nodes.set("b", Some(&node("b", 10))));
    let mut cordoned = node("b", 10);
    cordoned["spec"]["unschedulable"] = json!(true);
    assert!(nodes.set("b", Some(&cordoned)));
    assert!(nodes.place(&picky, None, one(0)).is_err());
    assert!(nodes.set("b", None));
    assert!(nodes.place(&picky, Some("b"), one(0)).is_err());
}

#[test]
fn requests_add_up() {
    let spec = json!({
        "containers": [
            {"resources": {"requests": {"cpu": "100m", "memory": "1Ki"}}},
            {"resources": {"limits": {"cpu": "1"}}},
        ],
        "initContainers": [{"resources": {"requests": {"memory": "4Ki"}}}],
    });
    let expected = Amount {
        pods: 1,
        cpu_milli: 1100,
        memory_bytes: 4096,
    };
    assert_eq!(Amount::requested(&spec), expected);
}
