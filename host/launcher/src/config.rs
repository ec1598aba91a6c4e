//! The settings of a control plane.

use std::{collections::BTreeMap, ffi::OsString, path::PathBuf, time::Duration};

use crate::{AuditedUsers, Component, Programs};

#[derive(Clone, Debug)]
pub struct Config {
    pub programs: Programs,
    /// The components to start. etcd and kube-apiserver always start, and so does kwok if there are `nodes`.
    pub components: Vec<Component>,
    /// Flags in the form `--name=value`. A flag replaces the launcher's flag of the same name.
    pub flags: BTreeMap<Component, Vec<String>>,
    /// The client whose requests the API server logs, unless `flags` has audit flags.
    pub audited: Option<AuditedUsers>,
    /// The number of virtual nodes.
    pub nodes: u32,
    /// The only variables that the components get, besides `HOME`, `PATH` and `TMPDIR`.
    pub environment: Vec<(String, OsString)>,
    /// The base of relative paths in `flags`. The default is the control plane's own directory.
    pub working_directory: Option<PathBuf>,
    /// Receives a file `NAME.log` for each component. By default, the logs are deleted with the control plane.
    pub log_directory: Option<PathBuf>,
    /// The timeout of each wait for readiness.
    pub startup_timeout: Duration,
    /// How long a pod on a virtual node takes to start.
    pub pod_start_delay: Duration,
    /// Further YAML documents of kwok's configuration.
    pub kwok_documents: Vec<String>,
    pub etcd_proxy: Option<EtcdProxy>,
}

/// The caller's TCP proxy on loopback, between the API server and etcd.
#[derive(Clone, Copy, Debug)]
pub struct EtcdProxy {
    pub port: u16,
    /// The port to which the proxy forwards. The caller has reserved it.
    pub etcd_port: u16,
}

impl Config {
    pub fn new(programs: Programs) -> Self {
        Self {
            programs,
            components: Vec::new(),
            flags: BTreeMap::new(),
            audited: None,
            nodes: 0,
            environment: Vec::new(),
            working_directory: None,
            log_directory: None,
            startup_timeout: Duration::from_secs(180),
            pod_start_delay: Duration::ZERO,
            kwok_documents: Vec::new(),
            etcd_proxy: None,
        }
    }

    /// Whether the component starts with the control plane.
    pub fn starts(&self, component: Component) -> bool {
        match component {
            Component::Etcd | Component::ApiServer => true,
            Component::Kwok if self.nodes > 0 => true,
            _ => self.components.contains(&component),
        }
    }
}
