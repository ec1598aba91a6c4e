//! The components of a control plane.

use std::fmt;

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
}

impl Component {
    /// All components, in start order.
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
        }
    }

    /// The user of a client of the API server. The default role bindings expect the first two names.
    pub(crate) fn user(self) -> Option<&'static str> {
        match self {
            Self::ControllerManager => Some("system:kube-controller-manager"),
            Self::Scheduler => Some("system:kube-scheduler"),
            Self::Kwok => Some("kwok"),
            Self::Etcd | Self::ApiServer => None,
        }
    }
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.program())
    }
}
