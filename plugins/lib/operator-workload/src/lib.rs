//! Measures how fast a controller reconciles the objects of an operator file. Used by `operator` and `search`.
//!
//! ```text
//! file → class, schedule → measurement (when to write) → population (writer, watch) → object (state machine)
//!                                                                      ↓
//!        controller_metrics, idle → report ← class_results (latencies, problems, gauges), timeline
//! ```
//!
//! `activity` sums up the work queues of the controller, and `bottleneck` decides why it is slow.
//!
//! In batches, all objects are created, then all are updated, and then all are deleted. In a flow, each object has a
//! `lifetime` and proceeds independently. `mode` has the differences.
//!
//! Each latency starts when the object's own request is sent, and ends when the watch event arrives.
//! `docs/reference/operator.md` describes the results.

mod activity;
pub mod bottleneck;
mod class;
mod class_results;
mod controller_metrics;
mod costs;
pub mod descriptors;
mod early_stop;
mod file;
mod gauge;
mod generation;
mod goal;
mod idle;
mod latencies;
mod latency_trend;
mod measurement;
mod mode;
pub mod names;
mod object;
mod object_results;
mod ownership;
mod population;
mod preview;
mod problems;
mod restart;
mod schedule;
mod status_text;
mod template;
mod timeline;
mod watch;
mod writer;

use kperf_formats::report_names::KEEP_LABEL;
use kperf_sdk::benchmark::prelude::*;

use crate::{
    class::Class,
    controller_metrics::Controller,
    idle::IdlePeriod,
    latency_trend::Extension,
    measurement::{Params, SearchStep},
    mode::Mode,
    names::metric,
    object::Write,
    schedule::{Length, Mix, Pace, Plan},
};
pub use crate::{
    class_results::Completions,
    file::{MAX_OBJECTS, OperatorFile},
    latencies::MeanLatency,
    measurement::Measurement,
    problems::Problem,
};

const RUN_LABEL: &str = "kperf-host.io/run";
const FLOW_METRICS: [&str; 4] = [
    metric::OBJECTS_FAILED.as_str(),
    metric::OBJECTS_UNFINISHED.as_str(),
    metric::BACKLOG_PEAK.as_str(),
    metric::BACKLOG_GROWTH.as_str(),
];

/// A validated operator file.
pub struct OperatorWorkload {
    run_id: String,
    seed: u64,
    start_unix_us: u64,
    classes: Vec<Class>,
    mode: Mode,
    plan: Plan,
    idle: Option<IdlePeriod>,
    timeout_ns: u64,
    controller: Option<Controller>,
    /// The user's thresholds, which may allow objects to fail.
    thresholds: Vec<String>,
    /// Whether [`FLOW_METRICS`] are reported. A file with only the keys of plain batches omits them, unless a threshold uses one.
    has_flow_metrics: bool,
    /// The name of the latency from a create to readiness.
    ready_name: &'static str,
    /// The last write that each object gets: the delete, or the create after [`Self::until_ready`].
    last_write: Write,
    /// Whether `--keep` is set.
    keeps_objects: bool,
}

/// A step of a search, which replaces the rate and the length of the file.
pub struct Step<'a> {
    pub name: &'a str,
    pub rate: f64,
    /// The number of objects of a step of the usual length.
    pub base_count: u64,
    /// The step starts with this many objects, and doubles them up to `max_count` while its backlog rises.
    pub count: u64,
    pub max_count: u64,
    /// The expected time from a create to readiness.
    pub ready_seconds: f64,
}

impl OperatorWorkload {
    /// Validates the file. Changes nothing in the cluster.
    pub fn new(
        context: &RunContext,
        file: &OperatorFile,
        thresholds: Vec<String>,
    ) -> Result<Self, Failure> {
        let is_on_flow_metric = |threshold: &String| {
            FLOW_METRICS
                .iter()
                .any(|name| thresholds::is_on(threshold, name))
        };
        let classes = class::resolve(context, file)?;
        let workload = Self {
            run_id: context.run_id.clone(),
            seed: context.seed,
            start_unix_us: context.start_unix_us,
            mode: classes.first().map_or(Mode::Batches, Class::mode),
            classes,
            plan: Plan::from_file(file)?,
            idle: (file.idle.as_ref())
                .map(|duration| IdlePeriod::new(duration, file.metrics.as_ref()))
                .transpose()?,
            timeout_ns: file.timeout.to_positive_ns("timeout")?,
            controller: (file.metrics.as_ref())
                .map(|metrics| Controller::new(context, metrics))
                .transpose()?,
            has_flow_metrics: file.has_flow_keys() || thresholds.iter().any(is_on_flow_metric),
            thresholds,
            ready_name: metric::CREATE_TO_READY,
            last_write: Write::Delete,
            keeps_objects: context.label(KEEP_LABEL).is_some(),
        };
        if workload.idle.is_some() && workload.mode.has_steady_state() {
            let message = "cannot be combined with `lifetime`, because the objects must stay; measure the idle period in another run";
            return Err(Failure::invalid_config("idle", message));
        }
        Ok(workload)
    }

    /// Measures only the time to readiness, under this name. The caller deletes the objects.
    #[must_use]
    pub fn until_ready(self, name: &'static str) -> Self {
        Self {
            ready_name: name,
            last_write: Write::Create,
            ..self
        }
    }

    fn mix(&self) -> Mix {
        Mix::new(self.classes.iter().map(|class| class.shares))
    }

    /// Selects the run's objects of a class.
    fn scope(&self, class: &Class) -> Scope {
        Scope::namespace(class.manifest.namespace().unwrap_or_default())
            .labels(format!("{RUN_LABEL}={}", self.run_id))
    }

