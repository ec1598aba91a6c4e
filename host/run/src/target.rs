//! The target of a run: a cluster, the in-process simulator, or a local control plane.

use std::{path::PathBuf, sync::Arc};

use anyhow::{Context as _, anyhow};
use kperf_cluster::{LoadedTarget, TargetSource, api::Cluster};
use kperf_engine::config::Target;
use kperf_launcher::ControlPlane;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    shutdown::Shutdown,
    terminal::print_message,
};
use kperf_sim::{Sim, SimConfig};

pub use super::protected_contexts::FLAG as ALLOW_PROTECTED_FLAG;
use super::{
    Invocation, consent::Consent, local_control_plane::ControlPlaneChoice, protected_contexts,
};

/// The target as selected by the user's flags.
#[derive(Clone, Debug)]
pub enum TargetChoice {
    Cluster(ClusterChoice),
    /// The simulator, started for this run.
    Sim(Box<SimConfig>),
    /// A real control plane, started for this run.
    ControlPlane(Box<ControlPlaneChoice>),
}

#[derive(Clone, Debug)]
pub struct ClusterChoice {
    pub source: TargetSource,
    /// True if no flag names the target.
    pub is_implicit: bool,
    /// Use the context even if it is protected.
    pub allow_protected: bool,
    pub consent: Consent,
}

impl TargetChoice {
    /// Whether the target is started for the run, so that its objects end with it.
    pub fn is_disposable(&self) -> bool {
        !matches!(self, Self::Cluster(_))
    }

    pub fn control_plane(&self) -> Option<&ControlPlaneChoice> {
        match self {
            Self::ControlPlane(choice) => Some(choice),
            _ => None,
        }
    }

    /// A disposable target has nobody's objects.
    pub fn consent(&self) -> Consent {
        match self {
            Self::Cluster(cluster) => cluster.consent,
            Self::Sim(_) | Self::ControlPlane(_) => Consent::Given,
        }
    }

    /// Has no effect once consent is given.
    pub fn set_consent(&mut self, consent: Consent) {
        if let Self::Cluster(cluster) = self
            && cluster.consent != Consent::Given
        {
            cluster.consent = consent;
        }
    }

    /// Returns the flags that select the same kubeconfig and context in another command.
    pub(super) fn kubeconfig_flags(&self) -> Vec<String> {
        let Self::Cluster(ClusterChoice {
            source: TargetSource::Kubeconfig { path, context },
            ..
        }) = self
        else {
            return Vec::new();
        };
        let path = path
            .iter()
            .map(|path| kperf_text::flag("--kubeconfig", path.display()));
        let context = context
            .iter()
            .map(|context| kperf_text::flag("--context", context));
        path.chain(context).collect()
    }

    /// Reads the run's credentials, so that they are registered with [`kperf_cluster::target::known_credentials`]. Runs no exec
    /// credential plugin.
    pub fn read_credentials(&self) -> anyhow::Result<()> {
        if let Self::Cluster(cluster) = self {
            kperf_cluster::kube_config(&cluster.source)?;
        }
        Ok(())
    }
}

/// A resolved target that is ready for connections.
#[derive(Clone)]
pub struct RunTarget {
    /// True for the simulator, in this process or in another one.
    pub is_simulator: bool,
    /// Used by the engine, and for setup, watches and cleanup, which are never part of a measured load.
    pub server: Target,
    /// Names the kubeconfig context or the flag, for messages. Contains no secrets.
    pub description: String,
    pub warnings: Vec<String>,
    /// The same target as a `kube` configuration, for programs that need a kubeconfig.
    pub config: kube::Config,
    /// Ends the waits for this target.
    pub shutdown: Shutdown,
    /// The simulator stops when the last clone is dropped.
    sim: Option<Arc<Sim>>,
    control_plane: Option<Arc<ControlPlane>>,
}

impl RunTarget {
    /// Creates an API client, whose calls must run on `runtime`. No connection is opened yet.
    pub fn cluster(&self, runtime: &BlockingRuntime) -> anyhow::Result<Cluster> {
        let _guard = runtime.enter();
        Cluster::new(&self.server).map_err(|error| anyhow!("{}: {error}", self.description))
    }

    /// Runs `work`, whose requests prepare a run and must not use up the simulator's scripted responses.
    pub fn without_scripted_responses<T>(&self, work: impl FnOnce() -> T) -> T {
        match &self.sim {
            Some(sim) => sim.faults().without_scripted_responses(work),
            None => work(),
        }
    }

    /// True if the server shares this process's cores.
    #[must_use]
    pub fn in_process_server(&self) -> bool {
        self.sim.is_some()
    }

    pub fn control_plane(&self) -> Option<&Arc<ControlPlane>> {
        self.control_plane.as_ref()
    }

