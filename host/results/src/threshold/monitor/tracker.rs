//! Evaluates one threshold for one target after each interval, and keeps the worst window.
//!
//! A lower limit on `request_throughput` excludes the wait for a spec's first response, up to half of the window.
//!
//! The target is the requests or the workflow that the threshold selects. A slice has their measurements in one or more
//! intervals. It enters the window once it no longer waits for the end of a ramp-up or of a pause of the load generator.

use std::{iter, time::Duration};

use kperf_engine::{
    histogram::TimeHistogram,
    phase_result::{Counters, Interval, Series, counter},
};
use kperf_report::{Finding, Report, Threshold};
use kperf_text::Amount;

use super::{
    Abort,
    in_flight::Waiting,
    ramp_up::{self, RampUp},
    target::{Target, finished},
    timeline::IntervalTiming,
    window::{Rounding, Slice, Window},
};
use crate::{
    estimate::{Decision, Estimate, MissingCause, Uncertainty},
    names::code,
    report_builder,
    terminal_summary::number_format,
    threshold::{Evaluation, ThresholdSpec, missing_samples::Failures},
    workflow_results,
};

/// The result of a threshold in one window.
#[derive(Clone, Debug)]
pub(super) struct WindowResult {
    evaluation: Evaluation,
    start: Duration,
    end: Duration,
    /// The number of requests that count although they have no response yet.
    stalled: u64,
    includes_ramp_up: bool,
    /// True if another window has a different value.
    differs_from_others: bool,
}

impl WindowResult {
    pub(super) fn expression(&self) -> &str {
        self.evaluation.spec.expression()
    }

    /// True if the ramp-up of a workflow explains the whole shortfall.
    fn is_skipped(&self) -> bool {
        self.evaluation.uncertainty() == Some(Uncertainty::WorkflowRampUp)
    }

    pub(super) fn is_worse(&self, other: &Self) -> bool {
        if self.is_skipped() != other.is_skipped() {
            return other.is_skipped();
        }
        // The value of a ramp-up is low anyway, and must not hide the window of a later stall.
        if self.includes_ramp_up != other.includes_ramp_up
            && self.evaluation.decision == other.evaluation.decision
        {
            return other.includes_ramp_up;
        }
        let (own, other) = (&self.evaluation, &other.evaluation);
        match own.value().zip(other.value()) {
            Some((value, other_value)) if own.decision == other.decision => {
                own.spec.is_worse(value, other_value)
            }
            _ => own.decision < other.decision,
        }
    }

    /// A window cannot show whether its run ends early. In a completed run, `--drain` has limited the wait for responses.
    pub(super) fn count_abandoned_as_failed(&mut self) {
        if let Some(Uncertainty::MissingSamples {
            cause: MissingCause::Abandoned,
            ..
        }) = self.evaluation.uncertainty()
        {
            self.evaluation.decision = Decision::Fail;
        }
    }

