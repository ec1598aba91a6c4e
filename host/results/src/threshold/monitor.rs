//! Evaluates thresholds with [`Options`](super::Options) on the intervals of a load, as they arrive.
//!
//! ```text
//! interval → timeline (times, pauses) → one tracker per threshold and target → a report of the window → `evaluate`
//! ```
//!
//! A window is evaluated as a small report, so the rules for whole runs apply to it. Memory does not grow with the
//! length of the run or of the window.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, Series};
use kperf_report::{Finding, Report, Threshold};

use self::{
    target::Target,
    timeline::Timeline,
    tracker::{Evaluation, Tracker},
};
use super::{Failures, SeriesKind, ThresholdSpec};

mod in_flight;
mod stored_intervals;
mod target;
mod timeline;
mod tracker;
mod verdict;
mod window;

pub(crate) use stored_intervals::evaluate_stored_intervals;

/// Code of the finding that names the threshold that aborted the run.
pub const ABORTED: &str = "threshold/aborted";
/// Code of the finding that names the window of a threshold's value, unless the threshold's `reason` does.
const WINDOW: &str = "threshold/window";

#[derive(Debug)]
pub struct Monitor {
    timeline: Timeline,
    thresholds: Vec<(ThresholdSpec, BTreeMap<Target, Tracker>)>,
    /// The first failure that aborts the load.
    abort: Option<Evaluation>,
}

impl Monitor {
    /// Monitors the thresholds that have options. `interval` is the planned length of an interval.
    pub fn new(specs: &[ThresholdSpec], interval: Duration) -> Self {
        let specs = specs.iter().filter(|spec| !spec.options.is_empty());
        Self {
            timeline: Timeline::new(interval),
            thresholds: specs.map(|spec| (spec.clone(), BTreeMap::new())).collect(),
            abort: None,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.thresholds.is_empty()
    }

    /// Evaluates the next interval. Returns true, at most once, if the load must be aborted. `can_abort` is false if the
    /// load is already stopping.
    pub fn observe(
        &mut self,
        interval: &Interval,
        kind_of: &dyn Fn(&str) -> SeriesKind,
        can_abort: bool,
    ) -> bool {
        if self.is_empty() {
            return false;
        }
        let step = self.timeline.advance(interval);
        let kinds: Vec<SeriesKind> = interval
            .series
            .iter()
            .map(|series| kind_of(&series.name))
            .collect();
        let requests: Vec<(&Series, &SeriesKind)> = interval.series.iter().zip(&kinds).collect();
        let mut abort = None;
        for (spec, trackers) in &mut self.thresholds {
            for target in Target::all(spec, interval, &kinds) {
                trackers
                    .entry(target)
                    .or_insert_with_key(|target| Tracker::new(spec, target));
            }
            for (target, tracker) in trackers {
                let measured = target.measure(spec, interval, &requests);
                let failure = tracker.observe(interval, measured, &step);
                abort = abort.or(failure);
            }
        }
        let aborts = can_abort && self.abort.is_none() && abort.is_some();
        if aborts {
            self.abort = abort;
        }
        aborts
    }

    /// True if [`Monitor::observe`] has requested an abort.
    pub fn has_aborted(&self) -> bool {
        self.abort.is_some()
    }

    /// Adds the results and their findings to the report. A threshold without a result here is evaluated on the whole
    /// run: it has no window, or the run was shorter than its window.
    pub fn finish(self, report: &mut Report) {
        // A failure in the last moments of the load has not cut it short.
        let abort = self.abort.filter(|_| !report.is_completed());
        let mut results: Vec<Threshold> = Vec::new();
        if let Some(abort) = abort {
            let message = format!(
                "threshold `{}` aborted the run after {}",
                abort.threshold.expression,
                kperf_text::seconds(abort.end.as_secs_f64())
            );
            report
                .findings
                .retain(|finding| finding.code != "self-check/interrupted");
            report.findings.push(Finding::error(ABORTED, message));
            results.push(abort.into_result().0);
        }
        for (spec, mut trackers) in self.thresholds {
            trackers.values_mut().for_each(Tracker::flush);
            if spec.options.window.is_some() && !trackers.values().any(Tracker::has_full_window) {
                let message = format!(
                    "threshold `{}` was evaluated on the whole run, because its requests did not fill a window",
                    spec.expression
                );
                let has_result = results
                    .iter()
                    .any(|result| result.expression == spec.expression);
                report
                    .findings
                    .extend((!has_result).then(|| Finding::info(WINDOW, message)));
                continue;
            }
            let mut worst: BTreeMap<String, Evaluation> = BTreeMap::new();
            for evaluation in trackers.into_values().filter_map(Tracker::into_worst) {
                let expression = &evaluation.threshold.expression;
                if worst
                    .get(expression)
                    .is_none_or(|other| evaluation.is_worse(other, &spec))
                {
                    worst.insert(expression.clone(), evaluation);
                }
            }
            for (mut result, note) in worst.into_values().map(Evaluation::into_result) {
                // An iteration that never finished is in no window.
                if result.passed
                    && spec.is_on_workflows()
                    && let Some(reason) =
                        spec.missing_samples_reason(report, Failures::EvaluatedElsewhere)
                {
                    (result.passed, result.reason) = (false, reason);
                }
                if results
                    .iter()
                    .all(|other| other.expression != result.expression)
                {
                    report
                        .findings
                        .extend(note.map(|note| Finding::info(WINDOW, note)));
                    results.push(result);
                }
            }
        }
        report.thresholds.extend(results);
    }
}

#[cfg(test)]
mod tests;
