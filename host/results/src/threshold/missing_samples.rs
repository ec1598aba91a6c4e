//! Accounts for requests, iterations and objects whose latency is unknown, so that they cannot make a threshold pass.
//!
//! All three follow one rule: work without a latency counts as slower than the threshold's limit.

use kperf_engine::phase_result::counter;
use kperf_formats::report_names::MetricName;
use kperf_report::{Distribution, Histogram, Phase, Report, Series};
use run_result::{
    rates::measured,
    workflow::{self, NAME_LABEL, Workflow},
};

use super::{Statistic, Subject, ThresholdSpec, api_slos, workflows};
use crate::{histogram, names::metric, workflow_results};

/// Up to this ratio of failures does not affect latency thresholds.
const NEGLIGIBLE_FAILURES: f64 = 0.01;

/// Which threshold a failed request or iteration counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failures {
    CountAsSlow,
    /// Another evaluation limits the failures, so they affect a latency threshold only if they are the majority.
    EvaluatedElsewhere,
}

/// The work that one histogram should describe.
struct Population<'a> {
    noun: &'static str,
    times: &'a Histogram,
    /// Samples that are only a lower bound of the latency.
    timed_out: u64,
    /// Failures without a sample.
    failed: u64,
    unfinished: u64,
    /// Work that finished without a sample.
    untimed: u64,
    never_sent_ratio: f64,
}

impl<'a> Population<'a> {
    fn new(noun: &'static str, times: &'a Histogram) -> Self {
        Self {
            noun,
            times,
            timed_out: 0,
            failed: 0,
            unfinished: 0,
            untimed: 0,
            never_sent_ratio: 0.0,
        }
    }

    fn from_series(series: &Series, times: &'a Histogram, report: &Report) -> Self {
        let timed_out = times
            .count
            .saturating_sub(series.succeeded)
            .min(series.failed);
        Self {
            timed_out,
            failed: series.failed - timed_out,
            never_sent_ratio: never_sent_ratio(report, &[series]),
            ..Self::new("requests", times)
        }
    }

    fn from_api_calls(calls: &'a Distribution, report: &Report) -> Self {
        Self {
            timed_out: api_slos::count_timeouts(calls, report),
            failed: calls.missing,
            never_sent_ratio: never_sent_ratio(report, &[&report.overall]),
            ..Self::new("requests", &calls.times)
        }
    }

    fn from_workflow(latency: &'a Distribution, report: &Report) -> Self {
        let find = |workflows: Vec<Workflow>| {
            workflows
                .into_iter()
                .find(|workflow| latency.label(NAME_LABEL) == Some(&workflow.name))
                .unwrap_or_default()
        };
        Self {
            timed_out: find(Workflow::from_metrics(&report.metrics))
                .failed()
                .saturating_sub(latency.missing),
            failed: latency.missing,
            unfinished: find(workflows::uninterrupted(report)).unfinished(),
            never_sent_ratio: never_sent_ratio(report, &[&report.overall]),
            ..Self::new("iterations", &latency.times)
        }
    }

    fn from_objects(latency: &'a Distribution, report: &Report) -> Self {
        let may_be_slow = report.metrics.iter().any(|metric| {
            metric.name == metric::OBJECTS_WITHOUT_TIMES
                && metric.label("transition") == Some(&latency.name)
                && latency
                    .labels
                    .iter()
                    .all(|(key, value)| metric.label(key) == Some(value))
        });
        let unfinished = if may_be_slow { latency.missing } else { 0 };
        Self {
            unfinished,
            untimed: latency.missing - unfinished,
            ..Self::new("objects", &latency.times)
        }
    }

    /// Returns `count` as a fraction of the planned work.
    fn ratio(&self, count: u64) -> f64 {
        let started = [self.times.count, self.failed, self.unfinished, self.untimed]
            .into_iter()
            .fold(0, u64::saturating_add);
        count as f64 / started.max(1) as f64 * (1.0 - self.never_sent_ratio)
    }

    /// Returns the fraction of the planned work whose sample exceeds `seconds`.
    fn ratio_above(&self, seconds: f64) -> f64 {
        let buckets = histogram::decode(self.times).unwrap_or_default();
        let slow = buckets
            .counts()
            .filter(|(bucket, _)| bucket.highest().min(self.times.max_ns) as f64 / 1e9 > seconds);
        self.ratio(slow.map(|(_, count)| count).sum())
    }
}

impl ThresholdSpec {
    /// Decides whether one of the run's thresholds limits the failures of this threshold's requests or iterations.
    pub(super) fn failures_among(&self, specs: &[Self], report: &Report) -> Failures {
        let limits: Vec<&Self> = specs
            .iter()
            .filter(|spec| {
                spec.limits_failures() && (spec.load.is_none() || spec.load == self.load)
            })
            .collect();
        let (limited, unlimited): (Vec<Workflow>, Vec<Workflow>) =
            Workflow::from_metrics(&report.metrics)
                .into_iter()
                .partition(|workflow| limits.iter().any(|limit| limit.counts_unfinished(workflow)));
        let is_series_limited = |series: &Series| {
            let is_step_of =
                |workflow: &Workflow| series.name.starts_with(&format!("{}/", workflow.name));
            limited.iter().any(is_step_of)
                || limits
                    .iter()
                    .any(|limit| limit.is_on_errors() && limit.includes(series))
        };
        let is_limited = if self.is_on_workflows() {
            limits.iter().any(|limit| limit.is_on_workflow_failures())
                && !unlimited
                    .iter()
                    .any(|workflow| workflow.failed() > 0 && self.counts_unfinished(workflow))
        } else {
            let is_relevant = |series: &&Series| {
                series.failed > 0 && (self.needs_api_calls() || self.includes(series))
            };
            !limits.is_empty()
                && measured::series(report)
                    .filter(is_relevant)
                    .all(is_series_limited)
        };
        if is_limited {
            Failures::EvaluatedElsewhere
        } else {
            Failures::CountAsSlow
        }
    }

