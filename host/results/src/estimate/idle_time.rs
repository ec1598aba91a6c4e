//! The first and the last scrape lie outside the work, so they also cover idle time. That time is significant in a short run,
//! above all while runners start and exit. It adds a process's idle usage to its CPU time, and it lowers the means.

use kperf_formats::report_names::MetricName;
use kperf_report::{ConditionKind, Finding, Metric, Report};
use run_result::{named, names::metric as observed, rates::completion_ns};

use super::{Estimate, Uncertainty};
use crate::{
    lower_bound::BOUND_LABEL,
    names::{code, metric},
};

/// The scrapes may cover this multiple of the length of the work without effect on the bounds.
const MAX_COVERAGE: f64 = 1.05;

/// How idle time changes a value. The bounds assume that a process is not busier when idle than during the work.
enum Effect {
    RaisesTotal,
    LowersMean,
}

impl Effect {
    fn on(value: &Metric) -> Option<Self> {
        // Such a value has wider bounds already, or does not cover the whole run.
        if value.label(BOUND_LABEL).or(value.label("part")).is_some() {
            return None;
        }
        match (&MetricName(&value.name), value.label("statistic")) {
            (
                metric::SERVER_CPU
                | metric::SERVER_TOTAL_CPU
                | observed::COMPONENT_CPU_TIME
                | observed::COMPONENT_CPU_PER_REQUEST
                | observed::COMPONENT_CPU_PER_OBJECT,
                _,
            ) => Some(Self::RaisesTotal),
            (
                metric::SERVER_CORES_USED
                | metric::SERVER_TOTAL_CORES_USED
                | metric::SERVER_ETCD_CORES_USED
                | metric::SERVER_QUEUE_LENGTH
                | metric::SERVER_SEATS_USED,
                _,
            )
            | (observed::COMPONENT_CPU | observed::COMPONENT_INSTANCE_CPU, Some("mean"))
            | (observed::COMPONENT_METRIC, Some("rate")) => Some(Self::LowersMean),
            _ => None,
        }
    }
}

impl Estimate {
    /// Includes the value that `value` would have if its scrapes had covered only the work.
    pub(super) fn without_idle_time(self, value: &Metric, report: &Report) -> Self {
        let Some(effect) = Effect::on(value) else {
            return self;
        };
        let Some(coverage) = coverage(value, report) else {
            return self;
        };
        let (lower, upper) = match effect {
            Effect::RaisesTotal => (value.value / coverage, value.value),
            Effect::LowersMean => (value.value, value.value * coverage),
        };
        self.widen(lower, upper, Uncertainty::IdleTime)
    }
}

/// Returns a note if the start and the exit of runners have a significant effect on the scraped values.
pub fn idle_time_note(report: &Report) -> Option<Finding> {
    named(report, metric::RUNNERS).next()?;
    let affected = (report.metrics.iter()).filter(|value| Effect::on(value).is_some());
    let coverage = affected
        .filter_map(|value| coverage(value, report))
        .reduce(f64::max)?;
    let message = format!(
        "the scrapes also cover the start and the exit of the runners, so mean CPU usage may be up to {:.0} % too low, \
         and CPU time up to {:.0} % too high; measure for longer",
        (1.0 - 1.0 / coverage) * 100.0,
        (coverage - 1.0) * 100.0
    );
    Some(Finding::info(code::RUNNER_GROUP_IDLE_TIME, message))
}

/// The time between the scrapes of a value as a multiple of the length of the work, if the two differ significantly.
fn coverage(value: &Metric, report: &Report) -> Option<f64> {
    let coverage = scraped_seconds(value, report)? / work_seconds(report);
    (coverage.is_finite() && coverage > MAX_COVERAGE).then_some(coverage)
}

/// The time between the first and the last scrape. For a component, it is a total divided by its rate, such as the CPU
/// time divided by the mean CPU usage.
fn scraped_seconds(value: &Metric, report: &Report) -> Option<f64> {
    if value.label("component").is_none() {
        let has_other_groups = report.facts.has(ConditionKind::ScrapesCoverOtherGroups);
        let times = named(report, metric::SERVER_OBSERVED_TIME).map(|time| time.value);
        return (times.reduce(f64::max)).filter(|_| !has_other_groups);
    }
    let has_labels_of_value = |other: &Metric| {
        let mut keys = other.labels.keys().filter(|key| *key != "statistic");
        keys.all(|key| other.label(key) == value.label(key))
    };
    let find = |name, statistic| {
        named(report, name)
            .filter(|other| other.label("statistic") == statistic && has_labels_of_value(other))
            .max_by_key(|other| other.labels.len())
    };
    let (total, rate) = if value.name == observed::COMPONENT_METRIC {
        (find(observed::COMPONENT_METRIC, Some("count"))?, value)
    } else {
        let time = find(observed::COMPONENT_CPU_TIME, None)?;
        (time, find(observed::COMPONENT_CPU, Some("mean"))?)
    };
    Some(total.value / rate.value)
}

/// Includes the wait for the last response.
fn work_seconds(report: &Report) -> f64 {
    let ends_ns = report.phases.iter().map(|phase| {
        let offset_us = phase.start_unix_us.saturating_sub(report.start_unix_us);
        (offset_us.saturating_mul(1000)).saturating_add(completion_ns(phase))
    });
    ends_ns.fold(report.length_ns, u64::max) as f64 / 1e9
}