    /// Checks the file for a run of its own.
    pub fn check_run(&self) -> Result<(), Failure> {
        self.plan.check(self.mode)?;
        restart::check(&self.plan, &self.thresholds)?;
        let mix = self.mix();
        let existing: f64 = (self.classes.iter().enumerate())
            .filter_map(|(index, class)| {
                Some(self.plan.peak_count(class.lifetime_ns?) as f64 * mix.ratio(index))
            })
            .sum();
        if existing.round() > MAX_OBJECTS as f64 {
            let message = format!(
                "{existing:.0} objects would exist at once, which exceeds the limit of {MAX_OBJECTS}; lower the rate or `lifetime`"
            );
            return Err(Failure::invalid_config("lifetime", message));
        }
        Ok(())
    }

    /// Checks the file for a search.
    pub fn check_search(&self) -> Result<(), Failure> {
        match self.plan.pace {
            Pace::Staged(_) => Err(Failure::invalid_config(
                "stages",
                "a search sets a constant rate for each step; remove `stages`",
            )),
            Pace::Constant(_) | Pace::Unlimited => Ok(()),
        }
    }

    /// Runs the file as written, and reports the results.
    pub fn measure(&self) -> Result<Measurement, Failure> {
        measurement::run(Params {
            workload: self,
            plan: &self.plan,
            step: None,
        })
    }

    /// Explains a whole run whose objects were too slow for a threshold or the timeout, or whose backlog grew in a work queue.
    pub fn diagnose(&self, measurement: &Measurement) -> Option<bottleneck::Diagnosis> {
        // The results of a whole run belong to no part.
        let has_failed = |threshold: &&String| {
            let results = run::evaluate("", &[thresholds::comparison(threshold).to_owned()], None);
            (results.iter().flatten()).any(|result| result.status == ThresholdStatus::Failed)
                || measurement.exceeds_window_limit(threshold)
        };
        self.controller.as_ref()?;
        let limits =
            (self.thresholds.iter()).filter(|threshold| measurement.limits_delay(threshold));
        let failed = Vec::from_iter(limits.filter(has_failed).cloned());
        let diagnosis =
            bottleneck::diagnose(&[&measurement.controller_results(self, &failed)?], None)?;
        let has_timed_out = measurement.unfinished > 0
            && (measurement.problems.iter()).any(|problem| !problem.is_tolerated);
        // The backlog of a healthy controller also grows at first, until its first objects are ready.
        let is_overloaded = measurement.is_backlog_growing() && diagnosis.has_backlog;
        (has_timed_out || is_overloaded || !failed.is_empty()).then_some(diagnosis)
    }

    pub fn measure_step(&self, step: &Step<'_>) -> Result<Measurement, Failure> {
        let plan = Plan {
            pace: Pace::Constant(step.rate),
            length: Length::Count(step.count),
            warm_up_ns: (self.warm_up_seconds(step.ready_seconds) * 1e9) as u64,
            ..self.plan.clone()
        };
        let extension = Extension {
            base_count: step.base_count,
            max_count: step.max_count,
        };
        measurement::run(Params {
            workload: self,
            plan: &plan,
            step: Some(SearchStep {
                name: step.name,
                extension,
            }),
        })
    }

    /// Takes one unmeasured object of each of these classes through its lifecycle, before the step `name`. Returns false if one
    /// of them timed out. Otherwise the controller has finished the work that it had queued before.
    pub fn probe(&self, classes: &[usize], name: &str) -> Result<bool, Failure> {
        let plan = Plan {
            pace: Pace::Unlimited,
            ..self.plan.clone()
        };
        let extension = Extension {
            base_count: 0,
            max_count: 0,
        };
        let params = Params {
            workload: self,
            plan: &plan,
            step: Some(SearchStep { name, extension }),
        };
        measurement::probe(params, classes)
    }

    /// Waits until the controller's work queues have drained, if its metrics show them.
    pub fn wait_for_queues(&self) -> Result<(), Failure> {
        (self.controller.iter())
            .try_for_each(|controller| controller.wait_for_queues(self.timeout_ns))
    }

    /// A flow has settled once its first objects are deleted.
    fn warm_up_seconds(&self, ready_seconds: f64) -> f64 {
        let settled = if self.mode.has_steady_state() {
            self.lifetime_seconds() + ready_seconds
        } else {
            0.0
        };
        settled.max(self.plan.warm_up_ns as f64 / 1e9)
    }

    fn lifetime_seconds(&self) -> f64 {
        let lifetimes = self.classes.iter().filter_map(|class| class.lifetime_ns);
        lifetimes.max().unwrap_or(0) as f64 / 1e9
    }

    /// Returns how long a step takes if the controller keeps up.
    pub fn step_seconds(&self, step: &Step<'_>) -> f64 {
        let (arrivals, warm_up) = (
            step.count as f64 / step.rate,
            self.warm_up_seconds(step.ready_seconds),
        );
        match self.mode {
            Mode::Batches => warm_up + self.batches_seconds(step, arrivals),
            Mode::Flow => warm_up + arrivals + self.lifetime_seconds(),
        }
    }

    /// Returns the duration of all batches and of the idle period, if the creates take `arrivals` seconds.
    fn batches_seconds(&self, step: &Step<'_>, arrivals: f64) -> f64 {
        let has_updates = self.classes.iter().any(|class| class.update.is_some());
        let deletes = if self.last_write == Write::Delete {
            step.base_count as f64 / step.rate
        } else {
            0.0
        };
        let idle = self
            .idle
            .as_ref()
            .map_or(0.0, |idle| idle.duration_ns as f64 / 1e9);
        arrivals * if has_updates { 2.0 } else { 1.0 } + deletes + idle
    }
}
