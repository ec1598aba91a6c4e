//! Evaluates thresholds with [`Options`](super::Options) on the intervals of a load, as they arrive.
//!
//! ```text
//! interval → timeline (times, pauses) → sum of the concurrent loads
//!          → one tracker per threshold and target → a report of the window → `evaluate`
//! ```
//!
//! A [`Target`] is the requests or workflows that have one value per window. A window is evaluated as a small report, so the rules
//! for whole runs apply to it. Memory does not grow with the length of the run or of the window.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::Interval;
use kperf_report::{ConditionKind, Finding, Labels, Metric, Report, Threshold};

use self::{
    concurrent_loads::ConcurrentLoads,
    object_windows::WorstObjectWindow,
    target::Target,
    timeline::{IntervalTiming, Timeline},
    tracker::{Tracker, WindowResult},
};
pub use self::{concurrent_loads::LoadId, object_windows::ObjectWindow, objects::ObjectProgress};
use super::{SeriesKind, ThresholdSpec};
use crate::{estimate::Decision, names::code};

mod concurrent_loads;
mod failing_iterations;
mod in_flight;
mod object_windows;
mod objects;
mod ramp_up;
mod stored_intervals;
mod target;
mod timeline;
mod tracker;
mod verdict;
mod window;

pub use stored_intervals::parse_counters;
pub(crate) use stored_intervals::{evaluate_stored_intervals, planned_length, restore_intervals};

/// The result of a threshold that aborts the load, and the time of the abort.
type Abort = (Threshold, Duration);

#[derive(Clone, Debug)]
pub struct Monitor {
    interval: Duration,
    loads: ConcurrentLoads,
    thresholds: Vec<MonitoredThreshold>,
    /// Includes the thresholds without options, because they may limit the failures in a window.
    specs: Vec<ThresholdSpec>,
    /// Only the first abort counts.
    abort: Option<Abort>,
}

#[derive(Clone, Debug)]
struct MonitoredThreshold {
    spec: ThresholdSpec,
    /// Used if the threshold applies to one load, whose time starts with that load.
    timeline: Timeline,
    trackers: BTreeMap<Target, Tracker>,
    object_window: WorstObjectWindow,
}

impl MonitoredThreshold {
    /// Returns the failure if it should abort the load.
    fn observe(
        &mut self,
        interval: &Interval,
        timing: &IntervalTiming,
        kind_of: &dyn Fn(&str) -> SeriesKind,
        specs: &[ThresholdSpec],
    ) -> Option<Abort> {
        let kinds: Vec<SeriesKind> = interval
            .series
            .iter()
            .map(|series| kind_of(&series.name))
            .collect();
        for target in Target::all(&self.spec, interval, &kinds) {
            self.trackers
                .entry(target)
                .or_insert_with_key(|target| Tracker::new(&self.spec, target));
        }
        let mut failure = None;
        for (target, tracker) in &mut self.trackers {
            let measured = target.measure(interval, &kinds);
            if measured.failed > 0 {
                tracker.classify_failures(interval, specs);
            }
            let waiting = target.waiting(&self.spec, timing, kind_of);
            let counters = target.counters(timing, kind_of);
            failure = failure.or(tracker.observe(interval, measured, counters, waiting, timing));
        }
        failure
    }

    /// Adds the worst window of a benchmark's objects to `results`, and its note to the report.
    fn add_object_result(self, results: &mut Vec<Threshold>, report: &mut Report) {
        let spec = &self.spec;
        let needs_result = spec.options.window.is_some() && !has_result(results, &spec.expression);
        if let Some((result, note)) = self
            .object_window
            .result(spec, report)
            .filter(|_| needs_result)
        {
            report.findings.extend(note);
            results.push(result);
        }
    }

    /// True if no window can decide the threshold, so that the whole run must stand in for one.
    fn needs_whole_run(&self, report: &Report) -> bool {
        if self.trackers.values().any(Tracker::has_only_ramp_up) {
            // The whole run includes the ramp-up too, so only a pass is conclusive.
            return self.spec.evaluate(&self.spec.scope(report)).decision == Decision::Pass;
        }
        !self.trackers.values().any(Tracker::has_full_window)
    }

    /// Adds the worst windows of the loads to `results`, and their notes to the report.
    fn add_load_results(mut self, results: &mut Vec<Threshold>, report: &mut Report) {
        self.trackers.values_mut().for_each(Tracker::flush);
        let spec = &self.spec;
        if spec.options.window.is_some() && self.needs_whole_run(report) {
            let message = format!(
                "threshold `{}` was evaluated on the whole run, because its requests did not fill a window",
                spec.expression
            );
            if !has_result(results, &spec.expression) {
                report
                    .findings
                    .push(Finding::info(code::THRESHOLD_WINDOW, message));
            }
            return;
        }
        report
            .findings
            .extend(self.trackers.values().filter_map(Tracker::ramp_up_note));
        let worst = self.worst_windows(report);
        for (mut result, note) in worst.into_values().map(WindowResult::into_result) {
            // An iteration that never finished is in no window.
            if result.passed && spec.is_on_workflows() {
                let whole_run = spec.evaluate(&spec.scope(report));
                let lacks_iterations =
                    whole_run.is_within_limit() && whole_run.decision != Decision::Pass;
                if lacks_iterations {
                    result = whole_run.to_threshold();
                }
            }
            if !has_result(results, &result.expression) {
                report.findings.extend(note);
                results.push(result);
            }
        }
    }

