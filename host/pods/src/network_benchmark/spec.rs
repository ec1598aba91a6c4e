//! The settings of a network benchmark in a cluster.

use std::{collections::BTreeMap, fmt, fs, io, path::Path, str::FromStr, time::Duration};

use kperf_cluster::{PodUser, RunId};
use serde_json::Value;

use super::node_selection::SelectedNode;
use crate::manifest_fragments::{NamespaceError, check_namespace};

const CA_FILE: &str = "ca.pem";
/// File names in [`Credentials`]. Each side gets the CA, and the files that start with its own name.
const CREDENTIAL_FILES: [&str; 5] = [
    CA_FILE,
    "orchestrator.pem",
    "orchestrator.key",
    "worker.pem",
    "worker.key",
];

/// Maximum size of a plugin component: base64 makes it larger, and the ConfigMap can hold 1 MiB in total.
const MAX_PLUGIN_BYTES: usize = 740 << 10;

/// Certificates and keys of orchestrator and workers in PEM format, by file name.
#[derive(Clone, Default)]
pub struct Credentials(BTreeMap<&'static str, Vec<u8>>);

// Print only the file names, because the files contain private keys.
impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl Credentials {
    /// Reads `ca.pem`, `orchestrator.pem`, `orchestrator.key`, `worker.pem` and `worker.key`.
    pub fn from_directory(directory: &Path) -> io::Result<Self> {
        CREDENTIAL_FILES
            .into_iter()
            .map(|name| {
                let path = directory.join(name);
                let with_path = |error: io::Error| {
                    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
                };
                Ok((name, fs::read(&path).map_err(with_path)?))
            })
            .collect::<io::Result<_>>()
            .map(Self)
    }

    /// Creates the same files, each with `text` as its content. Used to print objects without their secrets.
    pub fn placeholder(text: &str) -> Self {
        let file = |name| (name, text.as_bytes().to_vec());
        Self(CREDENTIAL_FILES.into_iter().map(file).collect())
    }

    /// Returns the files for one side, without the other side's private key. `component` is `orchestrator` or `worker`.
    pub(crate) fn files_for<'a>(
        &'a self,
        component: &'a str,
    ) -> impl Iterator<Item = (&'static str, &'a [u8])> {
        self.0
            .iter()
            .filter(move |(name, _)| **name == CA_FILE || name.starts_with(component))
            .map(|(name, bytes)| (*name, bytes.as_slice()))
    }
}

/// A port of a tool that is known before the tool is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolPort {
    /// At most 15 lower-case letters, digits and `-`. Starts with a protocol name that Istio recognises: `tcp-iperf3`,
    /// `http-echo`.
    pub name: String,
    pub port: u16,
    /// `TCP` or `UDP`.
    pub protocol: String,
}

/// The network path between client and server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskPath {
    /// From pod to pod via the server pod's IP: measures only the pod network.
    Pod,
    /// From pod to pod via the name of the server's Service: measures the pod network and the Service implementation.
    Service,
    /// Between host network pods, bypassing the pod network, as a baseline.
    Host,
}

impl TaskPath {
    pub const ALL: [Self; 3] = [Self::Pod, Self::Service, Self::Host];

    /// The name in flags and results.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pod => "pod",
            Self::Service => "service",
            Self::Host => "host",
        }
    }
}

impl fmt::Display for TaskPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for TaskPath {
    type Err = SpecError;

    fn from_str(text: &str) -> Result<Self, SpecError> {
        Self::ALL
            .into_iter()
            .find(|path| path.as_str() == text)
            .ok_or_else(|| SpecError::Path(text.chars().take(100).collect()))
    }
}

