//! Selects the measurements of an interval that a threshold applies to, and presents their sum as a report.

use std::slice;

use kperf_engine::phase_result::{Counters, Interval, Series, counter};
use kperf_report::{self as report, Metric, Phase, Report};
use run_result::rates::Rates;

use super::{in_flight::Waiting, timeline::IntervalTiming, window::Slice};
use crate::{
    iteration_counters::is_step_of,
    names::metric,
    report_builder,
    threshold::{ApiCall, SeriesKind, ThresholdSpec},
    workflow_results,
};

/// The requests or workflows that have one value per window. A threshold may have several targets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    AllRequests,
    Series(String),
    Workflow(String),
    ApiCall(ApiCall),
}

impl Target {
    /// The targets of a threshold that occur in the interval. `kinds` are those of the interval's series.
    pub(super) fn all(
        spec: &ThresholdSpec,
        interval: &Interval,
        kinds: &[SeriesKind],
    ) -> Vec<Self> {
        let names = |series: &[Series]| -> Vec<String> {
            let names = series.iter().map(|series| &series.name);
            let is_selected =
                |name: &&String| spec.selected_name().is_none_or(|wanted| wanted == *name);
            names.filter(is_selected).cloned().collect()
        };
        if spec.needs_api_calls() {
            let calls = kinds.iter().filter_map(|kind| match kind {
                SeriesKind::ApiCall(call) if spec.selector().has_labels(&call.labels()) => {
                    Some(call)
                }
                _ => None,
            });
            calls.cloned().map(Self::ApiCall).collect()
        } else if spec.is_on_workflows() {
            names(&interval.workflows)
                .into_iter()
                .map(Self::Workflow)
                .collect()
        } else if spec.selected_name().is_some() {
            names(&interval.series)
                .into_iter()
                .map(Self::Series)
                .collect()
        } else {
            vec![Self::AllRequests]
        }
    }

    fn includes(&self, series: &str, kind: &SeriesKind) -> bool {
        match self {
            Self::AllRequests => true,
            Self::Series(name) => name == series,
            Self::ApiCall(call) => matches!(kind, SeriesKind::ApiCall(other) if other == call),
            Self::Workflow(_) => false,
        }
    }

    fn is_workflow(&self, workflow: &str) -> bool {
        matches!(self, Self::Workflow(name) if name == workflow)
    }

    /// Returns the target's measurements in the interval. `kinds` are those of the interval's series.
    pub(super) fn measure(&self, interval: &Interval, kinds: &[SeriesKind]) -> Series {
        let mut sum = Series::empty(match self {
            Self::Series(name) | Self::Workflow(name) => name,
            Self::AllRequests | Self::ApiCall(_) => "overall",
        });
        for (series, kind) in interval.series.iter().zip(kinds) {
            if self.includes(&series.name, kind) {
                sum.merge(series);
            }
        }
        for workflow in &interval.workflows {
            if self.is_workflow(&workflow.name) {
                sum.merge(workflow);
            }
        }
        sum
    }

    /// Sums the counters of the phases that contain the target, so that the drops of another load do not count against it.
    pub(super) fn counters(
        &self,
        timing: &IntervalTiming,
        kind_of: &dyn Fn(&str) -> SeriesKind,
    ) -> Counters {
        let is_target =
            |name: &String| self.is_workflow(name) || self.includes(name, &kind_of(name));
        let phases = (timing.phases.iter())
            .filter(|phase| *self == Self::AllRequests || phase.series_names.iter().any(is_target));
        let mut sums = Counters::new();
        for (name, count) in phases.flat_map(|phase| &phase.counters) {
            let sum = sums.entry(name).or_default();
            *sum = sum.saturating_add(*count);
        }
        sums
    }

    /// Returns the target's requests or iterations in flight, without held watches.
    pub(super) fn waiting(
        &self,
        spec: &ThresholdSpec,
        timing: &IntervalTiming,
        kind_of: &dyn Fn(&str) -> SeriesKind,
    ) -> Vec<Waiting> {
        let requests = timing.waiting_requests.iter().filter(|waiting| {
            let kind = kind_of(&waiting.name);
            // A workflow may think for longer than a window, so only its requests show whether it is idle.
            let is_step = matches!(self, Self::Workflow(name) if !spec.is_latency() && is_step_of(&waiting.name, name));
            (is_step || self.includes(&waiting.name, &kind)) && kind != (SeriesKind::Watch { is_held: true })
        });
        let iterations = timing
            .waiting_iterations
            .iter()
            .filter(|waiting| spec.is_latency() && self.is_workflow(&waiting.name));
        requests.chain(iterations).cloned().collect()
    }

    /// Builds the report of a run that consists of the window alone.
    pub(super) fn report(&self, window: &Slice) -> Report {
        let counters = report::counts(window.counters.iter().map(|(name, count)| (*name, *count)));
        let length_ns = u64::try_from(window.length.as_nanos()).unwrap_or(u64::MAX);
        let pause = Metric::new(metric::SEND_LAG_MAX, window.pause.as_secs_f64(), "seconds");
        let mut phase = Phase {
            counters,
            length_ns,
            metrics: vec![pause],
            ..Phase::default()
        };
        phase.overall.sent = phase.counter(counter::SENT);
        let mut report = Report::default();
        let series = || report_builder::series(&window.series);
        match self {
            Self::AllRequests => {
                report.overall = series();
                let rates = Rates::from_series(&report.overall, length_ns);
                report.metrics.extend(report_builder::rate_metrics(rates));
                let iterations =
                    report_builder::per_second(workflow_results::iterations(&phase), length_ns);
                report.metrics.push(Metric::new(
                    metric::ITERATION_RATE,
                    iterations,
                    "iterations-per-second",
                ));
            }
            Self::Series(_) => report.series.push(series()),
            Self::Workflow(_) => {
                let workflows = slice::from_ref(&window.series);
                report.metrics = workflow_results::metrics(workflows);
                report.distributions = workflow_results::distributions(workflows);
            }
            Self::ApiCall(call) => {
                let calls = call.distribution(series(), finished(&window.series));
                report.distributions.push(calls);
                report.series.push(series());
            }
        }
        phase.series.clone_from(&report.series);
        // If every client was busy during the whole window, the dropped arrivals are compared with the finished requests.
        if workflow_results::iterations(&phase) == 0 {
            let follow_ups = phase.counter(counter::FOLLOW_UP_STEPS);
            phase.overall.sent = follow_ups.saturating_add(finished(&window.series).max(1));
        }
        report.phases.push(phase);
        report
    }
}

pub(super) fn finished(series: &Series) -> u64 {
    series.succeeded.saturating_add(series.failed)
}

/// The iterations that start with a request of this series.
pub(super) fn started_iterations(series: &Series) -> u64 {
    let follow_ups = series.counters.get(counter::FOLLOW_UP_STEPS);
    series.sent.saturating_sub(follow_ups.copied().unwrap_or(0))
}
