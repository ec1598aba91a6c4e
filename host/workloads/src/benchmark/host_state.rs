//! The host state behind a benchmark plugin's calls, from the first call until the cleanup. Sibling modules implement
//! the individual interfaces.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Instant, SystemTime},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::{
    RunId, Session, access::authorization_gate::Access, api::ApiFailure,
    object_tracking::TrackOptions,
};
use kperf_engine::{StopSignal, config::Target};
use kperf_input::plugins::Plugins;
use kperf_monitoring::server_metrics::prometheus::{Client, ClientError};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    shutdown::Shutdown,
};
use kperf_run::{
    Observation, Period, Run, cleanup::CleanupOptions, output::live_progress::LiveView,
    setup::Setup,
};
use kperf_runtime::{Failure, benchmark::UnsupportedCalls, failure};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};

use super::{
    Benchmark,
    api_server_monitoring::{Servers, readiness_polling::Probes},
    background_load::BackgroundLoads,
    cluster_operations::{background_call::CallLimits, webhook::WebhookLimits},
    component_observer::MAX_OBSERVERS,
    dry_run::Declarations,
    measured_work::WorkState,
    object_latencies::LatencyReporter,
    plugin_thresholds::PluginThresholds,
    progress::ProgressDisplay,
    result_recorder::Recorder,
    run_context::local_programs::Programs,
    server_version,
    settings::Settings,
    stalled_waits::StalledWaits,
    threshold_validation::PlannedBenchmark,
    virtual_nodes::AddedPools,
};

pub(super) struct Host {
    pub(super) benchmark: Benchmark,
    pub(super) session: Arc<Session>,
    pub(super) setup: Setup,
    /// Set once a deferred set-up has been applied.
    pub(super) deferred_setup: OnceCell<()>,
    /// The error of a deferred set-up, which ends the run as it ends a profile.
    pub(super) setup_error: Mutex<Option<ExitError>>,
    pub(super) cleanup: CleanupOptions,
    pub(super) settings: Settings,
    pub(super) recorder: Arc<Recorder>,
    pub(super) latencies: LatencyReporter,
    pub(super) progress: Arc<ProgressDisplay>,
    pub(super) stalls: Arc<StalledWaits>,
    pub(super) target: Target,
    /// Whether the target is a simulator that was started for this run.
    pub(super) targets_simulator: bool,
    /// The origin of the timestamps that the plugin sees.
    pub(super) epoch: Instant,
    pub(super) shutdown: Shutdown,
    pub(super) track_options: TrackOptions,
    /// The same instant on the clock of the report.
    pub(super) start: SystemTime,
    pub(super) server_version: Option<(String, String)>,
    /// Set once the benchmark has modified the cluster or sent a load.
    pub(super) has_started: AtomicBool,
    pub(super) webhook_limits: WebhookLimits,
    /// Empty unless this is a dry run.
    pub(super) declared: Arc<Mutex<Declarations>>,
    pub(super) call_limits: CallLimits,
    pub(super) loads: BackgroundLoads,
    pub(super) thresholds: PluginThresholds,
    pub(super) pools: AddedPools,
    pub(super) programs: Programs,
    pub(super) servers: Arc<Servers>,
    pub(super) observation: Option<Arc<Observation>>,
    pub(super) period: Period,
    pub(super) work: WorkState,
    pub(super) observers: Arc<Semaphore>,
    pub(super) probes: Probes,
    pub(super) prometheus: Option<Client>,
}

// Provides the defaults for functions that this host does not implement.
impl UnsupportedCalls for Host {}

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
        let targets_simulator = run.has_own_simulator();
        let mut access = Access {
            targets_simulator,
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
        let target = run.target.server.clone();
        let recorder = Arc::new(Recorder::default());
        let server_version = runtime.block_on(server_version::fetch_fact(cluster));
        let allowed = benchmark.allowed_programs.clone();
        let programs = Programs::new(allowed, &run.target.config, stop.clone())
            .context("cannot write a kubeconfig for the programs permitted by --allow")
            .or_exit(Exit::Failure)?;
        let loads = BackgroundLoads::new(run, plugins);
        let thresholds = PluginThresholds {
            parts: Arc::default(),
            can_abort: Arc::default(),
            planned: PlannedBenchmark::new(&benchmark, &run.job),
            live: loads.thresholds.clone(),
            recorder: Arc::clone(&recorder),
        };
        let servers = Servers::new(target.clone(), stop.clone(), thresholds.clone());
        let probes = Probes::new(cluster.client().clone());
        Ok(Self {
            observation: run.observation.clone().filter(|_| !benchmark.is_dry_run()),
            benchmark,
            session,
            period: run.period.clone(),
            work: WorkState::default(),
            setup: run.job.setup.clone(),
            deferred_setup: OnceCell::new(),
            setup_error: Mutex::default(),
            cleanup: run.job.cleanup,
            settings: Settings::default(),
            latencies: LatencyReporter::new(
                Arc::clone(&recorder),
                loads.thresholds.clone(),
                run.start,
            ),
            recorder,
            progress: Arc::new(ProgressDisplay::new(
                live.is_plain(),
                run.job.invocation.warnings.clone(),
            )),
            stalls: Arc::default(),
            target,
            targets_simulator,
            epoch: run.epoch,
            shutdown: run.target.shutdown.clone(),
            track_options: TrackOptions::default(),
            start: run.start,
            server_version,
            has_started: AtomicBool::new(false),
            webhook_limits: WebhookLimits::default(),
            declared: Arc::default(),
            call_limits: CallLimits::default(),
            loads,
            thresholds,
            pools: AddedPools::default(),
            programs,
            servers: Arc::new(servers),
            observers: Arc::new(Semaphore::new(MAX_OBSERVERS)),
            probes,
            prometheus,
        })
    }

    /// Returns whether the plugin's file has turned the cleanup off.
    pub(super) fn keeps_objects(&self) -> bool {
        self.benchmark.may_keep_objects && self.recorder.keeps_objects()
    }

    pub(super) fn check_can_modify(&self) -> Result<(), Failure> {
        if self.benchmark.is_dry_run() {
            self.declared.lock().has_attempted_write = true;
            return Err(failure("denied", super::dry_run::WRITE_DENIED));
        }
        self.has_started.store(true, Relaxed);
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

pub(super) async fn unless_stopped<T>(
    stop: &StopSignal,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        () = stop.stopped() => Err(interrupted()),
        result = work => result,
    }
}

pub(super) fn interrupted() -> Failure {
    failure("interrupted", "the run is being stopped")
}

pub(super) fn to_plugin_failure(error: ApiFailure) -> Failure {
    failure(error.code.as_str(), error.to_string())
}
