//! Accounts for requests, iterations and objects whose latency is unknown, so that they cannot make a threshold pass.
//!
//! Work that the server has failed or left unfinished counts as slower than any limit. So does an object in progress that is
//! already older than the limit. Other missing samples may have any latency, so they widen the bounds.

mod failure_limits;
mod failure_metrics;
mod latency;
mod missing_work;
mod never_sent;
mod objects;

use kperf_formats::{report_names::MetricName, start_delay::StartDelay};
use kperf_report::{Distribution, Histogram, Report, Series};
use run_result::{
    rates::measured,
    workflow::{NAME_LABEL, Workflow},
};

pub(crate) use self::{
    missing_work::{MissingKind, MissingWork, NEGLIGIBLE_INCREASE},
    never_sent::{has_missed_its_load, never_sent_ratio, never_started_ratio},
    objects::missing_sample_documents,
};
use super::{Operator, Statistic, Subject, ThresholdSpec, api_slos, workflows};
use crate::{
    estimate::{Estimate, GeneratorEffect, Latencies, MissingCause, Uncertainty},
    histogram,
    names::metric,
    series_class::{Access, StoredClasses},
};

/// Up to this ratio of failures does not affect latency thresholds.
pub(super) const NEGLIGIBLE_FAILURES: f64 = 0.01;
const MAJORITY: f64 = 0.5;

/// Which threshold a failed request or iteration counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failures {
    CountAsSlow,
    /// Another evaluation limits the failures, so they affect a latency threshold only if they are the majority.
    EvaluatedElsewhere,
}

/// The work that one histogram should describe.
pub(crate) struct Population<'a> {
    noun: &'static str,
    latencies: Latencies<'a>,
    /// The samples are differences of timestamps in whole seconds.
    pub(crate) has_whole_seconds: bool,
    /// A merged report has one for each run.
    start_delays: Vec<StartDelay>,
    /// Samples that are only a lower bound of the latency.
    timed_out: u64,
    /// Failures without a sample.
    failed: u64,
    /// Failures that may belong to other work.
    possibly_failed: u64,
    unfinished: u64,
    /// The objects that were still in progress at the end: an age in seconds, and the number of objects of that age.
    pending: Vec<(f64, u64)>,
    /// Work that finished without a sample.
    untimed: u64,
    /// The highest possible latency of that work, in seconds.
    max_untimed: f64,
    /// The benchmark has not described its missing samples, so untimed objects may really be unfinished.
    is_cause_unknown: bool,
    never_sent_ratio: f64,
    /// The run was stopped early, so objects without a sample may not have been due, or may still have been on time.
    was_cut_short: bool,
}

/// A limit on a statistic of a latency. Whether missing work can raise the statistic beyond a limit depends on that limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct LatencyLimit {
    statistic: Statistic,
    operator: Operator,
    /// In seconds.
    limit: f64,
}

/// The fractions of the planned work that have no latency, and that count against a threshold.
struct Missing {
    by_cause: [(MissingCause, f64); 7],
    /// No statistic is representative without most of the work.
    is_majority: bool,
}

impl Missing {
    fn sum(&self, includes: impl Fn(MissingCause) -> bool) -> f64 {
        let included = self.by_cause.iter().filter(|(cause, _)| includes(*cause));
        included.map(|(_, ratio)| ratio).sum()
    }

    /// Names the most frequent of these causes.
    fn reason(
        &self,
        noun: &'static str,
        includes: impl Fn(MissingCause) -> bool,
    ) -> Option<Uncertainty> {
        let (cause, ratio) = (self.by_cause.into_iter())
            .filter(|(cause, ratio)| *ratio > 0.0 && includes(*cause))
            .max_by(|a, b| a.1.total_cmp(&b.1))?;
        Some(Uncertainty::MissingSamples { ratio, noun, cause })
    }
}

impl<'a> Population<'a> {
    fn new(noun: &'static str, times: &'a Histogram) -> Self {
        Self {
            noun,
            latencies: Latencies {
                times,
                service_times: None,
                requests: 1.0,
            },
            has_whole_seconds: false,
            start_delays: Vec::new(),
            timed_out: 0,
            failed: 0,
            possibly_failed: 0,
            unfinished: 0,
            pending: Vec::new(),
            untimed: 0,
            max_untimed: f64::INFINITY,
            is_cause_unknown: false,
            never_sent_ratio: 0.0,
            was_cut_short: false,
        }
    }

