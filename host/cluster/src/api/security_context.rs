//! Makes pods comply with the Pod Security level `restricted`.

use serde_json::{Value, json};

/// The `nonroot` user of distroless images. Any non-root user would work.
const NONROOT_UID: u32 = 65532;

/// Adds the security context that the Pod Security level `restricted` requires to a pod spec. The containers then run
/// as a user that owns none of the image's files.
pub fn set_restricted_security_context(pod: &mut Value) {
    pod["securityContext"] = json!({
        "runAsNonRoot": true,
        "runAsUser": NONROOT_UID,
        "runAsGroup": NONROOT_UID,
        "fsGroup": NONROOT_UID,
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    let containers = pod["containers"].as_array_mut();
    for container in containers.into_iter().flatten() {
        let context = &mut container["securityContext"];
        context["allowPrivilegeEscalation"] = json!(false);
        context["capabilities"] = json!({"drop": ["ALL"]});
    }
}
