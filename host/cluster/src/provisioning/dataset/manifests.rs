//! Builds the manifest of a data set member.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use k8s_openapi::{
    ByteString,
    api::{
        apps::v1::{DaemonSet, DaemonSetSpec},
        core::v1::{
            ConfigMap, Container, Event, EventSource, ObjectReference, Pod, PodSpec,
            PodTemplateSpec, Secret, Toleration,
        },
    },
};
use kperf_splitmix::SplitMix64;
use serde_json::Value;

use super::{DataKind, DataSpec};
use crate::{
    api::{
        security_context::{PodUser, set_restricted_security_context},
        typed_objects::{
            IntoJson as _, env_var, match_labels, node_label_affinity, object_meta, requirement_in,
            strings, template_meta,
        },
    },
    provisioning::nodepool::{TAINT_KEY, TYPE_LABEL, TYPE_VALUE},
};

/// The security context of a set's pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodSecurity {
    Restricted,
    /// No security context, as in the sets of kperf and of earlier releases.
    Unset,
}

impl PodSecurity {
    /// Returns the setting of an existing Pod or DaemonSet.
    pub(super) fn from_member(member: &Value) -> Self {
        let pod = member.pointer("/spec/template").unwrap_or(member);
        if pod["spec"]["securityContext"]["runAsNonRoot"] == true {
            Self::Restricted
        } else {
            Self::Unset
        }
    }
}

/// Builds a member's manifest. The payload depends only on the set name and the index, so a set is reproducible.
pub(super) fn manifest(spec: &DataSpec, index: u64, security: PodSecurity) -> Value {
    let name = spec.kind.member_name(&spec.name, index);
    let metadata = object_meta(Some(&spec.namespace), &name, spec.labels(index));
    match spec.kind {
        DataKind::ConfigMap => ConfigMap {
            metadata,
            data: Some(BTreeMap::from([("data".to_owned(), payload(spec, index))])),
            ..ConfigMap::default()
        }
        .into_json(),
        DataKind::Secret => {
            let bytes = ByteString(payload(spec, index).into_bytes());
            Secret {
                metadata,
                type_: Some("Opaque".to_owned()),
                data: Some(BTreeMap::from([("data".to_owned(), bytes)])),
                ..Secret::default()
            }
            .into_json()
        }
        DataKind::DaemonSet => DaemonSet {
            metadata,
            spec: daemon_set_spec(spec, index, security),
            ..DaemonSet::default()
        }
        .into_json(),
        DataKind::Pod => Pod {
            metadata,
            spec: Some(pod_spec(spec, index, security)),
            ..Pod::default()
        }
        .into_json(),
        DataKind::Event => Event {
            metadata,
            involved_object: involved_object(spec),
            reason: Some(spec.reason.clone()),
            type_: Some(spec.event_type.clone()),
            message: Some(payload(spec, index)),
            source: Some(EventSource {
                component: Some("kperf-host".to_owned()),
                ..EventSource::default()
            }),
            count: Some(1),
            ..Event::default()
        }
        .into_json(),
    }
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

fn involved_object(spec: &DataSpec) -> ObjectReference {
    let (kind, name) = spec.involved_object.clone();
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some(kind),
        name: Some(name),
        namespace: Some(spec.namespace.clone()),
        ..ObjectReference::default()
    }
}

fn daemon_set_spec(spec: &DataSpec, index: u64, security: PodSecurity) -> DaemonSetSpec {
    DaemonSetSpec {
        selector: match_labels(spec.labels(index)),
        template: PodTemplateSpec {
            metadata: Some(template_meta(spec.labels(index))),
            spec: Some(virtual_node_pod_spec(None, security)),
        },
        ..DaemonSetSpec::default()
    }
}

fn pod_spec(spec: &DataSpec, index: u64, security: PodSecurity) -> PodSpec {
    PodSpec {
        // Without a grace period the pod is deleted immediately, even if its node is no longer simulated.
        termination_grace_period_seconds: Some(0),
        scheduler_name: spec.is_unscheduled.then(|| "nobody".to_owned()),
        ..virtual_node_pod_spec(Some(payload(spec, index)), security)
    }
}

/// A pod spec that can only be scheduled on virtual nodes.
fn virtual_node_pod_spec(payload: Option<String>, security: PodSecurity) -> PodSpec {
    let mut pod = PodSpec {
        affinity: node_label_affinity(vec![requirement_in(TYPE_LABEL, strings(&[TYPE_VALUE]))]),
        tolerations: Some(vec![Toleration {
            key: Some(TAINT_KEY.to_owned()),
            operator: Some("Exists".to_owned()),
            effect: Some("NoSchedule".to_owned()),
            ..Toleration::default()
        }]),
        containers: vec![Container {
            name: "fake-container".to_owned(),
            image: Some("fake-image".to_owned()),
            env: payload.map(|payload| vec![env_var("PAYLOAD", payload)]),
            ..Container::default()
        }],
        ..PodSpec::default()
    };
    if security == PodSecurity::Restricted {
        // Virtual nodes start no containers, so the pod needs no user on any cluster.
        set_restricted_security_context(&mut pod, PodUser::Unset);
    }
    pod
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
