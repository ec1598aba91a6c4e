//! The kinds of objects whose changes controllers react to.

use serde_json::Value;

use crate::resource_registry::Resource;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    Namespace,
    Node,
    Pod,
    Deployment,
    ReplicaSet,
    ReplicationController,
    PersistentVolumeClaim,
    Service,
    Ingress,
    StatefulSet,
    DaemonSet,
    Job,
    VirtualMachine,
    VirtualMachineInstance,
    VirtualMachineInstanceReplicaSet,
}

/// Columns: kind, group, plural, and name in owner references.
const TABLE: [(Kind, &str, &str, &str); 15] = [
    (Kind::Pod, "", "pods", "Pod"),
    (Kind::Node, "", "nodes", "Node"),
    (Kind::Namespace, "", "namespaces", "Namespace"),
    (Kind::Deployment, "apps", "deployments", "Deployment"),
    (Kind::ReplicaSet, "apps", "replicasets", "ReplicaSet"),
    (
        Kind::ReplicationController,
        "",
        "replicationcontrollers",
        "ReplicationController",
    ),
    (
        Kind::PersistentVolumeClaim,
        "",
        "persistentvolumeclaims",
        "PersistentVolumeClaim",
    ),
    (Kind::Service, "", "services", "Service"),
    (Kind::Ingress, "networking.k8s.io", "ingresses", "Ingress"),
    (Kind::StatefulSet, "apps", "statefulsets", "StatefulSet"),
    (Kind::DaemonSet, "apps", "daemonsets", "DaemonSet"),
    (Kind::Job, "batch", "jobs", "Job"),
    (
        Kind::VirtualMachine,
        "kubevirt.io",
        "virtualmachines",
        "VirtualMachine",
    ),
    (
        Kind::VirtualMachineInstance,
        "kubevirt.io",
        "virtualmachineinstances",
        "VirtualMachineInstance",
    ),
    (
        Kind::VirtualMachineInstanceReplicaSet,
        "kubevirt.io",
        "virtualmachineinstancereplicasets",
        "VirtualMachineInstanceReplicaSet",
    ),
];

impl Kind {
    /// The kind of a resource; `None` if no controller watches it.
    pub(crate) fn from_resource(resource: &Resource) -> Option<Self> {
        TABLE
            .iter()
            .find(|(_, group, plural, _)| resource.is(group, plural))
            .map(|(kind, ..)| *kind)
    }

    /// The kind that an owner reference refers to.
    pub(super) fn from_owner_reference(reference: &Value) -> Option<Self> {
        let name = reference["kind"].as_str()?;
        let api_version = reference["apiVersion"].as_str()?;
        let group = api_version
            .split_once('/')
            .map_or("", |(group, _version)| group);
        TABLE
            .iter()
            .find(|(_, row_group, _, kind)| *row_group == group && *kind == name)
            .map(|(kind, ..)| *kind)
    }

    /// Group and plural. All these resources exist in version v1.
    pub(super) fn resource(self) -> (&'static str, &'static str) {
        TABLE
            .iter()
            .find(|(kind, ..)| *kind == self)
            .map_or(("", ""), |(_, group, plural, _)| (group, plural))
    }

    pub(super) fn is_kubevirt(self) -> bool {
        self.resource().0 == "kubevirt.io"
    }
}
