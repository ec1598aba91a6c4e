//! The host state behind a benchmark plugin's calls, from the first call until the cleanup. Sibling modules implement
//! the individual interfaces.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Instant,
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::{
    RunId, Session,
    access::gate::Access,
    api::{ApiFailure, Cluster, RetryLimits},
};
use kperf_load::{Stop, plan::Target};
use kperf_runtime::{Failure, benchmark::Refuse, failure};
use parking_lot::Mutex;

use super::{
    Benchmark,
    board::Board,
    cluster::{call::Calls, webhook::Webhooks},
    is_own_simulator,
    load::Loads,
    nodes::Pools,
    preview::Declared,
    reported::Reported,
    run::programs::Programs,
    server_version,
    servers::{Servers, probe::Probes},
};
use crate::{
    output::live::Live,
    plugins::Plugins,
    process::{
        exit::{Exit, Failed, OrExit as _},
        waiter::Waiter,
    },
    run::Run,
    servers::prometheus::{Client, ClientError},
};

pub(super) struct Host {
    pub(super) benchmark: Benchmark,
    pub(super) session: Arc<Session>,
    pub(super) reported: Arc<Reported>,
    pub(super) board: Arc<Board>,
    pub(super) target: Target,
    /// Whether the target is a simulator that was started for this run.
    pub(super) targets_simulator: bool,
    /// The origin of the timestamps that the plugin sees.
    pub(super) epoch: Instant,
    pub(super) server_version: Option<(String, String)>,
    /// Set once the benchmark has modified the cluster or sent a load.
    pub(super) has_begun: AtomicBool,
    pub(super) webhooks: Webhooks,
    /// Empty unless this is a dry run.
    pub(super) declared: Arc<Mutex<Declared>>,
    pub(super) calls: Calls,
    pub(super) loads: Loads,
    pub(super) pools: Pools,
    pub(super) programs: Programs,
    pub(super) servers: Arc<Servers>,
    pub(super) probes: Probes,
    pub(super) prometheus: Option<Client>,
}

// Provides the defaults for functions that this host does not implement.
impl Refuse for Host {}

impl Host {
    pub(super) fn begin(
        run: &Run,
        benchmark: Benchmark,
        plugins: Plugins,
        waiter: &Waiter,
        (epoch, stop): (Instant, &Stop),
        live: &Live,
    ) -> Result<Self, Failed> {
        let prometheus = run.job.prometheus.as_ref();
        let prometheus = prometheus
            .map(|source| Client::new(&source.access))
            .transpose()
            .map_err(ClientError::into_failed)?;
        let cluster = reachable(run, waiter)?;
        let id: RunId = run.id.parse().or_exit(Exit::Failure)?;
        let grants = run.job.access.policy.grants.clone();
        let targets_simulator = is_own_simulator(run, &benchmark);
        let access = Access {
            is_harmless: targets_simulator,
            ..Access::of_benchmark(grants, &id, benchmark.is_bundled)
        };
        let target = run.target.server.clone();
        let reported = Arc::new(Reported::default());
        let server_version = waiter.wait(server_version::fact(&cluster));
        let allowed = benchmark.programs.clone();
        let programs = Programs::new(allowed, &run.target.config, stop.clone())
            .context("cannot write a kubeconfig for the programs of --allow")
            .or_exit(Exit::Failure)?;
        let servers = Servers::new(target.clone(), stop.clone(), Arc::clone(&reported));
        let probes = Probes::new(cluster.client().clone());
        // Pass no grants here: `with_access` sets the gate.
        let session = Session::new(cluster, id, Vec::new(), epoch, stop.clone())
            .with_limits(RetryLimits::for_benchmarks());
        Ok(Self {
            benchmark,
            session: Arc::new(session.guarded_by(access)),
            reported,
            board: Arc::new(Board::new(live.is_plain())),
            target,
            targets_simulator,
            epoch,
            server_version,
            has_begun: AtomicBool::new(false),
            webhooks: Webhooks::default(),
            declared: Arc::default(),
            calls: Calls::default(),
            loads: Loads::new(run, plugins),
            pools: Pools::default(),
            programs,
            servers: Arc::new(servers),
            probes,
            prometheus,
        })
    }

    pub(super) fn may_change(&self) -> Result<(), Failure> {
        if self.benchmark.dry_run {
            return Err(failure("denied", "cannot modify the cluster in a dry run"));
        }
        self.has_begun.store(true, Relaxed);
        Ok(())
    }

    /// Awaits `work`, unless the run is stopped first.
    pub(super) async fn unless_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        unless_stopped(self.session.stop(), work).await
    }
}

fn reachable(run: &Run, waiter: &Waiter) -> Result<Cluster, Failed> {
    let cluster = run.target.cluster(waiter).or_exit(Exit::Target)?;
    waiter
        .wait(cluster.kind("v1", "Namespace"))
        .map_err(|error| anyhow!("cannot use {}: {error}", run.target.description))
        .or_exit(Exit::Target)?;
    Ok(cluster)
}

pub(super) async fn unless_stopped<T>(
    stop: &Stop,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        () = stop.stopped() => Err(interrupted()),
        done = work => done,
    }
}

pub(super) fn interrupted() -> Failure {
    failure("interrupted", "the run is being stopped")
}

pub(super) fn of_api(error: ApiFailure) -> Failure {
    failure(error.code.as_str(), error.to_string())
}
