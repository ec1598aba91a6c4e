//! The helper pod in which a measurement runs its commands.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

const TIMEOUT_NS: u64 = 300_000_000_000;

/// Declares the requests of [`start`], and commands in the pod.
pub(super) fn declare_requests(need: Need, namespace: &str) {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": namespace}});
    need.declare_helper("apply", [pod]);
    need.declare_exec(namespace);
}

/// Starts a pod in its own namespace unless it exists, and returns the pod once it is running. The container has the
/// pod's name.
pub(super) fn start(
    namespace: &str,
    name: &str,
    image: &str,
    command: &[&str],
) -> Result<Value, Failure> {
    cluster::create_namespace(namespace, &[])?;
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"namespace": namespace, "name": name},
        "spec": {
            "terminationGracePeriodSeconds": 0,
            // A restarted proxy has lost its plan, so waiting for it would never succeed.
            "restartPolicy": "Never",
            "containers": [{
                "name": name,
                "image": image,
                "command": command,
                "securityContext": workload::pod_security::restricted_with_nonroot_user(),
            }],
        },
    });
    cluster::apply(&pod.to_string())?;
    let mut pods = workload::wait_for_running_pods(namespace, 1, TIMEOUT_NS)?;
    Ok(pods.pop().unwrap_or_default())
}
