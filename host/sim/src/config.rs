//! Simulator configuration.

use std::{fmt, net::SocketAddr, path::PathBuf, str::FromStr, time::Duration};

use crate::{faults::Faults, kubernetes_version::Version};

#[derive(Clone, Debug)]
pub struct SimConfig {
    /// Address to listen on; port 0 = any free port.
    pub listen: SocketAddr,
    /// Whether to serve TLS with a generated certificate. Otherwise the server speaks plain HTTP/1.1 and HTTP/2.
    pub tls: bool,
    /// Objects that are created at startup.
    pub seed_objects: Seed,
    /// Initial faults. They can be changed later with [`crate::Sim::faults`].
    pub faults: Faults,
    /// Number of threads. Connections are assigned to them round-robin.
    pub threads: usize,
    /// HTTP/2 SETTINGS_MAX_CONCURRENT_STREAMS; kube-apiserver's default is 100.
    pub max_concurrent_streams: u32,
    /// True if requests without credentials have all permissions. Otherwise they are treated as `system:anonymous`,
    /// which may read only the health and version endpoints (403 for everything else), as on a real server.
    pub open: bool,
    /// Number of changes retained per resource, for watches and paginated lists. Requests that need older changes fail
    /// with 410.
    pub history_events: usize,
    /// Number of lines in each container's log.
    pub log_lines: usize,
    /// Append all requests and their bodies to this file, in kube-apiserver's audit log format.
    pub audit_log: Option<PathBuf>,
    /// How long pods take from one phase to the next.
    pub lifecycle: Lifecycle,
    /// True to also simulate kube-controller-manager and virt-controller, which create the pods of Deployments,
    /// StatefulSets, DaemonSets, Jobs and VMs. Pods, nodes and namespaces go through their lifecycle either way.
    pub controllers: bool,
    /// The Kubernetes version that the server reports and emulates.
    pub version: Version,
}

impl Default for SimConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            tls: true,
            seed_objects: Seed::default(),
            faults: Faults::default(),
            threads: 1,
            max_concurrent_streams: 100,
            open: false,
            history_events: 20_000,
            log_lines: 1000,
            audit_log: None,
            lifecycle: Lifecycle::default(),
            controllers: true,
            version: Version::default(),
        }
    }
}

/// Delays in the lifecycle of pods (Pending, bound to a node, Running, removed after deletion) and of VMs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifecycle {
    /// Time from the creation of a pod until it is bound to a node.
    pub schedule: Duration,
    /// Time from binding until a pod is Running and Ready.
    pub start: Duration,
    /// Time from the deletion of a running pod to its removal.
    pub terminate: Duration,
    /// Time from Running to Succeeded, for pods of Jobs.
    pub complete: Duration,
    /// Time from Scheduled to Running, for VirtualMachineInstances.
    pub boot: Duration,
    /// Maximum random delay that is added to `start` and `boot`, uniformly distributed.
    pub jitter: Duration,
    /// Seed for the jitter and for generated name suffixes. The jitter depends only on the seed and the object's
    /// namespace and name, so each object has the same delay in every run.
    pub seed: u64,
}

impl Default for Lifecycle {
    fn default() -> Self {
        Self {
            schedule: Duration::from_millis(5),
            start: Duration::from_millis(50),
            terminate: Duration::from_millis(50),
            complete: Duration::from_millis(50),
            boot: Duration::from_millis(50),
            jitter: Duration::ZERO,
            seed: 0,
        }
    }
}

/// Objects that are created at startup.
///
/// Parsed from a string such as `nodes=10,namespaces=4,pods=250,configmaps=100,kubevirt=true`. All keys are optional
/// and may appear in any order; missing keys take their default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed {
    /// Number of nodes, named `node-<i>`.
    pub nodes: u32,
    /// Number of namespaces, named `ns-<i>`, in addition to the four that every cluster has.
    pub namespaces: u32,
    /// Number of pods in each `ns-<i>`, named `pod-<i>`. Pod i runs on node i mod nodes.
    pub pods: u32,
    /// Number of ConfigMaps in each `ns-<i>`, named `cm-<i>`.
    pub configmaps: u32,
    /// Number of Secrets in each `ns-<i>`, named `secret-<i>`.
    pub secrets: u32,
    /// Number of Services in each `ns-<i>`, named `svc-<i>`.
    pub services: u32,
    /// True to install KubeVirt's CustomResourceDefinitions and controllers.
    pub kubevirt: bool,
}

impl Seed {
    /// Installs every add-on that the simulator has, in addition to the APIs of Kubernetes.
    pub fn install_addons(&mut self) {
        self.kubevirt = true;
    }
}

impl Default for Seed {
    fn default() -> Self {
        Self {
            nodes: 10,
            namespaces: 4,
            pods: 250,
            configmaps: 100,
            secrets: 0,
            services: 0,
            kubevirt: false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SeedError {
    #[error(
        "unknown key {0:?} in the simulator's seed data; expected nodes, namespaces, pods, configmaps, secrets, services or kubevirt"
    )]
    UnknownKey(String),
    #[error("invalid entry {0:?} in the simulator's seed data: expected key=value")]
    InvalidEntry(String),
    #[error(
        "invalid value {key}={value} in the simulator's seed data: expected an integer from 0 to {max}"
    )]
    InvalidCount {
        key: String,
        value: String,
        max: u32,
    },
    #[error("invalid value {key}={value} in the simulator's seed data: expected true or false")]
    InvalidBool { key: String, value: String },
}

/// Maximum value of each key. More objects would fit neither in memory nor in the digits of their names.
const MAX_COUNT: u32 = 10_000_000;

impl FromStr for Seed {
    type Err = SeedError;

    fn from_str(text: &str) -> Result<Self, SeedError> {
        let mut seed = Self::default();
        for term in text.split(',').map(str::trim).filter(|t| !t.is_empty()) {
            let (key, value) = term
                .split_once('=')
                .ok_or_else(|| SeedError::InvalidEntry(term.to_owned()))?;
            let slot = match key.trim() {
                "nodes" => &mut seed.nodes,
                "namespaces" => &mut seed.namespaces,
                "pods" => &mut seed.pods,
                "configmaps" => &mut seed.configmaps,
                "secrets" => &mut seed.secrets,
                "services" => &mut seed.services,
                "kubevirt" => {
                    seed.kubevirt = value.trim().parse().map_err(|_| SeedError::InvalidBool {
                        key: key.trim().to_owned(),
                        value: value.to_owned(),
                    })?;
                    continue;
                }
                other => return Err(SeedError::UnknownKey(other.to_owned())),
            };
            *slot = value
                .trim()
                .parse()
                .ok()
                .filter(|n| *n <= MAX_COUNT)
                .ok_or_else(|| SeedError::InvalidCount {
                    key: key.trim().to_owned(),
                    value: value.to_owned(),
                    max: MAX_COUNT,
                })?;
        }
        Ok(seed)
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "nodes={},namespaces={},pods={},configmaps={},secrets={},services={}",
            self.nodes, self.namespaces, self.pods, self.configmaps, self.secrets, self.services
        )?;
        if self.kubevirt {
            f.write_str(",kubevirt=true")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
