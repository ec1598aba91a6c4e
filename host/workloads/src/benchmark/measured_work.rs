//! Fits the run's [`Period`] to a benchmark's loads and bulks. The period is the time that the scraped metrics of the whole
//! run cover. The *costs* of a component are its resource usage in the period, divided by the requests or objects.
//!
//! The period starts with the plugin. It opens again if the first measured work follows a set-up, and closes provisionally
//! when the plugin announces its cleanup. This module also counts the requests that belong to no phase, because the costs of
//! components must cover them.
//!
//! The requests of node pools and of the warm-ups of runners cannot be counted, so a period with either has no costs for
//! the whole run.

use std::{
    mem,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use kperf_cluster::{Session, api::ApiFailure};
use kperf_monitoring::observe::Work;
use kperf_report::{ConditionKind, Severity};
use kperf_results::names::code;
use kperf_run::{Observation, Opening, Period, Run};
use kperf_runtime::Failure;
use parking_lot::Mutex;

use super::{Benchmark, call_failure::to_plugin_failure, result_recorder::Recorder};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Starting,
    /// The plugin has added a node pool, and has written nothing else. The pool is set-up if other work follows.
    AfterNodePool,
    /// The plugin has written single objects. They are set-up only if the plugin marks them, or if a warm-up follows.
    Writing,
    SettingUp,
    Measuring,
    /// The period has ended, unless more measured work follows.
    CleaningUp,
}

/// Follows the stages of a benchmark, and opens and closes the period accordingly.
pub(super) struct WorkTracker {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    observation: Option<Arc<Observation>>,
    period: Period,
    stage: Mutex<Stage>,
    /// Each [`MeasuredWork`] has a clone.
    running: Arc<()>,
    /// Whether the period contains a warm-up, a deletion or a node pool.
    has_unmeasured_work: AtomicBool,
    /// The plugin's successful requests outside its loads and bulks, since its start.
    pub(super) single_requests: Arc<Mutex<Work>>,
}

/// Keeps the period open while a load or a bulk runs.
pub(super) struct MeasuredWork {
    /// Set if the work must open the period again just before it starts.
    pub(super) period_to_open: Option<Period>,
    _running: Arc<()>,
}

impl WorkTracker {
    pub(super) fn new(
        run: &Run,
        benchmark: &Arc<Benchmark>,
        session: &Arc<Session>,
        recorder: &Arc<Recorder>,
        observation: Option<Arc<Observation>>,
    ) -> Self {
        Self {
            benchmark: Arc::clone(benchmark),
            session: Arc::clone(session),
            recorder: Arc::clone(recorder),
            observation,
            period: run.period.clone(),
            stage: Mutex::default(),
            running: Arc::default(),
            has_unmeasured_work: AtomicBool::new(false),
            single_requests: Arc::default(),
        }
    }

    /// Call this after the user's set-up, which may install the observed components.
    pub(super) async fn open_period(&self, opening: Opening) {
        if self.benchmark.is_dry_run() {
            return;
        }
        self.session.retries().clear();
        self.has_unmeasured_work.store(false, Relaxed);
        self.period.open_provisionally(opening).await;
        // A plugin that marks the end of its own set-up confirms the start later, with its first measured work.
        let is_marked = self.benchmark.plugin.manifest().declarations.setup.marked;
        if !is_marked && *self.stage.lock() != Stage::SettingUp {
            self.period.confirm_start();
        }
    }

    pub(super) async fn start_work_without_warm_up(&self) -> MeasuredWork {
        let mut work = self.start_measured_work(false).await;
        if let Some(period) = work.period_to_open.take() {
            period.open(Opening::AfterPreparation).await;
        }
        work
    }

    pub(super) async fn start_load_work(&self, has_warm_up: bool) -> MeasuredWork {
        let work = self.start_measured_work(has_warm_up).await;
        if has_warm_up && work.period_to_open.is_none() {
            self.add_unmeasured_work();
            // Runners do not report the requests of their warm-up.
            if self.benchmark.runners.is_some() {
                self.add_unknown_requests();
            }
        }
        work
    }