    pub(crate) fn from_series(series: &'a Series, times: &'a Histogram, report: &Report) -> Self {
        let timed_out = times
            .count
            .saturating_sub(series.succeeded)
            .min(series.failed);
        Self {
            latencies: Latencies {
                times,
                service_times: Some(&series.service_time),
                requests: 1.0,
            },
            timed_out,
            failed: series.failed - timed_out,
            never_sent_ratio: never_sent_ratio(report, &[series]),
            ..Self::new("requests", times)
        }
    }

    pub(crate) fn from_distribution(distribution: &'a Distribution, report: &Report) -> Self {
        match &MetricName(&distribution.name) {
            metric::WORKFLOW => Self::from_workflow(distribution, report),
            metric::API_CALL_LATENCY => Self::from_api_calls(distribution, report),
            metric::USER_RESPONSE => Self::from_user(distribution, report),
            metric::WATCH_DELIVERY => Self {
                unfinished: distribution.missing,
                ..Self::new("event deliveries", &distribution.times)
            },
            _ => Self::from_objects(distribution, report),
        }
    }

    fn from_api_calls(calls: &'a Distribution, report: &Report) -> Self {
        // A report does not show which series make up a kind of call, but a much slower series cannot be one of them.
        let series = measured::series(report)
            .filter(|series| series.response_time.max_ns / 2 <= calls.times.max_ns);
        Self {
            timed_out: api_slos::count_timeouts(calls, report),
            failed: calls.missing,
            never_sent_ratio: never_sent_ratio(report, &Vec::from_iter(series)),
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
        let workflow = find(Workflow::from_metrics(&report.metrics));
        let step_prefix = format!("{}/", workflow.name);
        let steps = measured::series(report).filter(|series| series.name.starts_with(&step_prefix));
        let requests: f64 = steps.map(|series| series.sent as f64).sum();
        Self {
            latencies: Latencies {
                times: &latency.times,
                service_times: None,
                requests: (requests / workflow.started.max(1) as f64).max(1.0),
            },
            timed_out: workflow.failed().saturating_sub(latency.missing),
            failed: latency.missing,
            unfinished: find(workflows::uninterrupted(report)).unfinished(),
            never_sent_ratio: never_started_ratio(report, &workflow.name),
            ..Self::new("iterations", &latency.times)
        }
    }

    /// Returns the number of objects in progress whose age in seconds is included.
    fn count_pending(&self, includes: impl Fn(f64) -> bool) -> u64 {
        let included = self.pending.iter().filter(|(age, _)| includes(*age));
        included.map(|(_, count)| count).sum()
    }

    fn count_started(&self) -> u64 {
        [
            self.latencies.times.count,
            self.failed,
            self.possibly_failed,
            self.unfinished,
            self.count_pending(|_| true),
            self.untimed,
        ]
        .into_iter()
        .fold(0, u64::saturating_add)
    }

    pub(super) fn has_work(&self) -> bool {
        self.count_started() > 0 || self.never_sent_ratio > 0.0
    }

    /// Returns `count` as a fraction of the planned work.
    fn ratio(&self, count: u64) -> f64 {
        count as f64 / self.count_started().max(1) as f64 * (1.0 - self.never_sent_ratio)
    }

    /// Returns the fraction of the planned work whose sample exceeds `seconds`.
    fn ratio_above(&self, seconds: f64) -> f64 {
        let times = self.latencies.times;
        let buckets = histogram::decode(times).unwrap_or_default();
        let slow = buckets
            .counts()
            .filter(|(bucket, _)| bucket.highest().min(times.max_ns) as f64 / 1e9 > seconds);
        self.ratio(slow.map(|(_, count)| count).sum())
    }
}

impl ThresholdSpec {
    pub(super) fn latency_limit(&self) -> LatencyLimit {
        LatencyLimit {
            statistic: self.statistic,
            operator: self.operator,
            limit: self.limit,
        }
    }

