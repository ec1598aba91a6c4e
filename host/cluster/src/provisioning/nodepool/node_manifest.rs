//! Builds the manifest of a virtual node.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Node, NodeSpec, NodeStatus, NodeSystemInfo, Taint},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use serde_json::Value;

use super::{
    names::{CONTROLLER_LABEL, POOL_LABEL, TAINT_KEY, TAINT_VALUE, TYPE_LABEL, TYPE_VALUE},
    spec::PoolSpec,
};
use crate::api::typed_objects::{IntoJson as _, object_meta, string_map};

/// Builds the node at `index`. It matches kperf's nodes, plus a label for the controller that simulates it.
pub(super) fn manifest(spec: &PoolSpec, index: u32) -> Value {
    let name = spec.node_name(index);
    let mut labels = string_map(&[
        ("beta.kubernetes.io/arch", "amd64"),
        ("beta.kubernetes.io/os", "linux"),
        ("kubernetes.io/arch", "amd64"),
        ("kubernetes.io/hostname", &name),
        ("kubernetes.io/os", "linux"),
        ("kubernetes.io/role", "agent"),
        ("node-role.kubernetes.io/agent", ""),
        (
            "node.kubernetes.io/exclude-from-external-load-balancers",
            "true",
        ),
        // Without this label, the state of virtual nodes would affect the eviction rate for failed real nodes.
        ("node.kubernetes.io/exclude-disruption", "true"),
        ("kubernetes.azure.com/managed", "false"),
    ]);
    labels.extend(spec.node_labels.clone());
    // Set these labels last, so that user labels cannot override them: nodes are looked up by them.
    labels.extend(string_map(&[
        (TYPE_LABEL, TYPE_VALUE),
        (POOL_LABEL, &spec.name),
        (CONTROLLER_LABEL, &spec.controller_name(index)),
    ]));
    Node {
        metadata: ObjectMeta {
            annotations: Some(string_map(&[
                ("node.alpha.kubernetes.io/ttl", "0"),
                ("kwok.x-k8s.io/node", "fake"),
                ("kwok.x-k8s.io/manage", &name),
            ])),
            ..object_meta(None, &name, labels)
        },
        spec: Some(NodeSpec {
            taints: Some(vec![Taint {
                key: TAINT_KEY.to_owned(),
                value: Some(TAINT_VALUE.to_owned()),
                effect: "NoSchedule".to_owned(),
                ..Taint::default()
            }]),
            provider_id: Some(spec.shared_provider_id.clone()).filter(|id| !id.is_empty()),
            ..NodeSpec::default()
        }),
        status: Some(status(spec)),
    }
    .into_json()
}

fn status(spec: &PoolSpec) -> NodeStatus {
    let capacity = || {
        BTreeMap::from([
            ("cpu".to_owned(), Quantity(spec.cpu.to_string())),
            (
                "memory".to_owned(),
                Quantity(format!("{}Gi", spec.memory_gib)),
            ),
            ("pods".to_owned(), Quantity(spec.max_pods.to_string())),
        ])
    };
    NodeStatus {
        allocatable: Some(capacity()),
        capacity: Some(capacity()),
        node_info: Some(NodeSystemInfo {
            architecture: "amd64".to_owned(),
            container_runtime_version: "kwok".to_owned(),
            kube_proxy_version: "fake".to_owned(),
            kubelet_version: "fake".to_owned(),
            operating_system: "linux".to_owned(),
            ..NodeSystemInfo::default()
        }),
        ..NodeStatus::default()
    }
}

#[cfg(test)]
mod tests;
