//! Builds the manifest of a data set member.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_splitmix::SplitMix64;
use serde_json::{Value, json};

use super::{DataKind, DataSpec};
use crate::provisioning::nodepool::{TAINT_KEY, TYPE_LABEL, TYPE_VALUE};

/// Builds a member's manifest. The payload depends only on the set name and the index, so a set is reproducible.
pub(super) fn manifest(spec: &DataSpec, index: u64) -> Value {
    let kind = spec.kind;
    let mut object = json!({
        "apiVersion": kind.api_version(),
        "kind": kind.kind(),
        "metadata": {
            "name": kind.member_name(&spec.name, index),
            "namespace": spec.namespace,
            "labels": spec.labels(index),
        },
    });
    match kind {
        DataKind::ConfigMap => object["data"] = json!({"data": payload(spec, index)}),
        DataKind::Secret => {
            object["type"] = json!("Opaque");
            object["data"] = json!({"data": STANDARD.encode(payload(spec, index))});
        }
        DataKind::DaemonSet => object["spec"] = daemon_set_spec(spec, index),
        DataKind::Pod => object["spec"] = pod_spec(spec, index),
        DataKind::Event => {
            let (involved_kind, involved_name) = &spec.involved_object;
            object["involvedObject"] = json!({
                "apiVersion": "v1", "kind": involved_kind, "name": involved_name, "namespace": spec.namespace,
            });
            object["reason"] = json!(spec.reason);
            object["type"] = json!(spec.event_type);
            object["message"] = json!(payload(spec, index));
            object["source"] = json!({"component": "kperf-host"});
            object["count"] = json!(1);
        }
    }
    object
}

pub(super) fn payload_bytes(kind: DataKind, object: &Value) -> u64 {
    let text = match kind {
        DataKind::ConfigMap => &object["data"]["data"],
        // Decode the payload, because base64 adds a third to its length, plus padding.
        DataKind::Secret => {
            let text = object["data"]["data"].as_str().unwrap_or_default();
            return STANDARD.decode(text).map_or(0, |bytes| bytes.len() as u64);
        }
        DataKind::DaemonSet => return 0,
        DataKind::Pod => &object["spec"]["containers"][0]["env"][0]["value"],
        DataKind::Event => &object["message"],
    };
    text.as_str().map_or(0, |text| text.len() as u64)
}

fn daemon_set_spec(spec: &DataSpec, index: u64) -> Value {
    let labels = spec.labels(index);
    json!({
        "selector": {"matchLabels": labels},
        "template": {
            "metadata": {"labels": labels},
            "spec": virtual_node_pod_spec(),
        },
    })
}

fn pod_spec(spec: &DataSpec, index: u64) -> Value {
    let mut pod = virtual_node_pod_spec();
    pod["containers"][0]["env"] = json!([{"name": "PAYLOAD", "value": payload(spec, index)}]);
    // Without a grace period the pod is deleted immediately, even if its node is no longer simulated.
    pod["terminationGracePeriodSeconds"] = json!(0);
    if spec.is_unscheduled {
        pod["schedulerName"] = json!("nobody");
    }
    pod
}

/// A pod spec that can only be scheduled on virtual nodes.
fn virtual_node_pod_spec() -> Value {
    json!({
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{
                "matchExpressions": [{"key": TYPE_LABEL, "operator": "In", "values": [TYPE_VALUE]}],
            }],
        }}},
        "tolerations": [{"key": TAINT_KEY, "operator": "Exists", "effect": "NoSchedule"}],
        "containers": [{"name": "fake-container", "image": "fake-image"}],
    })
}

/// Generates pseudo-random letters, which compress poorly.
fn payload(spec: &DataSpec, index: u64) -> String {
    const ALPHABET: &[u8; 64] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijkl";
    // FNV-1a gives the same seed on every machine.
    let seed = spec
        .name
        .bytes()
        .chain(index.to_le_bytes())
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
    let mut random = SplitMix64::new(seed);
    let size = usize::try_from(spec.size).unwrap_or_default();
    let mut text = String::with_capacity(size);
    while text.len() < size {
        let mut bits = random.next_u64();
        // Each random number yields ten letters of six bits.
        for _ in 0..10.min(size - text.len()) {
            text.push(char::from(ALPHABET[usize::from(bits as u8 & 63)]));
            bits >>= 6;
        }
    }
    text
}

#[cfg(test)]
mod tests;
