//! Makes the pods that a benchmark defines comply with the Pod Security level `restricted`.

use kperf_sdk::benchmark::prelude::*;

/// The `nonroot` user of distroless images. Any non-root user would work.
const NONROOT_UID: u32 = 65532;

/// Returns the security context of a container whose image has a numeric non-root user.
pub fn restricted() -> Value {
    json!({
        "runAsNonRoot": true,
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    })
}

/// Returns the security context of a container whose image would run as root. OpenShift assigns a user itself, and
/// rejects a fixed user.
pub fn restricted_with_nonroot_user() -> Value {
    let mut context = restricted();
    if let (false, Some(fields)) = (is_openshift(), context.as_object_mut()) {
        fields.insert("runAsUser".to_owned(), NONROOT_UID.into());
    }
    context
}

/// A cluster whose discovery keeps failing counts as plain Kubernetes.
fn is_openshift() -> bool {
    crate::fetch("/apis/security.openshift.io").is_ok()
}