    /// True for an upper limit on the failures of every cause.
    fn limits_failures(&self) -> bool {
        (self.is_on_errors() || self.is_on_workflow_failures())
            && self.is_upper_bound()
            && self.limit.is_finite()
            && self
                .required_labels()
                .all(|key| key != workflow::REASON_LABEL)
    }

    fn includes(&self, series: &Series) -> bool {
        let mut selector = self.selector().clone();
        selector.name.take_if(|_| self.metric_name().is_some());
        selector.matches_series(&series.name, &series.labels)
    }

    /// Returns the reason why the threshold cannot pass, although its measured value is within the limit.
    pub(super) fn missing_samples_reason(
        &self,
        report: &Report,
        failures: Failures,
    ) -> Option<String> {
        if !self.is_latency() {
            return self.unfinished_iterations_reason(report);
        }
        self.populations(report)
            .iter()
            .find_map(|population| self.check_population(population, failures))
    }

    fn populations<'a>(&self, report: &'a Report) -> Vec<Population<'a>> {
        if let Subject::Latency(selector, kind) = &self.subject {
            return selector
                .series(report)
                .into_iter()
                .map(|series| Population::from_series(series, kind.histogram(series), report))
                .collect();
        }
        self.selector()
            .distributions(report)
            .map(|distribution| match &MetricName(&distribution.name) {
                metric::WORKFLOW => Population::from_workflow(distribution, report),
                metric::API_CALL_LATENCY => Population::from_api_calls(distribution, report),
                _ => Population::from_objects(distribution, report),
            })
            .collect()
    }

    /// The fraction of the work that may be arbitrarily slow without failing the threshold.
    fn allowed_slow_ratio(&self) -> f64 {
        match self.statistic {
            _ if !self.is_upper_bound() || self.limit.is_infinite() => 1.0,
            // Floating-point numbers are not exact: 1 - 0.9 is a little less than 0.1.
            Statistic::Quantile(q) => 1.0 - q + 1e-9,
            Statistic::Max | Statistic::Mean => 0.0,
            _ => 1.0,
        }
    }

    fn check_population(&self, population: &Population<'_>, failures: Failures) -> Option<String> {
        let [mut timed_out, mut failed, unfinished, mut untimed] = [
            population.timed_out,
            population.failed,
            population.unfinished,
            population.untimed,
        ]
        .map(|count| population.ratio(count));
        let never_sent = population.never_sent_ratio;
        let without_latency = timed_out + failed + unfinished + untimed + never_sent;
        if without_latency == 0.0 {
            return None;
        }
        // No statistic is representative without most of the work.
        if without_latency <= 0.5 {
            let slow = population.ratio_above(self.limit);
            // Timeouts are usually the slowest samples. Those above the limit are already in the measured value.
            timed_out = (timed_out - slow).max(0.0);
            untimed = 0.0;
            if failures == Failures::EvaluatedElsewhere || failed <= NEGLIGIBLE_FAILURES {
                failed = 0.0;
            }
            let unknown = timed_out + failed + unfinished + never_sent;
            if unknown == 0.0 || slow + unknown <= self.allowed_slow_ratio() {
                return None;
            }
        }
        let noun = population.noun;
        let (ratio, cause) = [
            (timed_out, format!("{noun} timed out")),
            (failed, format!("{noun} failed or were rejected")),
            (unfinished, format!("{noun} did not finish")),
            (untimed, format!("{noun} were not timed")),
            (never_sent, format!("scheduled {noun} were never sent")),
        ]
        .into_iter()
        .max_by(|a, b| a.0.total_cmp(&b.0))?;
        Some(format!(
            "{} of the {cause}, so their latency is unknown",
            percent(ratio)
        ))
    }
}

pub(super) fn percent(ratio: f64) -> String {
    if ratio < 0.01 {
        "less than 1 %".to_owned()
    } else {
        format!("{:.0} %", ratio * 100.0)
    }
}

/// Fraction of the scheduled iterations that were never started because the server was too slow or unreachable, in the
/// phases with any of these series. Always below 1; a very small fraction counts as 0.
pub(super) fn never_sent_ratio(report: &Report, series: &[&Series]) -> f64 {
    /// Up to this fraction may be dropped at the end of a phase if the load generator's machine is busy, so it is not
    /// attributed to the server.
    const NEGLIGIBLE: f64 = 0.01;
    let phase_has_series = |phase: &Phase, wanted: &Series| {
        let mut phase_series = phase.series.iter();
        std::ptr::eq(wanted, &report.overall)
            || phase_series
                .any(|candidate| candidate.name == wanted.name && candidate.labels == wanted.labels)
    };
    let (dropped, sent) = measured::phases(&report.phases)
        .filter(|phase| series.iter().any(|wanted| phase_has_series(phase, wanted)))
        .fold((0, 0), |(dropped, sent), phase| {
            let never_sent = phase.counter(counter::DROPPED);
            (
                dropped + never_sent,
                sent + workflow_results::iterations(phase),
            )
        });
    let ratio = dropped as f64 / (dropped + sent).max(1) as f64;
    if ratio > NEGLIGIBLE && sent > 0 {
        ratio
    } else {
        0.0
    }
}