    /// A warm-up shows that the plugin's earlier activity was set-up, even if the plugin has not marked it.
    async fn start_measured_work(&self, has_warm_up: bool) -> MeasuredWork {
        let previous = mem::replace(&mut *self.stage.lock(), Stage::Measuring);
        let opens = match previous {
            Stage::AfterNodePool | Stage::SettingUp => true,
            Stage::Starting | Stage::Writing => has_warm_up,
            Stage::Measuring | Stage::CleaningUp => false,
        };
        if opens {
            self.has_unmeasured_work.store(false, Relaxed);
            self.period.cancel_start().await;
        } else if previous == Stage::CleaningUp {
            self.period.resume();
            self.add_unmeasured_work();
        } else if previous != Stage::Measuring {
            self.period.confirm_start();
        }
        MeasuredWork {
            period_to_open: opens.then(|| self.period.clone()),
            _running: Arc::clone(&self.running),
        }
    }

    /// A set-up between measured work does not end the period, because waits and pauses that count may follow it.
    pub(super) async fn enter_setup(&self) {
        let stage = *self.stage.lock();
        match stage {
            Stage::Starting | Stage::AfterNodePool | Stage::Writing => {
                *self.stage.lock() = Stage::SettingUp;
                self.period.cancel_start().await;
            }
            Stage::Measuring => self.add_unmeasured_work(),
            Stage::SettingUp | Stage::CleaningUp => {}
        }
    }

    pub(super) async fn enter_cleanup(&self) {
        let stage = *self.stage.lock();
        match stage {
            _ if self.has_running_work() => self.add_unmeasured_work(),
            Stage::Starting | Stage::Writing | Stage::Measuring => {
                *self.stage.lock() = Stage::CleaningUp;
                self.period.close_provisionally().await;
            }
            Stage::AfterNodePool | Stage::SettingUp | Stage::CleaningUp => {}
        }
    }

    fn has_running_work(&self) -> bool {
        Arc::strong_count(&self.running) > 1
    }

    /// Call this before a write outside a load or a bulk.
    pub(super) async fn start_single_write(&self) {
        let stage = *self.stage.lock();
        if matches!(stage, Stage::Starting | Stage::AfterNodePool) {
            *self.stage.lock() = Stage::Writing;
        }
        if stage == Stage::AfterNodePool {
            self.open_period(Opening::AfterPreparation).await;
        }
    }

    /// Call this before the creation or the deletion of a node pool, whose requests are partly those of kwok.
    pub(super) async fn start_node_pool_work(&self) {
        self.add_unknown_requests();
        let stage = *self.stage.lock();
        if stage != Stage::CleaningUp {
            self.add_unmeasured_work();
        }
        if stage == Stage::Starting {
            *self.stage.lock() = Stage::AfterNodePool;
            self.period.cancel_start().await;
        }
    }

    /// Counts a single request if it has succeeded.
    pub(super) fn count_request<T>(&self, result: Result<T, ApiFailure>) -> Result<T, Failure> {
        let value = result.map_err(to_plugin_failure)?;
        self.add_single_requests(Work {
            requests: 1,
            objects: 0,
        });
        Ok(value)
    }

    pub(super) fn add_single_requests(&self, added: Work) {
        let mut total = self.single_requests.lock();
        *total = *total + added;
        if let Some(observation) = &self.observation {
            observation.add_unmeasured(added);
        }
    }

    /// Omits the costs of the whole run, unless the period is opened again.
    fn add_unknown_requests(&self) {
        if let Some(observation) = &self.observation {
            *observation.unmeasured.lock() = None;
        }
    }

    fn add_unmeasured_work(&self) {
        self.has_unmeasured_work.store(true, Relaxed);
    }

    /// Call this after the plugin has ended, when the period cannot be opened again.
    pub(super) fn report_unmeasured_work(&self) {
        let is_only_setup = *self.stage.lock() == Stage::SettingUp;
        if self.period.is_monitored() && (is_only_setup || self.has_unmeasured_work.load(Relaxed)) {
            self.recorder
                .record(ConditionKind::ScrapesCoverUnmeasuredWork);
            let message = "the scraped metrics of the whole run also cover unmeasured work, such as a warm-up or a deletion";
            self.recorder.add_finding_once(
                Severity::Info,
                code::SERVER_WINDOW_BEGINS_EARLY,
                message,
            );
        }
    }
}