#[derive(Clone, Debug)]
pub struct LaunchSpec {
    pub run: RunId,
    /// The namespace, which is created for the run and deleted with it.
    pub namespace: String,
    /// Name of a tool that is part of the orchestrator's image, such as `iperf3-tcp`.
    pub benchmark: String,
    /// The component of a tool that is not part of the image. `benchmark` is then only a name.
    pub plugin: Option<Vec<u8>>,
    /// Additional programs that workers may run.
    pub programs: Vec<String>,
    /// Container image with `kperf-host`, for the orchestrator.
    pub orchestrator_image: String,
    /// Container image with `kperf-host` and the tools, for the workers.
    pub worker_image: String,
    /// `Always`, `IfNotPresent` or `Never`; empty selects the cluster's default.
    pub image_pull_policy: String,
    /// Content of the benchmark's configuration file.
    pub config: String,
    /// Nodes for the workers. One of them also runs the orchestrator.
    pub nodes: Vec<SelectedNode>,
    /// Number of workers on each node, for each of the measured networks. With two or more, pairs on the same node are
    /// measured too.
    pub workers_per_node: usize,
    pub credentials: Credentials,
    /// Ports of the tool; empty if the tool chooses them at run time.
    pub ports: Vec<ToolPort>,
    /// Network paths to measure, at least one.
    pub paths: Vec<TaskPath>,
    /// Whether Istio injects a sidecar into each pod.
    pub inject: bool,
    /// Why the tool does not work with sidecars; empty if it does.
    pub mesh_refused: String,
    /// Tolerations of all pods, as in a manifest.
    pub tolerations: Vec<Value>,
    /// CPU request of a worker, as in a manifest; empty sets none.
    pub worker_cpu: String,
    /// Memory request of a worker, as in a manifest; empty sets none.
    pub worker_memory: String,
    /// Whether the pods specify their user; see [`crate::discover_pod_user`].
    pub pod_user: PodUser,
    pub orchestrator_port: u16,
    /// Maximum duration of the whole run, from the start of the orchestrator.
    pub deadline: Duration,
    /// Timeout for each of these waits: worker registration, start of a task, final cleanup.
    pub timeout: Duration,
    /// Whether to keep the objects at the end instead of deleting them.
    pub keep: bool,
}

/// Invalid or contradictory settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    #[error(
        "--inject cannot be used with {benchmark}: {reason}, and Istio's sidecars would block them; use iperf3-tcp, fortio-tcp or fortio-http, or omit --inject"
    )]
    InjectUnsupported { benchmark: String, reason: String },
    #[error(
        "{benchmark} cannot be measured through Services: the benchmark chooses its ports at run time, but a Service needs fixed ports; remove `service` from --path"
    )]
    ServiceNeedsPorts { benchmark: String },
    #[error(
        "--inject cannot be used with the host network: Istio injects no sidecar into host network pods; remove `host` from --path"
    )]
    InjectNeedsPodNetwork,
    #[error("unknown network path {0:?}: expected pod, service or host")]
    Path(String),
    #[error("no network path selected; specify one or more of pod, service and host")]
    NoPath,
    #[error(
        "the plugin's size is {}, which exceeds the limit of {} for a ConfigMap; build it in release mode with `strip = true`", kperf_text::bytes(*bytes as u64), kperf_text::bytes(*max_bytes as u64)
    )]
    PluginTooLarge { bytes: usize, max_bytes: usize },
    #[error(
        "a network benchmark needs at least 2 workers (on the same node or on different nodes), got {0}"
    )]
    TooFewWorkers(usize),
    #[error(transparent)]
    Namespace(#[from] NamespaceError),
}

impl LaunchSpec {
    /// Validates all settings, including the number of nodes.
    pub fn validate(&self) -> Result<(), SpecError> {
        self.validate_settings()?;
        if self.workers_per_network() < 2 {
            return Err(SpecError::TooFewWorkers(self.workers_per_network()));
        }
        Ok(())
    }

    /// Validates the settings that are known before nodes are selected.
    pub fn validate_settings(&self) -> Result<(), SpecError> {
        let benchmark = || self.benchmark.clone();
        check_namespace(&self.namespace)?;
        if self.paths.is_empty() {
            return Err(SpecError::NoPath);
        }
        if self.inject && !self.mesh_refused.is_empty() {
            return Err(SpecError::InjectUnsupported {
                benchmark: benchmark(),
                reason: self.mesh_refused.clone(),
            });
        }
        if self.inject && self.has_host_network() {
            return Err(SpecError::InjectNeedsPodNetwork);
        }
        if let Some(plugin) = &self.plugin
            && plugin.len() > MAX_PLUGIN_BYTES
        {
            return Err(SpecError::PluginTooLarge {
                bytes: plugin.len(),
                max_bytes: MAX_PLUGIN_BYTES,
            });
        }
        if self.paths.contains(&TaskPath::Service) && self.ports.is_empty() {
            return Err(SpecError::ServiceNeedsPorts {
                benchmark: benchmark(),
            });
        }
        Ok(())
    }

    pub(crate) fn workers_per_network(&self) -> usize {
        self.nodes.len() * self.workers_per_node
    }

    pub(crate) fn has_pod_network(&self) -> bool {
        self.paths.iter().any(|path| *path != TaskPath::Host)
    }

    pub(crate) fn has_host_network(&self) -> bool {
        self.paths.contains(&TaskPath::Host)
    }
}