    /// Whether the target was started for the run, so that its objects end with it.
    #[must_use]
    pub fn is_disposable(&self) -> bool {
        self.sim.is_some() || self.control_plane.is_some()
    }
}

pub struct ClusterConnection {
    /// Calls on the cluster must run in `runtime`.
    pub cluster: Cluster,
    pub runtime: BlockingRuntime,
    /// Keeps the simulator alive if it is the target.
    pub resolved: RunTarget,
}

impl ClusterConnection {
    /// Resolves the target and creates a client. Sends no requests.
    pub fn open(
        choice: &TargetChoice,
        runtime: BlockingRuntime,
        invocation: &Invocation,
    ) -> Result<Self, ExitError> {
        if choice.control_plane().is_some() {
            bail_usage!(
                "--control-plane exists only for the duration of a run, and this command needs a cluster that lasts; select one with --context or --kubeconfig"
            );
        }
        let resolved = resolve(choice, invocation)?;
        let cluster = resolved.cluster(&runtime).or_exit(Exit::Target)?;
        Ok(Self {
            cluster,
            runtime,
            resolved,
        })
    }
}

/// Name of the context, the cluster and the user in the kubeconfig that the simulator writes.
pub const SIMULATOR_CONTEXT: &str = "kperf-sim";

impl TargetChoice {
    /// Makes a simulator serve every API that it has. A benchmark's kinds are unknown until it runs.
    #[must_use]
    pub fn with_simulator_addons(mut self) -> Self {
        if let Self::Sim(config) = &mut self {
            config.seed_objects.install_addons();
        }
        self
    }
}

/// Returns the kubeconfigs of the environment and of the target, which no output may replace.
pub fn kubeconfig_files(choice: Option<&TargetChoice>) -> Vec<PathBuf> {
    let environment = kperf_cluster::Environment::from_process();
    let mut files = Vec::from_iter(environment.home_kubeconfig());
    files.extend(environment.kubeconfig_files());
    if let Some(TargetChoice::Cluster(cluster)) = choice
        && let TargetSource::Kubeconfig { path, .. } = &cluster.source
    {
        files.extend(path.clone());
    }
    files
}

/// Reads the kubeconfig and credentials, or starts the target. This is the only way to reach a cluster, so every
/// command rejects a protected context and prints its target before the first request.
pub fn resolve(choice: &TargetChoice, invocation: &Invocation) -> Result<RunTarget, ExitError> {
    let (loaded, sim, control_plane) = match choice {
        TargetChoice::Cluster(cluster) => (load_and_announce(cluster, invocation)?, None, None),
        TargetChoice::Sim(config) => {
            let (loaded, sim) = start_simulator(config).or_exit(Exit::Target)?;
            (loaded, Some(Arc::new(sim)), None)
        }
        TargetChoice::ControlPlane(choice) => {
            let (loaded, plane) = choice.open(invocation)?;
            (loaded, None, Some(plane))
        }
    };
    let is_simulator = sim.is_some() || loaded.context() == Some(SIMULATOR_CONTEXT);
    let runtime = BlockingRuntime::new().or_exit(Exit::Target)?;
    let mut resolved = runtime.block_on(loaded.resolve()).or_exit(Exit::Target)?;
    resolved.target.warnings = invocation.server_warnings.clone();
    if sim.is_some() {
        resolved.description = "the simulator in this process".to_owned();
        resolved.warnings.clear();
    }
    if control_plane.is_some() {
        resolved.description = "the local control plane".to_owned();
    }
    Ok(RunTarget {
        is_simulator,
        server: resolved.target,
        description: resolved.description,
        warnings: resolved.warnings,
        config: resolved.config,
        shutdown: invocation.shutdown.clone(),
        sim,
        control_plane,
    })
}

fn load_and_announce(
    choice: &ClusterChoice,
    invocation: &Invocation,
) -> Result<LoadedTarget, ExitError> {
    let loaded = LoadedTarget::load(&choice.source).or_exit(Exit::Target)?;
    if let Some(context) = loaded.context().filter(|_| !choice.allow_protected) {
        protected_contexts::check(context).or_exit(Exit::Usage)?;
    }
    let summary = loaded.summary();
    let mut announced = invocation.announced_target.lock();
    if *announced != summary {
        print_message(format_args!("target: {summary}"));
        *announced = summary;
    }
    Ok(loaded)
}

fn start_simulator(config: &SimConfig) -> anyhow::Result<(LoadedTarget, Sim)> {
    let sim = Sim::start(config.clone()).context("cannot start the simulator")?;
    let source = TargetSource::from_kubeconfig_text(&sim.kubeconfig())?;
    Ok((LoadedTarget::load(&source)?, sim))
}
