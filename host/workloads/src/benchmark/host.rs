//! The host of a benchmark plugin, from its first call until the cleanup.
//!
//! The host has one part for each WIT interface. A part owns its state, and receives the other parts and the [`Shared`]
//! state that it needs when it is created. [`dispatch`] passes each call of the plugin to its part.

mod dispatch;

use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use kperf_cluster::{RunId, access::authorization_gate::Access};
use kperf_input::plugins::Plugins;
use kperf_monitoring::server_metrics::prometheus::{Client, ClientError};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{Run, output::live_progress::LiveView};

use super::{
    Benchmark,
    api_server_monitoring::{ServerMonitoring, Servers},
    background_load::BackgroundLoads,
    cluster_operations::ClusterOperations,
    object_tracking::Tracking,
    prometheus::PrometheusQueries,
    run_context::{RunServices, local_programs::Programs},
    run_namespace::RunSetup,
    server_version,
    shared::Shared,
    virtual_nodes::VirtualNodes,
};

pub(super) struct Host {
    pub(super) shared: Shared,
    pub(super) setup: Arc<RunSetup>,
    pub(super) server_version: Option<(String, String)>,
    cluster: ClusterOperations,
    pub(super) tracking: Tracking,
    pub(super) loads: BackgroundLoads,
    pub(super) nodes: VirtualNodes,
    servers: ServerMonitoring,
    prometheus: PrometheusQueries,
    pub(super) run: RunServices,
}

impl Host {
    pub(super) fn new(
        run: &Run,
        benchmark: Benchmark,
        plugins: Plugins,
        live: &LiveView,
    ) -> Result<Self, ExitError> {
        let (runtime, stop) = (run.runtime()?, &run.job.stop);
        let _runtime_guard = runtime.enter();
        let prometheus = run
            .job
            .prometheus
            .as_ref()
            .map(|source| Client::new(&source.client_config))
            .transpose()
            .map_err(ClientError::into_failed)?;
        let id: RunId = run.id.parse().or_exit(Exit::Failure)?;
        let mut access = Access {
            targets_simulator: run.has_own_simulator(),
            ..benchmark.access(&run.job.access.policy, &id)
        };
        if plugins.has_third_party_workload() {
            access.confine_pods();
        }
        let session = Arc::clone(run.open_session(Some(access))?);
        let cluster = session.cluster();
        runtime
            .block_on(cluster.resolve_kind("v1", "Namespace"))
            .map_err(|error| anyhow!("cannot use {}: {error}", run.target.description))
            .or_exit(Exit::Target)?;
        let server_version = runtime.block_on(server_version::fetch_fact(cluster));
        let allowed = benchmark.allowed_programs.clone();
        let programs = Programs::new(allowed, &run.target.config, stop.clone())
            .context("cannot write a kubeconfig for the programs permitted by --allow")
            .or_exit(Exit::Failure)?;

        let shared = Shared::new(run, benchmark, session, live);
        let setup = Arc::new(RunSetup::new(run, &shared));
        let target = run.target.server.clone();
        let servers = Arc::new(Servers::new(
            target,
            stop.clone(),
            shared.thresholds.clone(),
        ));
        Ok(Self {
            cluster: ClusterOperations::new(run, &shared, &setup),
            tracking: Tracking::new(run, &shared),
            loads: BackgroundLoads::new(run, &shared, &setup, plugins),
            nodes: VirtualNodes::new(run, &shared),
            servers: ServerMonitoring::new(run, &shared, &setup, &servers),
            prometheus: PrometheusQueries::new(run, &shared, prometheus),
            run: RunServices::new(run, &shared, &setup, &servers, programs),
            shared,
            setup,
            server_version,
        })
    }
}