    pub(super) fn populations<'a>(&self, report: &'a Report) -> Vec<Population<'a>> {
        if let Subject::Latency(selector, kind) = &self.subject {
            return selector
                .series(report)
                .into_iter()
                .map(|series| Population::from_series(series, kind.histogram(series), report))
                .collect();
        }
        self.selector()
            .distributions(report)
            .map(|distribution| Population::from_distribution(distribution, report))
            .collect()
    }

    /// A server's latency does not describe the planned work if most requests failed. The delivery of events lacks the
    /// events of failed watches and writes.
    pub(super) fn bound_by_failures(&self, estimate: Estimate, report: &Report) -> Estimate {
        let error_ratio = |series: &Series| series.failed as f64 / series.sent.max(1) as f64;
        let (ratio, tolerated, noun) = if self.is_on_server_latency() {
            (self.selected_error_ratio(report), MAJORITY, "requests")
        } else if let Some((ratio, tolerated)) = self.error_ratio_of_metric(report) {
            (ratio, tolerated, "requests")
        } else if self.is_on(metric::WATCH_DELIVERY) && self.is_latency() {
            let tolerated = match self.statistic {
                Statistic::Quantile(q) => (1.0 - q).clamp(NEGLIGIBLE_FAILURES, MAJORITY),
                _ => NEGLIGIBLE_FAILURES,
            };
            // A read causes no event, but a watch may depend on it.
            let classes = StoredClasses::from_report(report);
            let is_read = |series: &Series| {
                classes
                    .get(&series.name)
                    .is_some_and(|class| class.access == Access::Read)
            };
            let ratios = measured::series(report)
                .filter(|series| !is_read(series) || error_ratio(series) > MAJORITY)
                .map(error_ratio);
            (
                ratios.fold(0.0, f64::max),
                tolerated,
                "requests of one type",
            )
        } else {
            return estimate;
        };
        if ratio <= tolerated {
            return estimate;
        }
        let (lower, cause) = (estimate.lower, MissingCause::Failed);
        let reason = Uncertainty::MissingSamples { ratio, noun, cause };
        estimate.widen(lower, f64::INFINITY, reason)
    }
}

impl LatencyLimit {
    fn is_upper_bound(&self) -> bool {
        self.operator.is_upper_bound(self.limit)
    }

    /// Returns the bounds of a latency without samples, whose value is NaN. Returns `None` if there was no work.
    pub(super) fn estimate_without_samples(
        &self,
        population: &Population<'_>,
        failures: Failures,
        generator: Option<&GeneratorEffect>,
    ) -> Option<Estimate> {
        let missing = self.missing(population, failures);
        let reason = missing.reason(population.noun, |_| true)?;
        let mut estimate =
            self.add_missing_samples(Estimate::exact(0.0), population, failures, generator);
        if estimate.lower.is_finite() {
            estimate = Estimate::default().widen(f64::NEG_INFINITY, f64::INFINITY, reason);
        }
        estimate.value = f64::NAN;
        Some(estimate)
    }

    /// Extends the bounds of a latency by the work that has no sample.
    pub(super) fn add_missing_samples(
        &self,
        mut estimate: Estimate,
        population: &Population<'_>,
        failures: Failures,
        generator: Option<&GeneratorEffect>,
    ) -> Estimate {
        let missing = self.missing(population, failures);
        let slowest = population.latencies.times.max_ns as f64 / 1e9;
        let counts_as_slow = |cause| match cause {
            _ if population.was_cut_short => false,
            MissingCause::Failed | MissingCause::Unfinished | MissingCause::Abandoned => true,
            MissingCause::TimedOut => {
                generator.is_none_or(|generator| !generator.explains_timeouts(Some(slowest)))
            }
            MissingCause::NeverSent => generator
                .is_none_or(|generator| !generator.explains_unsent(population.never_sent_ratio)),
            MissingCause::Pending | MissingCause::PossiblyFailed => false,
            MissingCause::Untimed => population.is_cause_unknown && missing.is_majority,
        };
        if let Some(reason) = missing.reason(population.noun, counts_as_slow) {
            let slow = missing.sum(counts_as_slow);
            if slow > MAJORITY {
                let worst = self.operator.worst_value(self.limit);
                (estimate.lower, estimate.upper) = (worst, worst);
                estimate.reasons.push(reason);
                return estimate;
            }
            estimate = count_as_worse(estimate, self.with_slow_work(population, slow), reason);
        }
        // The remaining work may have any latency, so it widens the bounds instead of moving them.
        if let Some(reason) = missing.reason(population.noun, |cause| !counts_as_slow(cause)) {
            let is_timed = |cause| cause != MissingCause::Untimed;
            let without_untimed = self.with_slow_work(population, missing.sum(is_timed));
            let with_all = self.with_slow_work(population, missing.sum(|_| true));
            let upper = with_all.min(population.max_untimed).max(without_untimed);
            let mut lower = estimate.lower;
            if missing.sum(counts_as_slow) == 0.0 {
                let fast = missing
                    .sum(|cause| matches!(cause, MissingCause::Pending | MissingCause::Untimed));
                let decrease =
                    estimate.value - self.with_fast_work(population, fast, estimate.value);
                lower = (lower - decrease).max(0.0);
            }
            estimate = estimate.widen(lower, upper, reason);
        }
        estimate
    }

