use serde_json::json;

use super::*;

fn node(name: &str, ready: &str, spec: Value) -> Value {
    json!({
        "metadata": {"name": name, "labels": {ZONE_LABEL: "z1"}},
        "spec": spec,
        "status": {"conditions": [{"type": "Ready", "status": ready}]},
    })
}

#[test]
fn excludes_cordoned_unready_and_tainted_nodes_with_reasons() {
    let taint = json!({"taints": [{"key": "gpu", "value": "yes", "effect": "NoSchedule"}]});
    let soft = json!({"taints": [{"key": "old", "effect": "PreferNoSchedule"}]});
    let nodes = [
        node("d", "True", taint.clone()),
        node("b", "True", json!({"unschedulable": true})),
        node("c", "Unknown", json!({})),
        node("a", "True", soft),
    ];
    let selection = select_nodes(&nodes, &[]);
    assert_eq!(
        selection.nodes,
        [SelectedNode {
            name: "a".into(),
            zone: "z1".into()
        }]
    );
    let message = selection
        .require_at_least(2, "pool=x")
        .unwrap_err()
        .to_string();
    assert_eq!(
        message,
        "a network benchmark needs at least 2 nodes, but only a with the labels \"pool=x\" can be used; \
         b is cordoned; c is not ready; d is tainted gpu=yes:NoSchedule; \
         add these labels to nodes, or select other nodes with --node-labels (empty selects all nodes)"
    );
    for (toleration, expected) in [
        (json!({"operator": "Exists"}), 2),
        (json!({"key": "gpu", "operator": "Exists"}), 2),
        (
            json!({"key": "gpu", "value": "yes", "effect": "NoSchedule"}),
            2,
        ),
        (json!({"key": "gpu", "value": "no"}), 1),
        (
            json!({"key": "gpu", "value": "yes", "effect": "NoExecute"}),
            1,
        ),
        (json!({"value": "yes"}), 1),
    ] {
        let selection = select_nodes(&nodes, std::slice::from_ref(&toleration));
        assert_eq!(selection.nodes.len(), expected, "{toleration}");
    }
    let no_nodes = select_nodes(&[], &[])
        .require_at_least(1, "")
        .unwrap_err()
        .to_string();
    assert!(no_nodes.contains("none in the cluster"), "{no_nodes}");
}
