//! A control plane of the product's launcher, with the additions that tests need.

use std::{
    collections::BTreeMap,
    env,
    hash::{BuildHasher as _, RandomState},
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use kperf_launcher::{
    Config, Connection, Credentials, EtcdProxy, Port, Process, StateDirectory, write_private,
};
use nix::{
    sys::{
        signal::{Signal, kill},
        wait::{Id, WaitPidFlag, WaitStatus, waitid},
    },
    unistd::Pid,
};

use crate::{Client, Component, Options, Programs, fake_kubevirt};

/// How long the API server may take to shut down before it is killed.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(15);

/// The default client rate limits are meant for production clusters, and would dominate a test's waiting time.
const CLIENT_RATE_LIMITS: [&str; 2] = ["--kube-api-qps=500", "--kube-api-burst=1000"];

const LOCAL_EXEC: &str = "{apiVersion: kwok.x-k8s.io/v1alpha1, kind: ClusterExec, metadata: {name: all}, spec: {execs: [local: {}]}}";

/// An additional API server on the etcd of a control plane. It is killed on drop.
#[derive(Debug)]
pub struct ApiServerReplica {
    process: Process,
    port: Port,
}

impl ApiServerReplica {
    /// The server's port on loopback.
    pub fn port(&self) -> u16 {
        self.port.number()
    }

    pub fn process_id(&self) -> u32 {
        self.process.id()
    }
}

pub(crate) struct LocalControlPlane {
    pub(crate) launched: kperf_launcher::ControlPlane,
    pub(crate) client: Client,
    /// An admin bearer token.
    pub(crate) token: String,
    pub(crate) options: Options,
    /// Has the token file, which must exist before the control plane does.
    _token_directory: StateDirectory,
}

impl LocalControlPlane {
    /// Starts all components and waits until they are ready.
    pub(crate) fn start(programs: Programs, options: Options) -> anyhow::Result<Self> {
        let (token, token_directory) = (random_token(), StateDirectory::create()?);
        let token_file = token_directory.path().join("tokens.csv");
        let line = format!("{token},kperf-token,kperf-token,system:masters\n");
        write_private(&token_file, &line)?;
        let mut config = launcher_config(programs, &options);
        let flags = config.flags.entry(Component::ApiServer).or_default();
        flags.insert(0, format!("--token-auth-file={}", token_file.display()));

        let launched = kperf_launcher::ControlPlane::start(config, &|| false)?;
        let plane = Self {
            client: Client::new(launched.admin())?,
            launched,
            token,
            options,
            _token_directory: token_directory,
        };
        plane.write_kubeconfig("admin", plane.launched.admin())?;
        plane
            .populate()
            .with_context(|| plane.launched.log_tails())?;
        Ok(plane)
    }

    fn populate(&self) -> anyhow::Result<()> {
        let options = &self.options;
        if options.kubevirt {
            fake_kubevirt::create(&self.client)?;
            self.wait("the KubeVirt CRDs", fake_kubevirt::is_served)?;
        }
        let has_kwok = options.has(Component::Kwok);
        if has_kwok {
            self.launched
                .start_components(&[Component::Kwok], &|| false)?;
            self.launched.add_nodes(options.nodes, &|| false)?;
        }
        options.seed.create(&self.client, options.nodes)?;
        if has_kwok {
            self.wait("running pods", |client| {
                options.seed.pods_are_running(client)
            })?;
        }
        Ok(())
    }

    fn wait(
        &self,
        description: &str,
        condition: impl Fn(&Client) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        self.launched.wait(description, &|| false, || {
            ensure!(condition(&self.client)?, "the condition is not met");
            Ok(())
        })
    }

    /// The path of a kubeconfig that [`Self::write_kubeconfig`] writes.
    pub(crate) fn kubeconfig(&self, name: &str) -> PathBuf {
        let file = format!("test-{}.kubeconfig", name.replace(['/', ':'], "-"));
        self.launched.directory().join(file)
    }

    pub(crate) fn write_kubeconfig(
        &self,
        name: &str,
        connection: &Connection,
    ) -> anyhow::Result<PathBuf> {
        let path = self.kubeconfig(name);
        connection.write_kubeconfig(&path)?;
        Ok(path)
    }

    pub(crate) fn token_connection(&self, token: &str) -> Connection {
        Connection {
            credentials: Credentials::Token(token.to_owned()),
            ..self.launched.admin().clone()
        }
    }

    pub(crate) fn ca_file(&self) -> PathBuf {
        self.launched.directory().join("ca.crt")
    }

    pub(crate) fn signal(&self, component: Component, signal: Signal) -> anyhow::Result<()> {
        kill(self.pid(component)?, signal)
            .with_context(|| format!("cannot send {signal} to {component}"))
    }

    /// Freezes a component with SIGSTOP and waits until all its threads have stopped. Until then, it may still respond.
    pub(crate) fn pause(&self, component: Component) -> anyhow::Result<()> {
        self.signal(component, Signal::SIGSTOP)?;
        // The kernel reports the stop once the last thread has stopped. WNOWAIT does not consume the status, because
        // the launcher must still reap the process.
        let flags = WaitPidFlag::WSTOPPED | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        let status = waitid(Id::Pid(self.pid(component)?), flags)
            .with_context(|| format!("cannot wait for {component} to stop"))?;
        ensure!(
            matches!(status, WaitStatus::Stopped(..)),
            "{component} has exited"
        );
        Ok(())
    }

    fn pid(&self, component: Component) -> anyhow::Result<Pid> {
        self.launched.ensure_running()?;
        Ok(Pid::from_raw(self.process_id(component)?.cast_signed()))
    }

    fn detach_api_server(&self) -> anyhow::Result<Process> {
        let process = self.launched.detach(Component::ApiServer);
        process.context("kube-apiserver is not running")
    }

    /// Shuts the API server down gracefully: it stops listening and completes in-flight requests.
    pub(crate) fn stop_api_server(&self) -> anyhow::Result<()> {
        self.detach_api_server()?.stop(SHUTDOWN_GRACE_PERIOD)
    }

    /// Kills the API server, as a crash would.
    pub(crate) fn kill_api_server(&self) -> anyhow::Result<()> {
        self.detach_api_server().map(drop)
    }

    /// Restarts the API server on the same port.
    pub(crate) fn start_api_server(&self) -> anyhow::Result<()> {
        let component = Component::ApiServer;
        ensure!(
            !self.launched.has(component),
            "{component} is already running"
        );
        let started = self.launched.start_components(&[component], &|| false);
        started.with_context(|| self.launched.log_tails())
    }

    /// Starts another API server on the same etcd. `overrides` replace flags of the first.
    pub(crate) fn start_api_server_replica(
        &self,
        overrides: &[String],
    ) -> anyhow::Result<ApiServerReplica> {
        let port = Port::reserve()?;
        let process = self.launched.start_api_server_replica(&port, overrides)?;
        Ok(ApiServerReplica { process, port })
    }

    pub(crate) fn process_id(&self, component: Component) -> anyhow::Result<u32> {
        let mut running = self.launched.components().into_iter();
        let found = running.find(|info| info.component == component);
        Ok(found
            .with_context(|| format!("{component} is not running"))?
            .pid)
    }
}

fn launcher_config(programs: Programs, options: &Options) -> Config {
    let rate_limits = CLIENT_RATE_LIMITS.map(str::to_owned).to_vec();
    let kwok_documents = [
        options.local_exec.then_some(LOCAL_EXEC),
        options.kubevirt.then_some(fake_kubevirt::STAGES),
    ];
    // kwok starts later, because it looks up the kinds of its stages only once.
    let mut components = options.components.clone();
    components.retain(|component| *component != Component::Kwok);
    Config {
        components,
        flags: BTreeMap::from([
            (Component::ApiServer, options.api_server_flags.clone()),
            (Component::ControllerManager, rate_limits.clone()),
            (Component::Scheduler, rate_limits),
        ]),
        // CI trades memory for CPU time with this setting of Go's garbage collector.
        environment: Vec::from_iter(
            env::var_os("GOGC").map(|percent| ("GOGC".to_owned(), percent)),
        ),
        startup_timeout: options.startup_timeout,
        pod_start_delay: options.pod_start_delay,
        kwok_documents: kwok_documents
            .into_iter()
            .flatten()
            .map(str::to_owned)
            .collect(),
        etcd_proxy: options.etcd_proxy.as_ref().map(|proxy| EtcdProxy {
            port: proxy.port,
            etcd_port: proxy.etcd_port.number(),
        }),
        ..Config::new(programs)
    }
}

/// Generates a token that is random enough for a server that listens only on loopback.
fn random_token() -> String {
    let random = RandomState::new();
    format!("{:016x}{:016x}", random.hash_one(0), random.hash_one(1))
}
