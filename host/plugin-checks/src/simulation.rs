//! Runs a plugin against the simulator, through the same code as `run --sim`.

use std::{path::Path, sync::Arc, time::Duration};

use kperf_cluster::access::authorization_gate::Access;
use kperf_engine::config::EngineConfig;
use kperf_input::{
    common_keys::{CommonKeys, SetupEntry},
    plugins::{Plugins, file_access::FileAccess},
    profile::{self, CountOrAuto, Profile},
};
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{
    FinishedRun, Invocation,
    cleanup::CleanupOptions,
    driver,
    job::{Job, Mode},
    output::live_progress::LiveView,
    run_id,
    setup::Setup,
    target::TargetChoice,
};
use kperf_runtime::Plugin;
use kperf_sim::SimConfig;
use kperf_workloads::{
    benchmark::{self, Benchmark},
    load::{Load, Preparation, Role, job_from_profile, phases::PreparedPhase},
};
use serde_json::Value;

pub(super) const SEED: u64 = 1;
/// The load of a generator. It is paced, so that responses arrive while the generator still produces requests.
const ITERATIONS: i64 = 100;
const RATE: f64 = 200.0;

/// The load whose report an exporter gets. It has successes, errors, a workflow, and a passed and a failed threshold.
const SAMPLE_PROFILE: &str = "\
version: 1
description: sample load of plugin test
specs:
  - rate: 400
    total: 40
    requests:
      - {name: list namespaces, request: {path: /api/v1/namespaces}}
      - {name: get missing pod, request: {path: /api/v1/namespaces/default/pods/missing}}
      - name: workflow
        steps:
          - {name: get, path: /api/v1/namespaces/default}
          - {name: list, path: /api/v1/namespaces/default/configmaps}
thresholds:
  - response p99 < 1m
  - errors ratio < 1%
";

/// The settings of a test run. Each run starts its own simulator.
pub struct Simulation {
    pub invocation: Invocation,
    pub simulator: SimConfig,
    /// The objects to create before the plugin runs.
    pub setup: Vec<SetupEntry>,
    pub engine: EngineConfig,
    pub timeout: Duration,
}

/// A load whose generators have accepted their configurations.
pub(super) struct PreparedLoad {
    job: Job,
    pub(super) phases: Vec<PreparedPhase>,
}

impl PreparedLoad {
    pub(super) fn run(self) -> Result<FinishedRun, ExitError> {
        let load = Load {
            phases: self.phases,
            role: Role::Standalone(Preparation::Preflight),
        };
        driver::run(vec![(self.job, load)], Mode::Execute, LiveView::silent())
    }
}

impl Simulation {
    /// Validates the manifests of the set-up.
    pub fn validate(&self) -> Result<(), ExitError> {
        Setup::from_profile(&self.profile("", None), &self.invocation.plugins).map(drop)
    }

    /// The profile of a run with one generator.
    pub(super) fn profile(&self, plugin: &str, config: Option<Value>) -> Profile {
        let mut profile = Profile::for_plugin(plugin, config);
        profile.common.setup.clone_from(&self.setup);
        profile.scope.run = Some(run_id::generate());
        profile
    }

    pub(super) fn prepare_generator(
        &self,
        mut profile: Profile,
        plugin: &Plugin,
        plugins: &mut Plugins,
    ) -> Result<PreparedLoad, ExitError> {
        profile.flags.total = Some(ITERATIONS);
        profile.flags.client = Some(CountOrAuto::Fixed(ITERATIONS));
        profile.flags.rate = (!plugin.inspection().arrivals).then_some(RATE);
        self.prepare(&profile, plugins)
    }

    pub(super) fn run_sample_load(&self, plugins: &mut Plugins) -> Result<FinishedRun, ExitError> {
        let is_lenient = false;
        let parsed = profile::parse(SAMPLE_PROFILE, Path::new("sample profile"), is_lenient);
        let mut profile = parsed.or_exit(Exit::Failure)?.profile;
        profile.common.setup.clone_from(&self.setup);
        let mut load = self.prepare(&profile, plugins)?;
        load.job.labels = vec![("test".to_owned(), "sample".to_owned())];
        load.job.server = ServerMetrics::BeforeAndAfter { explicit: false };
        // The timeout bounds the tested plugin, which has no part in this load.
        load.job.timeout = None;
        load.run()
    }

    pub(super) fn run_benchmark(
        &self,
        plugin: &Arc<Plugin>,
        config: &Value,
        mut common: CommonKeys,
        files: &FileAccess,
        plugins: Plugins,
    ) -> Result<FinishedRun, ExitError> {
        let access = Access::for_user_profile(Vec::new());
        let target = self.target().with_simulator_addons();
        common.setup.splice(..0, self.setup.iter().cloned());
        let setup = match plugin.manifest().declarations.common_keys {
            Some(_) => Setup::for_benchmark(plugin, &common, files, None)?,
            None => Setup::from_profile(&self.profile("", None), &self.invocation.plugins)?,
        };
        let job = Job {
            setup,
            ..Job::new(
                self.invocation.clone(),
                target,
                access,
                self.engine.clone(),
                Some(SEED),
            )
        };
        let benchmark = Benchmark::new(Arc::clone(plugin), config.clone(), files);
        benchmark::run(
            self.with_test_settings(job),
            benchmark,
            plugins,
            LiveView::silent(),
        )
    }

    fn prepare(&self, profile: &Profile, plugins: &mut Plugins) -> Result<PreparedLoad, ExitError> {
        let (engine, live) = (self.engine.clone(), LiveView::silent());
        let (job, phases) = job_from_profile(
            &self.invocation,
            profile,
            engine,
            Some(SEED),
            self.target(),
            plugins,
            &live,
        )?;
        let job = self.with_test_settings(job);
        Ok(PreparedLoad { job, phases })
    }

    fn target(&self) -> TargetChoice {
        TargetChoice::Sim(Box::new(self.simulator.clone()))
    }

    /// Limits the duration of a job. A cleanup is unnecessary, because the objects end with the simulator.
    fn with_test_settings(&self, mut job: Job) -> Job {
        job.timeout = Some(self.timeout);
        job.load.drain = Some(self.timeout);
        job.cleanup = CleanupOptions {
            keep: true,
            ..job.cleanup
        };
        job.returns_report = true;
        job
    }
}