    /// Returns the worst window of all targets, by expression. A preset has one expression for each kind of API call.
    fn worst_windows(&self, report: &Report) -> BTreeMap<String, WindowResult> {
        let mut worst: BTreeMap<String, WindowResult> = BTreeMap::new();
        for mut window in self.trackers.values().filter_map(Tracker::worst) {
            if report.is_completed() {
                window.count_abandoned_as_failed();
            }
            let expression = window.expression();
            if worst
                .get(expression)
                .is_none_or(|other| window.is_worse(other))
            {
                worst.insert(expression.to_owned(), window);
            }
        }
        worst
    }
}

impl Monitor {
    /// Monitors the thresholds that have options. `interval` is the planned length of an interval.
    pub fn new(specs: &[ThresholdSpec], interval: Duration) -> Self {
        let mut monitor = Self {
            interval,
            loads: ConcurrentLoads::new(interval),
            thresholds: Vec::new(),
            specs: Vec::new(),
            abort: None,
        };
        specs.iter().cloned().for_each(|spec| monitor.add(spec));
        monitor
    }

    /// Monitors one more threshold, if it has options.
    pub fn add(&mut self, spec: ThresholdSpec) {
        self.specs.push(spec.clone());
        if !spec.options.is_empty() {
            self.thresholds.push(MonitoredThreshold {
                spec,
                timeline: Timeline::new(self.interval),
                trackers: BTreeMap::new(),
                object_window: WorstObjectWindow::default(),
            });
        }
    }

    /// All thresholds, including those without options.
    pub fn specs(&self) -> &[ThresholdSpec] {
        &self.specs
    }

    /// Announces a load that may run concurrently with others. Until [`Monitor::end_load`], thresholds on the whole run
    /// wait for its intervals.
    pub fn start_load(&mut self) -> LoadId {
        self.loads.start()
    }

    /// Evaluates the intervals that waited for this load. Returns the same as [`Monitor::observe`].
    pub fn end_load(
        &mut self,
        load: LoadId,
        kind_of: &dyn Fn(&str) -> SeriesKind,
        can_abort: bool,
    ) -> bool {
        self.loads.end(load);
        let failure = self.observe_sums(kind_of);
        can_abort && self.abort_on(failure)
    }

    /// Evaluates the next interval of a run without concurrent loads. Returns true, at most once, if the load must be
    /// aborted. `can_abort` is false if the load is already stopping.
    pub fn observe(
        &mut self,
        interval: &Interval,
        kind_of: &dyn Fn(&str) -> SeriesKind,
        can_abort: bool,
    ) -> bool {
        self.observe_load(LoadId::default(), interval, kind_of, can_abort)
    }

    /// Like [`Monitor::observe`], for one of several loads.
    pub fn observe_load(
        &mut self,
        load: LoadId,
        interval: &Interval,
        kind_of: &dyn Fn(&str) -> SeriesKind,
        can_abort: bool,
    ) -> bool {
        if self.thresholds.is_empty() {
            return false;
        }
        self.loads.push(load, interval);
        let mut failure = self.observe_sums(kind_of);
        for threshold in &mut self.thresholds {
            if threshold.spec.load() == Some(&interval.phase) {
                let timing = threshold.timeline.advance(interval);
                failure = failure.or(threshold.observe(interval, &timing, kind_of, &self.specs));
            }
        }
        can_abort && self.abort_on(failure)
    }

    fn observe_sums(&mut self, kind_of: &dyn Fn(&str) -> SeriesKind) -> Option<Abort> {
        let mut failure = None;
        while let Some((sum, timing)) = self.loads.pop() {
            for threshold in &mut self.thresholds {
                if threshold.spec.load.is_none() && !threshold.spec.is_on_objects() {
                    failure = failure.or(threshold.observe(&sum, &timing, kind_of, &self.specs));
                }
            }
        }
        failure
    }

    /// True if a threshold needs [`Monitor::observe_objects`] for this distribution.
    pub fn monitors(&self, distribution: &str) -> bool {
        self.thresholds
            .iter()
            .any(|threshold| threshold.spec.can_abort() && threshold.spec.is_on(distribution))
    }

