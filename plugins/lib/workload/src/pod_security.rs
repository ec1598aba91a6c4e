//! Makes the pods that a benchmark defines comply with the Pod Security level `restricted`.

use kperf_sdk::benchmark::prelude::*;

/// The `nonroot` user of distroless images. Any non-root user would work.
const NONROOT_UID: u32 = 65532;
/// The delay before each attempt to detect OpenShift.
const DISCOVERY_DELAYS_MS: [u64; 3] = [0, 500, 2_000];
const TRANSIENT_CODES: [&str; 4] = ["throttled", "timeout", "unreachable", "failed"];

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

/// The host does not retry a call. A cluster whose discovery keeps failing counts as plain Kubernetes.
fn is_openshift() -> bool {
    for after_ms in DISCOVERY_DELAYS_MS {
        let times = cluster::CallTimes {
            after_ms,
            every_ms: 0,
        };
        let reply = cluster::Call::fetch("/apis/security.openshift.io", times)
            .and_then(|call| crate::wait_for_reply(&call));
        match reply {
            Err(failure) if TRANSIENT_CODES.contains(&failure.code.as_str()) => {}
            reply => return reply.is_ok(),
        }
    }
    false
}
