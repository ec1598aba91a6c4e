//! The pod in which a measurement runs its commands.

use kperf_sdk::benchmark::prelude::*;

const TIMEOUT_NS: u64 = 300_000_000_000;

/// Starts a pod in a namespace of its own, unless it is there, and returns it when it runs. Its container has its name.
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
            // A proxy that has started again has lost its plan, and would be waited for in vain.
            "restartPolicy": "Never",
            "containers": [{
                "name": name,
                "image": image,
                "command": command,
                "securityContext": {
                    "allowPrivilegeEscalation": false,
                    "capabilities": {"drop": ["ALL"]},
                    "runAsNonRoot": true,
                    "runAsUser": 1000,
                    "seccompProfile": {"type": "RuntimeDefault"},
                },
            }],
        },
    });
    cluster::apply(&pod.to_string())?;
    let mut pods = workload::running_pods(namespace, 1, TIMEOUT_NS)?;
    Ok(pods.pop().unwrap_or_default())
}
