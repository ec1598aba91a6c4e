//! Where a run goes: a cluster, or the simulator in this process.

use anyhow::{Context as _, anyhow};
use kperf_cluster::{TargetSource, api::Cluster};
use kperf_load::plan::Target;
use kperf_sim::{Sim, SimConfig};

use crate::process::waiter::Waiter;

/// The target as the user's flags name it.
#[derive(Clone, Debug)]
pub enum TargetChoice {
    Cluster(TargetSource),
    /// The simulator, started for this run.
    Sim(Box<SimConfig>),
}

impl TargetChoice {
    /// Reads the run's credentials, so that [`kperf_cluster::target::secrets`] knows them. Runs no credential plugin.
    pub fn read_credentials(&self) -> anyhow::Result<()> {
        if let Self::Cluster(source) = self {
            kperf_cluster::kube_config(source)?;
        }
        Ok(())
    }
}

/// A target that can be dialled.
pub struct RunTarget {
    /// For the engine, and for set-up, watches and clean-up, which are never part of a measured load.
    pub server: Target,
    /// Names the kubeconfig's context or the flag, for messages. Holds no secrets.
    pub description: String,
    pub warnings: Vec<String>,
    /// The same target as kube's configuration, for programs that are given a kubeconfig.
    pub config: kube::Config,
    /// The simulator stops when this is dropped.
    sim: Option<Sim>,
}

impl RunTarget {
    /// A client for the target's API, whose calls must run in `waiter`. It opens no connection yet.
    pub fn cluster(&self, waiter: &Waiter) -> anyhow::Result<Cluster> {
        let _within = waiter.enter();
        Cluster::new(&self.server).map_err(|error| anyhow!("{}: {error}", self.description))
    }

    /// True if the server shares this process's cores.
    #[must_use]
    pub fn in_process_server(&self) -> bool {
        self.sim.is_some()
    }
}

/// Reads kubeconfig and credentials, or starts the simulator.
pub fn resolve(choice: &TargetChoice) -> anyhow::Result<RunTarget> {
    let (source, sim) = match choice {
        TargetChoice::Cluster(source) => (source.clone(), None),
        TargetChoice::Sim(config) => {
            let sim = Sim::start((**config).clone()).context("cannot start the simulator")?;
            let source = TargetSource::from_kubeconfig_text(&sim.kubeconfig())?;
            (source, Some(sim))
        }
    };
    let mut resolved = Waiter::new()?.wait(kperf_cluster::resolve(&source))?;
    if sim.is_some() {
        resolved.description = "the simulator in this process".to_owned();
        resolved.warnings.clear();
    }
    Ok(RunTarget {
        server: resolved.target,
        description: resolved.description,
        warnings: resolved.warnings,
        config: resolved.config,
        sim,
    })
}