    /// Evaluates a distribution that a benchmark has measured for `elapsed`. Returns the same as [`Monitor::observe`].
    pub fn observe_objects(&mut self, progress: &ObjectProgress<'_>, elapsed: Duration) -> bool {
        let failure = self
            .aborting_specs(elapsed)
            .filter(|spec| spec.selects_objects(progress.name, progress.labels))
            .find_map(|spec| spec.early_failure(progress));
        self.abort_on(failure.map(|failure| (failure, elapsed)))
    }

    /// Returns the lengths of the windows that [`Monitor::observe_object_window`] needs for this distribution.
    pub fn object_windows(&self, name: &str, labels: &Labels) -> impl Iterator<Item = Duration> {
        let specs = self.thresholds.iter().map(|threshold| &threshold.spec);
        specs.filter_map(move |spec| spec.object_window(name, labels))
    }

    /// Evaluates a window whose objects have all ended. `live` has the time since the start of the distribution, and the
    /// longest pause of the process; it is `None` if the window must not abort. Returns the same as [`Monitor::observe`].
    pub fn observe_object_window(
        &mut self,
        window: &ObjectWindow,
        live: Option<(Duration, Duration)>,
    ) -> bool {
        let (name, labels) = (&window.description.distribution, &window.description.labels);
        let mut failure = None;
        for MonitoredThreshold {
            spec,
            object_window,
            ..
        } in &mut self.thresholds
        {
            if spec.object_window(name, labels) != Some(window.length) {
                continue;
            }
            object_window.observe(spec, window);
            if let Some((elapsed, pause)) = live
                && spec
                    .options
                    .abort_after
                    .is_some_and(|delay| elapsed >= delay)
            {
                failure = failure.or_else(|| Some((window.certain_failure(spec, pause)?, elapsed)));
            }
        }
        self.abort_on(failure)
    }

    /// Evaluates the metrics of components that have been observed for `elapsed`. Returns the same as [`Monitor::observe`].
    pub fn observe_components(&mut self, metrics: &[Metric], elapsed: Duration) -> bool {
        let report = Report {
            metrics: metrics.to_vec(),
            ..Report::default()
        };
        // A threshold that can never be evaluated would leave the load unguarded.
        let failure = self
            .aborting_specs(elapsed)
            .filter(|spec| spec.is_on_components())
            .map(|spec| spec.evaluate_components(&report))
            .find(|result| {
                result.decision == Decision::Fail || result.spec.type_problem(metrics).is_some()
            })
            .map(|result| result.to_threshold());
        self.abort_on(failure.map(|failure| (failure, elapsed)))
    }

    fn aborting_specs(&self, elapsed: Duration) -> impl Iterator<Item = &ThresholdSpec> {
        let is_due = move |delay| elapsed >= delay;
        self.thresholds
            .iter()
            .map(|threshold| &threshold.spec)
            .filter(move |spec| spec.options.abort_after.is_some_and(is_due))
    }

    fn abort_on(&mut self, failure: Option<Abort>) -> bool {
        let aborts = self.abort.is_none() && failure.is_some();
        if aborts {
            self.abort = failure;
        }
        aborts
    }

    /// True if [`Monitor::observe`] has requested an abort.
    pub fn has_aborted(&self) -> bool {
        self.abort.is_some()
    }

    /// Adds the results and their findings to the report. A threshold without a result here is evaluated on the whole
    /// run: it has no window, or the run was shorter than its window.
    ///
    /// All loads of [`Monitor::start_load`] must have ended.
    pub fn finish(self, report: &mut Report) {
        // A failure in the last moments of the load has not cut it short.
        let abort = self.abort.filter(|_| !report.is_completed());
        let mut results: Vec<Threshold> = Vec::new();
        if let Some((failure, time)) = abort {
            record_abort(&failure, time, report);
            results.push(failure);
        }
        for threshold in self.thresholds {
            if threshold.spec.is_on_objects() {
                threshold.add_object_result(&mut results, report);
            } else {
                threshold.add_load_results(&mut results, report);
            }
        }
        report.thresholds.extend(results);
    }
}

/// Replaces the finding about an interrupted load with one that names the threshold.
fn record_abort(failure: &Threshold, time: Duration, report: &mut Report) {
    let message = format!(
        "threshold `{}` aborted the run after {}",
        failure.expression,
        kperf_text::seconds(time.as_secs_f64())
    );
    report
        .findings
        .retain(|finding| finding.code != code::SELF_CHECK_INTERRUPTED);
    report
        .findings
        .push(Finding::error(code::THRESHOLD_ABORTED, message));
    report.facts.record(ConditionKind::Aborted);
}

/// Each expression has one result. The first takes precedence, such as that of an abort.
fn has_result(results: &[Threshold], expression: &str) -> bool {
    results.iter().any(|result| result.expression == expression)
}

#[cfg(test)]
mod tests;
