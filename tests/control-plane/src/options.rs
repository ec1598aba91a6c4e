//! Options of a control plane.

use std::{sync::Arc, time::Duration};

use kperf_test_support::Port;

use crate::{Component, Seed};

/// The components to start and their configuration.
#[derive(Clone, Debug)]
pub struct Options {
    pub(crate) components: Vec<Component>,
    pub(crate) api_server_flags: Vec<String>,
    pub(crate) nodes: u32,
    pub(crate) seed: Seed,
    pub(crate) startup_timeout: Duration,
    pub(crate) kubevirt: bool,
    pub(crate) local_exec: bool,
    pub(crate) pod_start_delay: Duration,
    pub(crate) dedicated: bool,
    pub(crate) etcd_proxy: Option<EtcdProxy>,
}

/// A proxy on loopback between the API servers and etcd.
#[derive(Clone, Debug)]
pub(crate) struct EtcdProxy {
    pub(crate) port: u16,
    pub(crate) etcd_port: Arc<Port>,
}

impl Options {
    /// Only etcd and kube-apiserver: objects are stored, but no controller acts on them. Pods need no service account.
    pub fn api_server() -> Self {
        Self {
            components: vec![Component::Etcd, Component::ApiServer],
            api_server_flags: Vec::new(),
            nodes: 0,
            seed: Seed::default(),
            startup_timeout: Duration::from_secs(180),
            kubevirt: false,
            local_exec: false,
            pod_start_delay: Duration::ZERO,
            dedicated: false,
            etcd_proxy: None,
        }
    }

    /// All components: Deployments create pods, which are scheduled to virtual nodes (see [`Self::nodes`]) and run.
    pub fn full() -> Self {
        Self {
            components: Component::ALL.to_vec(),
            ..Self::api_server()
        }
    }

    pub fn with(mut self, component: Component) -> Self {
        self.components.push(component);
        self.components.sort_unstable();
        self.components.dedup();
        self
    }

    /// Adds a kube-apiserver flag, such as `--goaway-chance=0.02`. It overrides the fixture's default.
    pub fn api_server_flag(mut self, flag: impl Into<String>) -> Self {
        self.api_server_flags.push(flag.into());
        self
    }

    /// Starts etcd on `etcd_port`, and connects the API servers to the caller's proxy for etcd on `port`.
    pub fn etcd_proxy(mut self, port: u16, etcd_port: Port) -> Self {
        let etcd_port = Arc::new(etcd_port);
        self.etcd_proxy = Some(EtcdProxy { port, etcd_port });
        self.dedicated()
    }

    /// Creates `count` virtual nodes and waits until they are ready. Also starts kwok.
    pub fn nodes(mut self, count: u32) -> Self {
        self.nodes = count;
        if count > 0 {
            self.with(Component::Kwok)
        } else {
            self
        }
    }

    /// Installs the KubeVirt CRDs and has kwok simulate VirtualMachineInstances. They advance through their phases to
    /// `Running`, and become `Succeeded` before they are removed. There are no launcher pods.
    pub fn kubevirt(mut self) -> Self {
        self.kubevirt = true;
        self.with(Component::Kwok)
    }

    /// Supports exec in virtual pods by running the commands on this host.
    pub fn local_exec(mut self) -> Self {
        self.local_exec = true;
        self.dedicated().with(Component::Kwok)
    }

    /// Sets how long pods take to start after they are scheduled. The default is zero.
    pub fn pod_start_delay(mut self, delay: Duration) -> Self {
        self.pod_start_delay = delay;
        self
    }

    /// Creates these objects at startup. Pods are assigned to the virtual nodes round-robin.
    pub fn seed(mut self, seed: Seed) -> Self {
        self.seed = seed;
        self
    }

    /// Sets how long the control plane may take to become ready. The default is three minutes.
    pub fn startup_timeout(mut self, startup_timeout: Duration) -> Self {
        self.startup_timeout = startup_timeout;
        self
    }

    /// Requires a control plane that no other test uses, so that the test can stop it, pause it or issue certificates.
    pub fn dedicated(mut self) -> Self {
        self.dedicated = true;
        self
    }

    pub(crate) fn has(&self, component: Component) -> bool {
        self.components.contains(&component)
    }

    /// Returns the reason why an existing cluster cannot satisfy these options, if any.
    pub(crate) fn unsupported_on_existing_cluster(&self) -> Option<&'static str> {
        if self.dedicated {
            Some("the test needs a dedicated control plane and cannot use an existing cluster")
        } else if !self.api_server_flags.is_empty() {
            Some("cannot set API server flags on an existing cluster")
        } else if self.nodes > 0 {
            Some("cannot create virtual nodes in an existing cluster")
        } else if self.pod_start_delay > Duration::ZERO {
            Some("cannot set a pod start delay on an existing cluster")
        } else if self.kubevirt {
            Some("cannot install the KubeVirt CRDs in an existing cluster")
        } else if self.seed != Seed::default() {
            Some("cannot create seed objects in an existing cluster")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn virtual_nodes_enable_kwok() {
        assert!(!Options::api_server().nodes(0).has(Component::Kwok));
        let options = Options::api_server().nodes(2);
        assert!(options.has(Component::Kwok) && !options.has(Component::Scheduler));
        assert_eq!(Options::full().nodes(2).components, Component::ALL);
    }

    #[test]
    fn rejects_options_that_would_modify_existing_cluster() {
        assert!(Options::full().unsupported_on_existing_cluster().is_none());
        assert!(
            Options::full()
                .dedicated()
                .unsupported_on_existing_cluster()
                .is_some()
        );
        assert!(
            Options::full()
                .nodes(1)
                .unsupported_on_existing_cluster()
                .is_some()
        );
        assert!(
            Options::full()
                .kubevirt()
                .unsupported_on_existing_cluster()
                .is_some()
        );
        assert!(
            Options::api_server()
                .api_server_flag("--goaway-chance=0.02")
                .unsupported_on_existing_cluster()
                .is_some()
        );
    }
}