    /// Returns the statistic if the fraction `slow` of the work were infinitely slow, or 0 if that cannot fail the threshold.
    fn with_slow_work(&self, population: &Population<'_>, slow: f64) -> f64 {
        let times = population.latencies.times;
        match self.statistic {
            _ if slow == 0.0 || !self.is_upper_bound() => 0.0,
            Statistic::Quantile(q) => {
                // The slow work uses up a part of the tail above the quantile, and the slowest samples fill the rest. For
                // example, if 4% of the work is slow, p90 leaves 6% of the work, or 6.25% of the samples: their p93.75.
                // Floating-point numbers are not exact: 1 - 0.9 is a little less than 0.1.
                let tail_of_samples = (1.0 - q + 1e-9 - slow) / population.ratio(times.count);
                if tail_of_samples < 0.0 {
                    return f64::INFINITY;
                }
                let level = (1.0 - tail_of_samples).max(0.0);
                let seconds = histogram::quantile_seconds(times, level).unwrap_or(f64::INFINITY);
                seconds.min(times.max_ns as f64 / 1e9)
            }
            Statistic::Max | Statistic::Mean => f64::INFINITY,
            _ => 0.0,
        }
    }

    /// Returns the statistic if the fraction `fast` of the work took no time. `value` is the statistic of the samples.
    fn with_fast_work(&self, population: &Population<'_>, fast: f64, value: f64) -> f64 {
        match self.statistic {
            _ if fast == 0.0 => value,
            Statistic::Quantile(q) if q > fast => {
                let level = (q - fast) / (1.0 - fast);
                histogram::quantile_seconds(population.latencies.times, level)
                    .map_or(value, |seconds| seconds.min(value))
            }
            Statistic::Quantile(_) | Statistic::Min => 0.0,
            Statistic::Mean => value * (1.0 - fast),
            _ => value,
        }
    }

    /// Returns the number of objects in progress whose age already counts against the limit.
    fn count_overdue(&self, population: &Population<'_>) -> u64 {
        let exceeds = |seconds| self.is_upper_bound() && !self.operator.holds(seconds, self.limit);
        if self.statistic != Statistic::Mean {
            return population.count_pending(exceeds);
        }
        let times = population.latencies.times;
        let ages = population
            .pending
            .iter()
            .map(|(age, count)| age * *count as f64);
        let total = times.mean_ns / 1e9 * times.count as f64 + ages.sum::<f64>();
        // At best, the objects in progress finish now, and the other work without a sample takes no time.
        let lowest_mean = total * population.ratio(1);
        population.count_pending(|_| exceeds(lowest_mean))
    }

    /// Classifies the work without a latency. Objects in progress count as unfinished once they are overdue.
    fn missing(&self, population: &Population<'_>, failures: Failures) -> Missing {
        let overdue = self.count_overdue(population);
        let [mut timed_out, mut failed, unfinished, pending, untimed] = [
            population.timed_out,
            population.failed,
            population.unfinished + overdue,
            population.count_pending(|_| true) - overdue,
            population.untimed,
        ]
        .map(|count| population.ratio(count));
        let mut possibly_failed = population.ratio(population.possibly_failed);
        let never_sent = population.never_sent_ratio;
        let unknown = if population.is_cause_unknown {
            untimed
        } else {
            0.0
        };
        let is_majority = timed_out + failed + unfinished + unknown + never_sent > MAJORITY;
        if !is_majority {
            // Timeouts are usually the slowest samples. Those above the limit are already in the measured value.
            if timed_out > 0.0 {
                timed_out = (timed_out - population.ratio_above(self.limit)).max(0.0);
            }
            if failures == Failures::EvaluatedElsewhere
                || failed + possibly_failed <= NEGLIGIBLE_FAILURES
            {
                (failed, possibly_failed) = (0.0, 0.0);
            }
        }
        Missing {
            by_cause: [
                (MissingCause::TimedOut, timed_out),
                (MissingCause::Failed, failed),
                (MissingCause::PossiblyFailed, possibly_failed),
                (MissingCause::Unfinished, unfinished),
                (MissingCause::Pending, pending),
                (MissingCause::Untimed, untimed),
                (MissingCause::NeverSent, never_sent),
            ],
            is_majority,
        }
    }
}

/// Moves both bounds, so that the estimate is evaluated as if `worse` had been measured.
pub(super) fn count_as_worse(mut estimate: Estimate, worse: f64, reason: Uncertainty) -> Estimate {
    if worse > estimate.upper {
        estimate.lower += worse - estimate.upper;
        estimate.upper = worse;
        estimate.reasons.push(reason);
    }
    estimate
}
