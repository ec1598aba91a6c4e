use serde_json::json;

use super::*;

fn listed(metadata: &Value) -> ListedObject {
    ListedObject::new(&RunId::none(), metadata)
}

#[test]
fn describes_why_deletion_is_pending() {
    let timestamp = "2026-01-01T00:00:00Z";
    for (metadata, expected) in [
        (json!({}), "not deleted yet"),
        (json!({"finalizers": ["a"]}), "not deleted yet"),
        (json!({"deletionTimestamp": timestamp}), "terminating"),
        (
            json!({"deletionTimestamp": timestamp, "finalizers": ["x.io/a"]}),
            "waiting for finalizer x.io/a",
        ),
        (
            json!({"deletionTimestamp": timestamp, "finalizers": ["a", "b"]}),
            "waiting for finalizers a, b",
        ),
    ] {
        assert_eq!(listed(&metadata).reason, expected);
    }
    let namespace = json!({
        "metadata": {"deletionTimestamp": timestamp},
        "status": {"conditions": [
            {"type": "NamespaceDeletionDiscoveryFailure", "status": "False", "message": "fine"},
            {"type": "NamespaceFinalizersRemaining", "status": "True", "message": "x.io/a in 1 instances"},
        ]},
    });
    assert_eq!(
        namespace_deletion_status(&namespace),
        "x.io/a in 1 instances"
    );
}

#[test]
fn distinguishes_custom_from_builtin_finalizers() {
    for (finalizer, is_custom) in [
        ("kubernetes.io/pvc-protection", false),
        ("customresourcecleanup.apiextensions.k8s.io", false),
        ("foregroundDeletion", false),
        ("kueue.x-k8s.io/managed", true),
        ("gateway-exists-finalizer.gateway.networking.k8s.io", true),
    ] {
        let metadata = json!({"finalizers": [finalizer]});
        assert_eq!(listed(&metadata).has_finalizer, is_custom, "{finalizer}");
    }
}

#[test]
fn namespace_waits_only_for_discovery_once_it_is_empty() {
    for (discovery, content, finalizers, expected) in [
        ("True", "False", json!([]), true),
        ("False", "False", json!([]), false),
        ("True", "True", json!([]), false),
        ("True", "Unknown", json!([]), false),
        ("True", "False", json!(["example.io/a"]), false),
    ] {
        let namespace = json!({
            "metadata": {"finalizers": finalizers}, "spec": {"finalizers": ["kubernetes"]},
            "status": {"conditions": [
                {"type": "NamespaceDeletionDiscoveryFailure", "status": discovery},
                {"type": "NamespaceContentRemaining", "status": content},
            ]},
        });
        assert_eq!(
            waits_only_for_discovery(&namespace),
            expected,
            "{namespace}"
        );
    }
}
