//! The state that several interfaces of the host use. Each interface keeps handles to only those parts that it needs.

use std::sync::Arc;

use kperf_cluster::Session;
use kperf_run::{Observation, Run, output::live_progress::LiveView};

use super::{
    Benchmark, change_guard::ChangeGuard, checkpoints::RequestLog, measured_work::WorkTracker,
    plugin_thresholds::PluginThresholds, progress::ProgressDisplay, raw_object_file::RawObjectFile,
    result_recorder::Recorder, settings::Settings, stalled_waits::StalledWaits,
    threshold_validation::PlannedBenchmark,
};

pub(super) struct Shared {
    pub(super) benchmark: Arc<Benchmark>,
    pub(super) session: Arc<Session>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) progress: Arc<ProgressDisplay>,
    /// `None` without `--raw-data`.
    pub(super) raw_objects: Option<Arc<RawObjectFile>>,
    pub(super) stalls: Arc<StalledWaits>,
    pub(super) guard: Arc<ChangeGuard>,
    pub(super) work: Arc<WorkTracker>,
    pub(super) settings: Arc<Settings>,
    pub(super) request_log: Arc<RequestLog>,
    pub(super) thresholds: PluginThresholds,
    /// `None` in a dry run, which observes no component.
    pub(super) observation: Option<Arc<Observation>>,
}

impl Shared {
    pub(super) fn new(
        run: &Run,
        benchmark: Benchmark,
        session: Arc<Session>,
        live: &LiveView,
    ) -> Self {
        let recorder = Arc::new(Recorder::default());
        let observation = run.observation.clone().filter(|_| !benchmark.is_dry_run());
        let benchmark = Arc::new(benchmark);
        let work = WorkTracker::new(run, &benchmark, &session, &recorder, observation.clone());
        let thresholds = PluginThresholds {
            parts: Arc::default(),
            can_abort: Arc::default(),
            planned: PlannedBenchmark::new(&benchmark, &run.job),
            live: run.thresholds.clone(),
            recorder: Arc::clone(&recorder),
        };
        let progress = Arc::new(ProgressDisplay::new(
            live.is_plain(),
            run.job.invocation.warnings.clone(),
        ));
        Self {
            raw_objects: RawObjectFile::new(run, &benchmark, &progress).map(Arc::new),
            guard: Arc::new(ChangeGuard::new(benchmark.is_dry_run())),
            benchmark,
            session,
            recorder,
            progress,
            stalls: Arc::default(),
            work: Arc::new(work),
            settings: Arc::default(),
            request_log: Arc::default(),
            thresholds,
            observation,
        }
    }

    /// Returns whether the plugin's file has turned the cleanup off.
    pub(super) fn keeps_objects(&self) -> bool {
        self.benchmark.may_keep_objects && self.recorder.keeps_objects()
    }
}
