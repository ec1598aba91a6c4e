//! The control plane that a test uses: either started locally or an existing cluster.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use nix::sys::signal::Signal;

use crate::{
    Client, Component, Options, Source, kubeconfig,
    local_supervisor::{ApiServerReplica, LocalControlPlane},
};

/// A Kubernetes control plane to test against. Its child processes are killed when it is dropped or when this process
/// exits.
pub struct ControlPlane(Kind);

enum Kind {
    Existing { kubeconfig: PathBuf, url: String },
    Local(Box<LocalControlPlane>),
}

impl ControlPlane {
    /// Starts a control plane, or uses the existing cluster that the environment selects.
    pub fn start(options: Options) -> anyhow::Result<Self> {
        match Source::find(&options.components).map_err(anyhow::Error::msg)? {
            Source::Existing(kubeconfig) => {
                if let Some(reason) = options.unsupported_on_existing_cluster() {
                    bail!(reason);
                }
                Self::existing(kubeconfig)
            }
            Source::Programs(programs) => Ok(Self(Kind::Local(Box::new(
                LocalControlPlane::start(programs, options)?,
            )))),
        }
    }

    fn existing(kubeconfig: PathBuf) -> anyhow::Result<Self> {
        let url = kubeconfig::read_url(&kubeconfig)?;
        Ok(Self(Kind::Existing { kubeconfig, url }))
    }

    pub(crate) fn local(&self) -> anyhow::Result<&LocalControlPlane> {
        match &self.0 {
            Kind::Local(local) => Ok(local),
            Kind::Existing { .. } => {
                bail!("this operation is not supported on an existing cluster")
            }
        }
    }

    /// Whether this is an existing cluster, which no test may stop, restart or seed.
    pub fn is_external(&self) -> bool {
        matches!(self.0, Kind::Existing { .. })
    }

    /// The admin kubeconfig. For a local control plane it has a client certificate.
    pub fn kubeconfig(&self) -> PathBuf {
        match &self.0 {
            Kind::Local(local) => local.kubeconfig("admin"),
            Kind::Existing { kubeconfig, .. } => kubeconfig.clone(),
        }
    }

    /// Writes a kubeconfig with a new certificate for a user in at most two groups. Without a role binding, RBAC allows
    /// the user only discovery. A second call for the same user overwrites the file.
    pub fn kubeconfig_for_user(&self, user: &str, groups: &[&str]) -> anyhow::Result<PathBuf> {
        let local = self.local()?;
        local.write_kubeconfig(&format!("user-{user}"), &local.launched.user(user, groups)?)
    }

    /// Writes an admin kubeconfig that uses [`Self::token`] instead of a certificate.
    pub fn kubeconfig_with_token(&self) -> anyhow::Result<PathBuf> {
        let local = self.local()?;
        local.write_kubeconfig("token", &local.token_connection(&local.token))
    }

    /// An admin bearer token; `None` for an existing cluster.
    pub fn token(&self) -> Option<&str> {
        self.local().ok().map(|local| local.token.as_str())
    }

    /// The URL of the API server.
    pub fn url(&self) -> &str {
        match &self.0 {
            Kind::Local(local) => local.launched.url(),
            Kind::Existing { url, .. } => url,
        }
    }

    /// The certificate of the CA that signed the API server's certificate; `None` for an existing cluster.
    pub fn ca_file(&self) -> Option<PathBuf> {
        self.local().ok().map(LocalControlPlane::ca_file)
    }

    /// The directory with the control plane's logs and other files; `None` for an existing cluster.
    pub fn directory(&self) -> Option<&Path> {
        self.local().ok().map(|local| local.launched.directory())
    }

    /// A client with admin permissions.
    pub fn client(&self) -> anyhow::Result<&Client> {
        Ok(&self.local()?.client)
    }

    /// A component's log so far, across restarts.
    pub fn logs(&self, component: Component) -> anyhow::Result<String> {
        let path = self
            .local()?
            .launched
            .log_directory()
            .join(format!("{component}.log"));
        let bytes = fs::read(&path).with_context(|| format!("{component} has no log"))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Freezes etcd with SIGSTOP: connections stay open but get no response.
    pub fn pause_etcd(&self) -> anyhow::Result<()> {
        self.local()?.pause(Component::Etcd)
    }

    /// Resumes etcd with SIGCONT.
    pub fn resume_etcd(&self) -> anyhow::Result<()> {
        self.local()?.signal(Component::Etcd, Signal::SIGCONT)
    }

    /// Stops the API server gracefully, as an upgrade would, and waits for it to exit.
    pub fn stop_api_server(&mut self) -> anyhow::Result<()> {
        self.local()?.stop_api_server()
    }

    /// Kills the API server, as a crash would, and waits for it to exit.
    pub fn kill_api_server(&mut self) -> anyhow::Result<()> {
        self.local()?.kill_api_server()
    }

    /// Restarts the API server on the same port and waits until it is ready.
    pub fn start_api_server(&mut self) -> anyhow::Result<()> {
        self.local()?.start_api_server()
    }

    /// Starts another API server with the same etcd, certificates and flags, and waits until it is ready.
    pub fn start_api_server_replica(&self) -> anyhow::Result<ApiServerReplica> {
        self.local()?.start_api_server_replica(&[])
    }

    /// The API server's port on loopback.
    pub fn port(&self) -> anyhow::Result<u16> {
        Ok(self.local()?.launched.port(Component::ApiServer))
    }

    /// The PID of a running component.
    pub fn process_id(&self, component: Component) -> anyhow::Result<u32> {
        self.local()?.process_id(component)
    }

    /// The PIDs of the started components, all of which must be gone after the control plane is dropped.
    pub fn process_ids(&self) -> Vec<u32> {
        let components = self.local().map(|local| local.launched.components());
        components
            .into_iter()
            .flatten()
            .map(|info| info.pid)
            .collect()
    }

    /// Fails with its last log lines if a component has exited unexpectedly.
    pub fn ensure_running(&self) -> anyhow::Result<()> {
        let launched = &self.local()?.launched;
        launched
            .ensure_running()
            .with_context(|| launched.log_tails())
    }
}
