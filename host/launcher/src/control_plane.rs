//! Starts, supervises and stops a control plane.

use std::{
    collections::BTreeMap,
    fs,
    path::{self, Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow, ensure};
use nix::sys::signal::Signal;
use parking_lot::Mutex;
use serde_json::json;

use crate::{
    CertificateAuthority, Component, Config, Connection, Port, Process, ProcessGroup, audit,
    component_flags::{self, is_reserved_flag},
    layout::{self, Layout},
    readiness, virtual_nodes,
};

/// The group of [`ControlPlane::cluster_admin`].
const CLUSTER_ADMINS: &str = "kperf-host:cluster-admins";

/// How often to start when a program that ignores the reservations takes a port first.
const MAX_ATTEMPTS: usize = 3;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Reports whether the caller no longer wants to wait.
type IsCancelled<'a> = &'a dyn Fn() -> bool;

/// A running component.
#[derive(Clone)]
pub struct ComponentInfo {
    pub component: Component,
    pub pid: u32,
    /// As `--version` prints it, such as `v1.34.3`.
    pub version: String,
    pub flags: Vec<String>,
    /// The flags without the addresses and paths, which differ in every control plane.
    pub settings: Vec<String>,
    /// Serves `/metrics` and `/debug/pprof`.
    pub endpoint: Connection,
}

/// A control plane on loopback. Its processes are killed and its data is deleted on drop, or when this process exits.
pub struct ControlPlane {
    processes: Mutex<BTreeMap<Component, Process>>,
    layout: Layout,
    log_directory: PathBuf,
    config: Config,
}

impl ControlPlane {
    /// Starts the components, and waits until they and the virtual nodes are ready. An error quotes their logs.
    pub fn start(config: Config, is_cancelled: IsCancelled<'_>) -> anyhow::Result<Self> {
        let mut tails = String::new();
        Self::start_or_inspect(config, is_cancelled, |plane| tails = plane.log_tails())
            .map_err(|error| anyhow!("{error:#}\n{tails}"))
    }

    /// Like [`Self::start`], but an error quotes no log. After a failure, `inspect` may read the logs before they are deleted.
    pub fn start_or_inspect(
        config: Config,
        is_cancelled: IsCancelled<'_>,
        inspect: impl FnOnce(&Self),
    ) -> anyhow::Result<Self> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let plane = Self::prepare(config.clone())?;
            match plane.boot(is_cancelled) {
                Ok(()) => return Ok(plane),
                Err(_) if attempts < MAX_ATTEMPTS && plane.lost_a_port() => {}
                Err(error) => {
                    inspect(&plane);
                    return Err(error);
                }
            }
        }
    }

    fn prepare(config: Config) -> anyhow::Result<Self> {
        let layout = Layout::create(&config)?;
        let log_directory = match &config.log_directory {
            Some(directory) => path::absolute(directory)?,
            None => layout.file("logs"),
        };
        fs::create_dir_all(&log_directory)
            .with_context(|| format!("cannot create {}", log_directory.display()))?;
        Ok(Self {
            processes: Mutex::default(),
            layout,
            log_directory,
            config,
        })
    }

    fn boot(&self, is_cancelled: IsCancelled<'_>) -> anyhow::Result<()> {
        let clients: Vec<Component> = [
            Component::ControllerManager,
            Component::Scheduler,
            Component::Kwok,
        ]
        .into_iter()
        .filter(|component| self.config.starts(*component))
        .collect();
        // A client that finds no server backs off for a second or more.
        self.start_components(&[Component::Etcd], is_cancelled)?;
        self.start_components(&[Component::ApiServer], is_cancelled)?;
        self.bind_cluster_admins(is_cancelled)?;
        self.start_components(&clients, is_cancelled)?;
        self.add_nodes(self.config.nodes, is_cancelled)?;
        if self.config.nodes > 0 && self.has(Component::ControllerManager) {
            self.wait("the virtual nodes to be schedulable", is_cancelled, || {
                let is_done = virtual_nodes::all(self.admin(), virtual_nodes::is_schedulable)?;
                ensure!(is_done, "a node still has a taint");
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Starts the components that are not running, concurrently, and waits until all are ready.
    pub fn start_components(
        &self,
        components: &[Component],
        is_cancelled: IsCancelled<'_>,
    ) -> anyhow::Result<()> {
        let mut version_queries = Vec::new();
        for &component in components {
            let mut processes = self.processes.lock();
            if processes.contains_key(&component) {
                continue;
            }
            let log = self.log_directory.join(format!("{component}.log"));
            processes.insert(
                component,
                self.spawn(component, &self.flags(component), &log)?,
            );
            let output = self.version_file(component);
            version_queries.push(self.spawn(component, &["--version".to_owned()], &output)?);
        }
        for &component in components {
            self.wait(component.program(), is_cancelled, || {
                readiness::probe(component, &self.layout)
            })?;
        }
        for query in &mut version_queries {
            let description = format!("`{} --version`", query.name());
            self.wait(&description, is_cancelled, || {
                query.exit_status().map(drop).context("it has not exited")
            })?;
        }
        Ok(())
    }

    fn spawn(&self, component: Component, flags: &[String], log: &Path) -> anyhow::Result<Process> {
        let working_directory = self.config.working_directory.as_deref();
        let mut command = Command::new(self.config.programs.require(component)?);
        command
            .args(flags)
            // Isolate the component from the user's settings: ETCD_*, proxies, KUBECONFIG and ~/.kwok.
            .env_clear()
            .env("HOME", self.directory())
            .env("TMPDIR", self.directory())
            .env("PATH", "/usr/bin:/bin")
            .envs(self.config.environment.iter().cloned())
            .current_dir(working_directory.unwrap_or(self.directory()));
        Process::start(component.program(), &mut command, log, self.group())
    }

    fn flags(&self, component: Component) -> Vec<String> {
        let mut flags = component_flags::arguments(component, &self.layout, &self.config);
        if component == Component::ApiServer && self.audit_log().is_some() {
            flags.extend(audit::flags(&self.layout));
        }
        flags
    }

    /// The audit log of [`Config::audited`]. The API server renames the file when it is full.
    pub fn audit_log(&self) -> Option<PathBuf> {
        let users = self.config.effective_audit();
        users.map(|_| self.layout.file(audit::LOG_FILE))
    }

    fn version_file(&self, component: Component) -> PathBuf {
        self.layout.file(&format!("{component}.version"))
    }

    /// Polls until `probe` succeeds. Fails at once if a component exits.
    pub fn wait(
        &self,
        description: &str,
        is_cancelled: IsCancelled<'_>,
        mut probe: impl FnMut() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let timeout = self.config.startup_timeout;
        let start = Instant::now();
        loop {
            let probe_start = Instant::now();
            let result = probe();
            self.ensure_running()?;
            let Err(reason) = result else {
                return Ok(());
            };
            ensure!(
                !is_cancelled(),
                "interrupted while waiting for {description}"
            );
            ensure!(
                start.elapsed() < timeout,
                "timed out after {} s waiting for {description}: {reason:#}",
                timeout.as_secs()
            );
            // An expensive probe must not keep the servers from making progress.
            thread::sleep(POLL_INTERVAL.max(probe_start.elapsed().min(10 * POLL_INTERVAL)));
        }
    }

    fn bind_cluster_admins(&self, is_cancelled: IsCancelled<'_>) -> anyhow::Result<()> {
        let binding = json!({
            "metadata": {"name": CLUSTER_ADMINS},
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": CLUSTER_ADMINS}],
        });
        self.admin()
            .post(
                "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
                &binding,
            )?
            .json()
            .context("cannot create the role binding of the run's users")?;
        let member = self.cluster_admin("kperf-launcher")?;
        self.wait("the role binding to take effect", is_cancelled, || {
            readiness::expect_ok(&member, "/api/v1/namespaces/default")
        })
    }

    /// Creates the nodes `node-0` and so on, and waits until they are ready. kwok must be running.
    pub fn add_nodes(&self, count: u32, is_cancelled: IsCancelled<'_>) -> anyhow::Result<()> {
        if count == 0 {
            return Ok(());
        }
        for index in 0..count {
            ensure!(!is_cancelled(), "interrupted while creating virtual nodes");
            virtual_nodes::create(self.admin(), index)?;
        }
        self.wait("the virtual nodes", is_cancelled, || {
            let is_done = virtual_nodes::all(self.admin(), virtual_nodes::is_ready)?;
            ensure!(is_done, "a node is not ready");
            Ok(())
        })
    }

    /// The components have no exit code for this failure.
    fn lost_a_port(&self) -> bool {
        self.processes.lock().values_mut().any(|process| {
            process.exit_status().is_some() && process.log_tail().contains("address already in use")
        })
    }

    /// Starts another API server directly on etcd, and waits until it is ready. `overrides` replace flags of the first.
    pub fn start_api_server_replica(
        &self,
        port: &Port,
        overrides: &[String],
    ) -> anyhow::Result<Process> {
        let component = Component::ApiServer;
        let addresses = [
            format!("--secure-port={}", port.number()),
            format!("--etcd-servers={}", layout::url(self.port(Component::Etcd))),
        ];
        let overrides = [overrides, &addresses].concat();
        let flags = component_flags::with_overrides(self.flags(component), &overrides);
        let log = self
            .log_directory
            .join(format!("{component}-{}.log", port.number()));
        let mut replica = self.spawn(component, &flags, &log)?;
        let connection = Connection {
            url: layout::url(port.number()),
            ..self.admin().clone()
        };
        self.wait("a replica of kube-apiserver", &|| false, || {
            match replica.exit_status() {
                Some(_) => Ok(()),
                None => readiness::expect_ok(&connection, "/readyz"),
            }
        })?;
        replica
            .ensure_running()
            .with_context(|| replica.log_tail())?;
        Ok(replica)
    }

    /// Ends the supervision of a component, so that the caller can stop it. [`Self::start_components`] restarts it on
    /// the same port.
    pub fn detach(&self, component: Component) -> Option<Process> {
        self.processes.lock().remove(&component)
    }

    /// Fails if a component has exited.
    pub fn ensure_running(&self) -> anyhow::Result<()> {
        let mut processes = self.processes.lock();
        processes.values_mut().try_for_each(Process::ensure_running)
    }

    /// The last log lines of the components that have exited, or else of all components.
    pub fn log_tails(&self) -> String {
        let has_crash = self.ensure_running().is_err();
        let mut tails = Vec::new();
        for process in self.processes.lock().values_mut() {
            let heading = match process.ensure_running() {
                Err(exit) => exit.to_string(),
                Ok(()) if has_crash => continue,
                Ok(()) => format!("{} is running", process.name()),
            };
            tails.push(format!(
                "{heading}; its last log lines:\n{}",
                process.log_tail()
            ));
        }
        tails.join("\n")
    }

    /// Kills the components and deletes their data. Nothing of it is kept, so a graceful shutdown would only take time.
    pub fn stop(&self) {
        let mut processes = self.processes.lock();
        self.group().signal(Signal::SIGKILL);
        processes.clear();
        fs::remove_dir_all(self.directory()).ok();
    }

    pub fn has(&self, component: Component) -> bool {
        self.processes.lock().contains_key(&component)
    }

    pub fn components(&self) -> Vec<ComponentInfo> {
        let describe = |(&component, process): (&Component, &Process)| {
            let mut settings = component_flags::arguments(component, &self.layout, &self.config);
            settings.retain(|flag| !is_reserved_flag(flag));
            let output = fs::read_to_string(self.version_file(component)).unwrap_or_default();
            ComponentInfo {
                component,
                pid: process.id(),
                version: parse_version(&output).unwrap_or("unknown").to_owned(),
                settings,
                flags: self.flags(component),
                endpoint: self.layout.endpoint(component),
            }
        };
        self.processes.lock().iter().map(describe).collect()
    }

    /// Whether etcd waits for the disk before it acknowledges a write.
    pub fn uses_fsync(&self) -> bool {
        component_flags::uses_fsync(&self.flags(Component::Etcd))
    }

    /// The URL of the API server.
    pub fn url(&self) -> &str {
        &self.admin().url
    }

    pub fn port(&self, component: Component) -> u16 {
        self.layout.port(component)
    }

    /// The CA of the API server and its clients.
    pub fn ca(&self) -> &CertificateAuthority {
        &self.layout.ca
    }

    /// A member of `system:masters`.
    pub fn admin(&self) -> &Connection {
        &self.layout.admin
    }

    /// A user with the role `cluster-admin`, to whom API Priority and Fairness applies.
    pub fn cluster_admin(&self, name: &str) -> anyhow::Result<Connection> {
        self.user(name, &[CLUSTER_ADMINS])
    }

    /// A user in at most two groups, with only the permissions that role bindings give it.
    pub fn user(&self, name: &str, groups: &[&str]) -> anyhow::Result<Connection> {
        self.layout.user(name, groups)
    }

    /// The private directory with the keys and the data.
    pub fn directory(&self) -> &Path {
        self.layout.directory()
    }

    pub fn log_directory(&self) -> &Path {
        &self.log_directory
    }

    /// A process in this group ends with the control plane.
    pub fn group(&self) -> &ProcessGroup {
        self.layout.directory.group()
    }
}

impl Drop for ControlPlane {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Finds the first word such as `3.6.8` or `v1.34.3`.
fn parse_version(output: &str) -> Option<&str> {
    output.split_whitespace().find(|word| {
        let number = word.strip_prefix('v').unwrap_or(word);
        number.starts_with(|first: char| first.is_ascii_digit())
    })
}
