use serde_json::json;

use super::*;

#[test]
fn what_holds_is_said() {
    let at = "2026-01-01T00:00:00Z";
    for (metadata, holding) in [
        (json!({}), "not deleted yet"),
        (json!({"finalizers": ["a"]}), "not deleted yet"),
        (json!({"deletionTimestamp": at}), "terminating"),
        (
            json!({"deletionTimestamp": at, "finalizers": ["x.io/a"]}),
            "waiting for finalizer x.io/a",
        ),
        (
            json!({"deletionTimestamp": at, "finalizers": ["a", "b"]}),
            "waiting for finalizers a, b",
        ),
    ] {
        assert_eq!(Found::new(&metadata).holding, holding);
    }
    let namespace = json!({
        "metadata": {"deletionTimestamp": at},
        "status": {"conditions": [
            {"type": "NamespaceDeletionDiscoveryFailure", "status": "False", "message": "fine"},
            {"type": "NamespaceFinalizersRemaining", "status": "True", "message": "x.io/a in 1 instances"},
        ]},
    });
    assert_eq!(what_holds(&namespace), "x.io/a in 1 instances");
}
