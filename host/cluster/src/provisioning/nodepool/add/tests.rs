use serde_json::json;

use super::*;

#[test]
fn reports_why_controller_pod_is_not_running() {
    let pod = |status: Value| json!({"metadata": {"name": "a-0"}, "status": status});
    let waiting = |reason: &str| {
        let waiting = json!({"reason": reason, "message": "no such host"});
        json!({"phase": "Pending", "containerStatuses": [{"state": {"waiting": waiting}}]})
    };
    for (status, expected) in [
        (json!({"phase": "Running"}), None),
        (
            waiting("ErrImagePull"),
            Some("a-0: ErrImagePull (no such host)"),
        ),
        (waiting("ContainerCreating"), Some("a-0: Pending")),
        (json!({"phase": "Failed"}), Some("a-0: Failed")),
        (json!({}), Some("a-0: Unknown")),
    ] {
        assert_eq!(not_running_reason(&pod(status)).as_deref(), expected);
    }
}
