//! The pods and VMIs that manifests ask for. A watch cannot show those that a controller has yet to create.

use kperf_sdk::benchmark::prelude::*;

const POD: &str = "Pod";
const VMI: &str = "VirtualMachineInstance";

const POLL_INTERVAL_MS: u64 = 20;
/// Test configs disable a threshold by setting it to an hour, so a wait that a threshold determines needs a limit.
pub const MAX_WAIT_NS: u64 = 15_000_000_000;

/// Returns the kind and the minimum number of the objects that a manifest leads to, if the label selector matches them.
pub fn from_manifest(manifest: &Value, selector: &str) -> Option<(&'static str, u64)> {
    let spec = &manifest["spec"];
    let (template, count) = (&spec["template"], |key: &str| spec[key].as_u64());
    let replicas = count("replicas").unwrap_or(1);
    let is_started = spec["running"] == true || spec["runStrategy"] == "Always";
    let (kind, object, count) = match manifest["kind"].as_str()? {
        _ if spec["paused"] == true || spec["suspend"] == true => return None,
        POD => (POD, manifest, 1),
        VMI => (VMI, manifest, 1),
        "Deployment" | "ReplicaSet" | "ReplicationController" | "StatefulSet" => {
            (POD, template, replicas)
        }
        "Job" => {
            let parallelism = count("parallelism").unwrap_or(1);
            (
                POD,
                template,
                parallelism.min(count("completions").unwrap_or(u64::MAX)),
            )
        }
        "VirtualMachine" if is_started => (VMI, template, 1),
        "VirtualMachineInstanceReplicaSet" => (VMI, template, replicas),
        _ => return None,
    };
    // Any other operator than equality counts as a mismatch, so that the number remains a minimum.
    let matches = |term: &str| {
        term.split_once('=').is_some_and(|(key, value)| {
            object["metadata"]["labels"][key.trim()] == value.trim_start_matches('=').trim()
        })
    };
    selector
        .split_terminator(',')
        .all(matches)
        .then_some((kind, count))
}

/// Waits until `count_uncreated` returns 0, or has not changed for about `limit_ns`: a controller that is slow because
/// of its rate limit is healthy.
pub fn wait(limit_ns: u64, count_uncreated: impl Fn() -> u64) -> Result<(), Failure> {
    let timeout_ns = limit_ns.clamp(crate::CATCH_UP_TIMEOUT_NS, MAX_WAIT_NS);
    let (mut uncreated, mut changed_ns) = (count_uncreated(), run::now_ns());
    while uncreated > 0 && run::now_ns() - changed_ns < timeout_ns {
        crate::background_task::sleep(POLL_INTERVAL_MS)?;
        let current = count_uncreated();
        if current < uncreated {
            (uncreated, changed_ns) = (current, run::now_ns());
        }
    }
    Ok(())
}
