//! The components of a control plane.

use std::fmt;

/// A control plane component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Component {
    /// The store behind the API server.
    Etcd,
    ApiServer,
    /// The controllers: Deployments, Jobs, service accounts, garbage collection and so on.
    ControllerManager,
    /// Assigns pods to nodes.
    Scheduler,
    /// Simulates the kubelets of virtual nodes.
    Kwok,
    /// HAProxy, in front of the API servers of an [`HaControlPlane`](crate::HaControlPlane).
    LoadBalancer,
}

impl Component {
    /// All components that are built from Go modules, in start order.
    pub const ALL: [Self; 5] = [
        Self::Etcd,
        Self::ApiServer,
        Self::ControllerManager,
        Self::Scheduler,
        Self::Kwok,
    ];

    /// The file name of the component's binary.
    pub fn program(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Kwok => "kwok",
            Self::LoadBalancer => "haproxy",
        }
    }

    /// The Go package that the binary is built from, if any.
    pub(crate) fn package(self) -> Option<&'static str> {
        Some(match self {
            Self::Etcd => "go.etcd.io/etcd/server/v3",
            Self::ApiServer => "k8s.io/kubernetes/cmd/kube-apiserver",
            Self::ControllerManager => "k8s.io/kubernetes/cmd/kube-controller-manager",
            Self::Scheduler => "k8s.io/kubernetes/cmd/kube-scheduler",
            Self::Kwok => "sigs.k8s.io/kwok/cmd/kwok",
            Self::LoadBalancer => return None,
        })
    }
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.program())
    }
}