    /// Returns the result for the report. The window is in the result's `reason`, or else in the returned note.
    /// There is no note if all windows passed with the same value.
    pub(super) fn into_result(self) -> (Threshold, Option<Finding>) {
        let mut threshold = self.evaluation.to_threshold();
        let [start, end] = [self.start, self.end].map(|time| time.as_secs_f64());
        let period = format!("from {start:.1} s to {end:.1} s of the load");
        let worst_window = format!(
            "the worst window of threshold `{}` was {period}",
            threshold.expression
        );
        let note = |message| Finding::info(code::THRESHOLD_WINDOW, message);
        match (self.evaluation.decision, self.evaluation.uncertainty()) {
            (Decision::Pass, _) => {
                return (
                    threshold,
                    self.differs_from_others.then(|| note(worst_window)),
                );
            }
            (Decision::Inconclusive, Some(reason)) => {
                let message = format!("{worst_window}, in which {reason}; {}", reason.remedy());
                return (threshold, Some(note(message)));
            }
            _ => {}
        }
        // Without a value, the reason already describes the cause.
        let Some(value) = threshold.measured else {
            return (threshold, Some(note(worst_window)));
        };
        let bound = if self.stalled > 0 { "at least " } else { "" };
        let value = Amount::distinct_from(value, threshold.limit, &threshold.unit);
        let value = number_format::amount(&value);
        let mut parts = vec![format!("measured {bound}{value} {period}")];
        if self.stalled > 0 {
            let requests = kperf_text::count(self.stalled, "request");
            parts.push(format!(
                "the value includes {requests} still waiting for a response"
            ));
        }
        if self.includes_ramp_up {
            parts
                .push("the ramp-up of a workflow explains only a part of the shortfall".to_owned());
        }
        parts.extend(Some(threshold.reason).filter(|reason| !reason.is_empty()));
        threshold.reason = parts.join("; ");
        (threshold, None)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Tracker {
    spec: ThresholdSpec,
    failures: Failures,
    target: Target,
    window: Window,
    /// The target's requests or iterations in flight at the end of the latest interval.
    waiting: Vec<Waiting>,
    /// See [`IntervalTiming::tolerance`].
    tolerance: Duration,
    /// An interval that ended during a pause of the load generator. It is evaluated together with the next one.
    deferred: Option<Slice>,
    ramp_up: Option<RampUp>,
    /// The windows whose shortfall the ramp-up of a workflow explains.
    skipped_windows: u64,
    worst: Option<WindowResult>,
}

impl Tracker {
    pub(super) fn new(spec: &ThresholdSpec, target: &Target) -> Self {
        // The rounding of a window must not fail a count.
        let rounding = if spec.is_count() && spec.is_upper_bound() {
            Rounding::Down
        } else {
            Rounding::Up
        };
        Self {
            spec: match target {
                Target::ApiCall(call) => spec.for_call(&call.labels()),
                _ => spec.clone(),
            },
            failures: Failures::EvaluatedElsewhere,
            target: target.clone(),
            window: Window::new(spec.options.window, rounding),
            waiting: Vec::new(),
            tolerance: Duration::ZERO,
            deferred: None,
            ramp_up: RampUp::for_threshold(spec),
            skipped_windows: 0,
            worst: None,
        }
    }

    /// Counts failures as slow from the first interval with a failure that none of the run's `specs` limits.
    pub(super) fn classify_failures(&mut self, interval: &Interval, specs: &[ThresholdSpec]) {
        if self.failures == Failures::CountAsSlow {
            return;
        }
        let failing = interval.series.iter().filter(|series| series.failed > 0);
        let report = Report {
            series: failing.map(report_builder::series).collect(),
            metrics: workflow_results::metrics(&interval.workflows),
            ..Report::default()
        };
        self.failures = self.spec.failures_among(specs, &report);
    }

    /// Adds the target's measurements in the next interval. Returns the failure if it should abort the load.
    pub(super) fn observe(
        &mut self,
        interval: &Interval,
        mut series: Series,
        counters: Counters,
        waiting: Vec<Waiting>,
        timing: &IntervalTiming,
    ) -> Option<Abort> {
        let spec = &self.spec;
        self.waiting = waiting;
        self.tolerance = timing.tolerance;
        let is_on_counts =
            spec.metric_name().is_some() && !spec.has_statistic() || spec.is_on_errors();
        // Counts need no histograms, but a lower limit on the throughput reads the shortest service time.
        if is_on_counts && !spec.is_min_throughput() {
            series.response_time = TimeHistogram::default();
            series.service_time = TimeHistogram::default();
        }
        // The drain period adds no time to a window, so its workflow steps and responses would inflate a rate.
        if spec.is_rate() && timing.sending.is_zero() {
            return None;
        }
        // Errors and watch events also occur after the last request was sent.
        let includes_drain =
            spec.is_count() && spec.is_upper_bound() || spec.is_on(counter::WATCH_EVENTS);
        let (length, span) = if includes_drain {
            (interval.length, interval.length)
        } else {
            (timing.sending, timing.span)
        };
        let slice = Slice {
            start: timing.start,
            end: timing.end,
            length,
            span,
            phase_starts: timing.starts_phase.into(),
            pause: timing.pause,
            ends_in_pause: timing.ends_in_pause && !includes_drain,
            not_yet_due: 0.0,
            lacks_reference: false,
            follows_backlog: timing.follows_backlog,
            ends_with_requests: !self.waiting.is_empty(),
            series,
            counters,
        };
        let slices = match &mut self.ramp_up {
            Some(ramp_up) => ramp_up.push(slice, interval, timing, &self.waiting),
            None => vec![slice],
        };
        let failure = self.add_all(slices)?;
        Some((failure, timing.end))
    }

    /// Returns the latest failure that should abort the load, because it names the worst window so far.
    fn add_all(&mut self, slices: Vec<Slice>) -> Option<Threshold> {
        let mut abort = None;
        for slice in slices {
            match self.deferred.take() {
                Some(mut deferred) => {
                    deferred.append(&slice);
                    abort = self.add(deferred).or(abort);
                }
                None if slice.ends_in_pause => self.deferred = Some(slice),
                None => abort = self.add(slice).or(abort),
            }
        }
        abort
    }

    /// Evaluates the last intervals, if they were deferred.
    pub(super) fn flush(&mut self) {
        let buffered = self.ramp_up.as_mut().map(RampUp::flush);
        self.add_all(buffered.unwrap_or_default());
        if let Some(deferred) = self.deferred.take() {
            self.add(deferred);
        }
    }

    /// Slides the window and evaluates it. Returns the failure if it should abort the load.
    fn add(&mut self, slice: Slice) -> Option<Threshold> {
        let spec = &self.spec;
        // A pause never leaves the window of a whole run, so it must excuse only the latencies of its own interval.
        if spec.options.window.is_none() && spec.is_latency() {
            let evaluation = spec.evaluate(&self.target.report(&slice));
            if evaluation.uncertainty().is_some() && evaluation.decision == Decision::Inconclusive {
                return None;
            }
            self.window.clear_pauses();
        }
        // A window without requests may not have been idle if arrivals waited for a client.
        if slice.follows_backlog && self.target == Target::AllRequests && !spec.is_upper_bound() {
            self.record_possible_backlog();
        }
        self.window.push(slice, self.tolerance);
        let (result, sum) = self.evaluate(self.active_window()?)?;
        self.record(result, &sum)
    }

    /// The counts do not show when a backlog began, so the idle window before it is inconclusive at worst.
    fn record_possible_backlog(&mut self) {
        let idle = self.window.sum().filter(|sum| self.is_idle(sum));
        if let Some((mut result, sum)) = idle.and_then(|sum| self.evaluate(sum))
            && result.evaluation.decision == Decision::Fail
            && let Some(mut measurement) = result.evaluation.measurement.take()
        {
            let value = measurement.value();
            measurement.estimate =
                Estimate::exact(value).widen(value, f64::INFINITY, Uncertainty::NoFreeClient);
            result.evaluation = self.spec.evaluate_values(vec![measurement], None);
            self.record(result, &sum);
        }
    }

    /// The sum of the current window, unless it is idle.
    fn active_window(&self) -> Option<Slice> {
        self.window.sum().filter(|sum| !self.is_idle(sum))
    }

    /// Keeps the result of the current window if it is the worst. Returns the failure if it should abort the load.
    fn record(&mut self, mut result: WindowResult, sum: &Slice) -> Option<Threshold> {
        let spec = &self.spec;
        let value = result.evaluation.value();
        if !self.has_enough_evidence(value, sum) {
            return None;
        }
        self.skipped_windows += u64::from(result.is_skipped());
        let is_worst = self
            .worst
            .as_ref()
            .is_none_or(|worst| result.is_worse(worst));
        if let Some(worst) = &mut self.worst
            && worst.is_skipped() == result.is_skipped()
        {
            worst.differs_from_others |= worst.evaluation.value() != value;
            result.differs_from_others = worst.differs_from_others;
        }
        if is_worst && spec.options.window.is_some() {
            self.worst = Some(result.clone());
        }
        let may_abort = spec
            .options
            .abort_after
            .is_some_and(|delay| sum.end.saturating_add(self.tolerance) >= delay);
        (may_abort && result.evaluation.decision == Decision::Fail).then(|| {
            // A window may have been worse during the delay of the abort.
            let worst = self.worst.clone().unwrap_or(result);
            worst.into_result().0
        })
    }

    /// True if the value counts already: no later interval can reverse it, its window is full, or it is significant.
    fn has_enough_evidence(&self, value: Option<f64>, sum: &Slice) -> bool {
        let spec = &self.spec;
        value.is_some_and(|value| spec.is_irreversible(value))
            || match spec.options.window {
                Some(_) => self.window.is_full(),
                None => self.counts_failures_as_slow(sum) || spec.is_significant(value, sum),
            }
    }

    /// Without a window, a few failures may still become negligible.
    fn counts_failures_as_slow(&self, sum: &Slice) -> bool {
        self.failures == Failures::CountAsSlow
            && (self.spec.options.window.is_some() || self.spec.has_significant_failures(sum))
    }

    pub(super) fn has_full_window(&self) -> bool {
        self.window.is_full()
    }

    /// True if every window was skipped because of the ramp-up of a workflow, or if the only, partial window includes it.
    pub(super) fn has_only_ramp_up(&self) -> bool {
        self.worst().is_some_and(|worst| {
            worst.is_skipped() || worst.includes_ramp_up && !self.window.is_full()
        })
    }

    /// Explains how the ramp-up of a workflow has changed the evaluated windows.
    pub(super) fn ramp_up_note(&self) -> Option<Finding> {
        self.spec.options.window?;
        let effect = if self.skipped_windows > 0 {
            let windows = kperf_text::count(self.skipped_windows, "window");
            format!("skipped {windows} in the ramp-up of a workflow")
        } else if self.has_only_ramp_up() {
            "was evaluated on the load without its drain period, because its requests did not fill a window".to_owned()
        } else {
            return None;
        };
        let message = format!("threshold `{}` {effect}", self.spec.expression());
        Some(Finding::info(code::THRESHOLD_WINDOW, message))
    }

    /// The worst window. A target that appeared too late to fill a window is evaluated as a whole.
    pub(super) fn worst(&self) -> Option<WindowResult> {
        if self.spec.options.window.is_none() || self.window.is_full() {
            return self.worst.clone();
        }
        self.evaluate(self.active_window()?)
            .map(|(result, _)| result)
    }

    /// Evaluates the current window. Returns `None` if the window has nothing to evaluate.
    fn evaluate(&self, mut sum: Slice) -> Option<(WindowResult, Slice)> {
        let stalled = self.add_stalled_requests(&mut sum);
        if self.spec.is_min_throughput() {
            // After the start of a phase, no response can arrive before the shortest latency has passed.
            let fastest = Duration::from_nanos(sum.series.service_time.min());
            sum.length -= fastest.saturating_mul(sum.phase_starts).min(sum.length / 2);
        }
        // A request may fail many windows after it was sent, so ratios refer to the finished requests.
        if self.spec.is_error_ratio() || self.spec.is_on_errors() {
            let has_drops = sum
                .counters
                .get(counter::DROPPED)
                .is_some_and(|count| *count > 0);
            sum.series.sent = match finished(&sum.series) {
                // Dropped arrivals are derived from the sent requests, and count even if no request finished.
                0 if has_drops => sum.series.sent.max(1),
                finished => finished,
            };
        }
        let report = self.target.report(&sum);
        let mut evaluation = match self.counts_failures_as_slow(&sum) {
            true => self.spec.evaluate_with(&report, Failures::CountAsSlow),
            false => self.spec.evaluate(&report),
        };
        if sum.includes_ramp_up() && !evaluation.is_within_limit() {
            evaluation = (self.evaluate_with_credit(&sum, &evaluation)).unwrap_or(evaluation);
        }
        // A latency has no value if all finished requests failed, but such a window still counts.
        let is_latency_of_finished_work = self.spec.is_latency() && finished(&sum.series) > 0;
        if evaluation.value().is_none() && !is_latency_of_finished_work {
            return None;
        }
        let result = WindowResult {
            evaluation,
            start: sum.start,
            end: sum.end,
            stalled,
            includes_ramp_up: sum.includes_ramp_up(),
            differs_from_others: false,
        };
        Some((result, sum))
    }

    /// Widens a rate by the credit for a ramp-up. Returns `None` if the current window fails even with the credit.
    fn evaluate_with_credit(&self, window: &Slice, measured: &Evaluation) -> Option<Evaluation> {
        let report = self.target.report(&ramp_up::with_credit(window.clone()));
        let credited = self.spec.evaluate(&report);
        let (highest, reason) = match credited.decision {
            Decision::Pass => (credited.value()?, Uncertainty::WorkflowRampUp),
            Decision::Inconclusive => return Some(credited),
            Decision::Fail if window.lacks_reference => {
                (f64::INFINITY, Uncertainty::UnfinishedRampUp)
            }
            Decision::Fail => return None,
        };
        let mut measurement = measured.measurement.clone()?;
        let value = measurement.value();
        measurement.estimate = Estimate::exact(value).widen(value, highest, reason);
        Some(self.spec.evaluate_values(vec![measurement], None))
    }

    /// True if no request of the target was due, in flight or finished.
    fn is_idle(&self, window: &Slice) -> bool {
        let scheduled = window
            .counters
            .get(counter::SCHEDULED)
            .is_some_and(|count| *count > 0);
        let series = &window.series;
        let has_requests = series.sent > 0 || finished(series) > 0 || window.ends_with_requests;
        // A held watch has no traffic other than its events.
        !(has_requests
            || self.spec.is_on(counter::WATCH_EVENTS)
            || scheduled && self.target == Target::AllRequests)
    }

    /// Adds the requests in flight that already exceed a latency limit, and returns their number. They are no errors,
    /// because they may still succeed.
    fn add_stalled_requests(&self, window: &mut Slice) -> u64 {
        let spec = &self.spec;
        if !(spec.is_latency() && spec.is_upper_bound()) {
            return 0;
        }
        let overdue: TimeHistogram = self
            .waiting
            .iter()
            .filter(|waiting| waiting.age.as_secs_f64() > spec.limit)
            .flat_map(|waiting| {
                let age_ns = u64::try_from(waiting.age.as_nanos()).unwrap_or(u64::MAX);
                iter::repeat_n(age_ns, usize::try_from(waiting.count).unwrap_or(0))
            })
            .collect();
        window.series.response_time.add(&overdue);
        window.series.service_time.add(&overdue);
        overdue.len()
    }
}
