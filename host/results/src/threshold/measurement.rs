//! Reads values from a report, with their units, bounds and missing samples. Thresholds, the columns of tables and the rows
//! of comparisons all use this reader.
//!
//! They differ only in what they do with missing work. A threshold counts that work against its limit. Tables and comparisons
//! keep it apart from the other bounds, because the work that both sides lack may cancel out.

use kperf_report::{Check, Distribution, LoadGeneratorStatus, Metric, Phase, Report, Series};
use run_result::{
    experiment::Bound,
    missing_objects::{count_absent, incomplete_share},
};

use super::{
    Statistic, Subject, ThresholdSpec,
    missing_samples::{Failures, MissingWork, Population, never_sent_ratio},
    server_errors::may_have_caused_failures,
    workflows,
};
use crate::{
    estimate::{Estimate, GeneratorEffect, MissingCause, Uncertainty, steady_rate},
    names::metric,
};

/// One value of a report.
#[derive(Clone, Debug, Default)]
pub(crate) struct Measurement {
    pub(crate) estimate: Estimate,
    pub(crate) unit: String,
    /// Set if the value is only a bound, such as a peak that was not sampled throughout the run.
    pub(crate) bound: Option<Bound>,
    /// The work that a latency lacks, if `estimate` does not include it.
    pub(crate) missing: Option<MissingWork>,
    /// For a cost per object, the share of the objects that did not finish. `estimate` does not include it.
    pub(crate) incomplete_share: f64,
    /// The observed component or the load that the value describes.
    pub(super) component: Option<String>,
}

impl Measurement {
    pub(super) fn new(value: f64, unit: &str) -> Self {
        Self::from_estimate(Estimate::exact(value), unit)
    }

    fn from_estimate(estimate: Estimate, unit: &str) -> Self {
        Self {
            estimate,
            unit: unit.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn count(value: u64) -> Self {
        Self::new(value as f64, "count")
    }

    /// Counts the objects without a sample, including those that were never created.
    fn missing(latency: &Distribution, report: &Report) -> Self {
        let (absent, highest) = count_absent(latency, report);
        let mut measurement = Self::count(latency.missing.saturating_add(absent));
        let (value, upper) = (measurement.value(), latency.missing as f64 + highest as f64);
        let reason = Uncertainty::MissingSamples {
            ratio: (upper - value) / (upper + latency.times.count as f64),
            noun: "objects",
            cause: MissingCause::PossiblyFailed,
        };
        measurement.estimate = measurement.estimate.widen(value, upper, reason);
        measurement
    }

    pub(crate) fn from_metric(metric: &Metric, report: &Report) -> Self {
        Self {
            bound: Bound::from_metric(metric),
            incomplete_share: incomplete_share(metric, report),
            ..Self::from_estimate(Estimate::from_metric(metric, report), &metric.unit)
        }
    }

    /// Returns the quantile `q` of a latency, or `None` without samples.
    pub(crate) fn from_quantile(
        population: &Population<'_>,
        q: f64,
        generator: Option<&GeneratorEffect>,
    ) -> Option<Self> {
        let populations = std::slice::from_ref(population);
        Self::from_latencies(populations, Statistic::Quantile(q), generator)
    }

    /// Returns the highest of these latencies, with the work that any of them lacks. Returns `None` without samples.
    pub(super) fn from_latencies(
        populations: &[Population<'_>],
        statistic: Statistic,
        generator: Option<&GeneratorEffect>,
    ) -> Option<Self> {
        let mut estimate = populations
            .iter()
            .filter_map(|population| population.estimate(statistic, generator))
            .max_by(|a, b| a.value.total_cmp(&b.value))?;
        let value = estimate.value;
        // The server may be slower under the load that it did not receive.
        if let Some(generator) = generator.filter(|generator| !generator.is_load_delivered()) {
            estimate = estimate.widen(value, f64::INFINITY, generator.reason);
        }
        let missing = populations
            .iter()
            .map(|population| population.missing_work(statistic, value))
            .reduce(MissingWork::combine);
        Some(Self {
            missing,
            ..Self::from_estimate(estimate, "seconds")
        })
    }

    /// A cost per object may be as high as the cost per finished object.
    pub(super) fn with_incomplete_cost(mut self) -> Self {
        let finished = 1.0 - self.incomplete_share;
        let upper = match finished > 0.0 {
            true => self.estimate.upper / finished,
            false => f64::INFINITY,
        };
        let lower = self.estimate.lower;
        self.estimate = (self.estimate).widen(lower, upper, Uncertainty::UnfinishedObjects);
        self
    }

    fn plus(mut self, other: Self) -> Self {
        self.estimate.value += other.estimate.value;
        self.estimate.lower += other.estimate.lower;
        self.estimate.upper += other.estimate.upper;
        self.bound = Bound::combine(self.bound, other.bound);
        if self.estimate.reasons.is_empty() {
            self.estimate.reasons = other.estimate.reasons;
        }
        self
    }

    pub(super) fn is_lower_bound(&self) -> bool {
        use Uncertainty::{HistogramBucket, RecoveryNotObserved, Restart, ScrapeGap};
        matches!(
            *self.estimate.reasons,
            [HistogramBucket | ScrapeGap | Restart | RecoveryNotObserved]
        ) && self.estimate.upper.is_infinite()
    }

    /// True for a latency of which only bounds are known, because none of its work has a sample.
    pub(super) fn lacks_all_samples(&self) -> bool {
        let reason = self.estimate.reasons.first();
        self.value().is_nan() && matches!(reason, Some(Uncertainty::MissingSamples { .. }))
    }

    pub(super) fn value(&self) -> f64 {
        self.estimate.value
    }
}

/// Whether a benchmark that missed its rate may have limited a rate of objects. A rate below half of what its largest bulk
/// operation has delivered has another bottleneck.
fn is_limited_by_generator(rate: f64, report: &Report) -> bool {
    let bulks = report.phases.iter().filter(|phase| phase.is_bulk());
    let largest = bulks.max_by_key(|bulk| (bulk.overall.sent, bulk.length_ns));
    report
        .facts
        .has_self_check(Check::BulkRate, LoadGeneratorStatus::Degraded)
        && largest
            .is_none_or(|bulk| 2.0 * rate * bulk.length_ns as f64 / 1e9 >= bulk.overall.sent as f64)
}

impl ThresholdSpec {
    /// All values that the threshold applies to, except those of observed components.
    pub(super) fn measurements(&self, report: &Report, failures: Failures) -> Vec<Measurement> {
        // A load that never ran has no counts, rather than counts of 0.
        if self.load.is_some() && report.phases.is_empty() {
            return Vec::new();
        }
        let generator = self.generator_effect(report);
        if self.is_latency() {
            let populations = self.populations(report).into_iter();
            return populations
                .filter_map(|population| {
                    let mut latency = self.latency(&population, failures, generator.as_ref())?;
                    // Slow work moves both bounds, so it must count before anything removes the upper bound.
                    if failures == Failures::CountAsSlow && !latency.value().is_nan() {
                        latency.estimate = self.bound_by_failures(latency.estimate, report);
                    }
                    Some(latency)
                })
                .collect();
        }
        let mut measurements = self.exact_measurements(report);
        for measurement in &mut measurements {
            let mut estimate = std::mem::take(&mut measurement.estimate);
            let is_object_rate = measurement.unit == "objects-per-second";
            if is_object_rate
                && !self.is_upper_bound()
                && is_limited_by_generator(estimate.value, report)
            {
                let value = estimate.value;
                estimate = estimate.widen(value, f64::INFINITY, Uncertainty::UndeliveredLoad);
            }
            if let Some(generator) = &generator {
                let is_rate = self.is_rate() || is_object_rate;
                estimate = self.bound_by_generator(estimate, is_rate, generator, report);
            }
            if failures == Failures::CountAsSlow {
                estimate = self.bound_by_failures(estimate, report);
            }
            if self.is_server_threshold() {
                estimate = self.bound_by_scrapes(estimate, report);
            }
            estimate = self.bound_by_abandoned(estimate, report);
            estimate = self.bound_by_last_response(estimate, report);
            measurement.estimate = self.count_unfinished_as_failed(estimate, report);
        }
        measurements
    }

    pub(super) fn generator_effect(&self, report: &Report) -> Option<GeneratorEffect> {
        match self.is_load_threshold() {
            true => GeneratorEffect::of(report),
            false => GeneratorEffect::on_objects(report).filter(|_| !self.is_server_threshold()),
        }
    }

    /// Without a backlog, the rates of an open loop may be as high as those of its schedule.
    fn bound_by_last_response(&self, estimate: Estimate, report: &Report) -> Estimate {
        let count: fn(&Phase) -> u64 = if self.is_on(metric::REQUEST_THROUGHPUT) {
            |phase| phase.overall.succeeded
        } else if self.is_on(metric::ACHIEVED_RATE) {
            |phase| phase.overall.sent
        } else if self.is_on(metric::RECEIVED_RATE) {
            |phase| phase.overall.received_bytes
        } else {
            return estimate;
        };
        if !self.is_upper_bound()
            && let Some(rate) = steady_rate(report, self.load(), count)
        {
            let value = estimate.value;
            return estimate.widen(value, rate, Uncertainty::LastResponse);
        }
        estimate
    }

    /// Returns a latency whose bounds include its missing work. Returns `None` if there was no work.
    pub(super) fn latency(
        &self,
        population: &Population<'_>,
        failures: Failures,
        generator: Option<&GeneratorEffect>,
    ) -> Option<Measurement> {
        let limit = self.latency_limit();
        let estimate = match population.estimate(self.statistic, generator) {
            Some(estimate) => limit.add_missing_samples(estimate, population, failures, generator),
            None => limit.estimate_without_samples(population, failures, generator)?,
        };
        Some(Measurement::from_estimate(estimate, "seconds"))
    }

    /// Extends the bounds of a count, a ratio or a rate towards the value that a punctual load generator would have measured.
    fn bound_by_generator(
        &self,
        mut estimate: Estimate,
        is_rate: bool,
        generator: &GeneratorEffect,
        report: &Report,
    ) -> Estimate {
        let value = estimate.value;
        if generator.has_uncounted_drops && self.is_on_errors() {
            let is_count = self.statistic == Statistic::Count;
            let upper = if is_count { f64::INFINITY } else { 1.0 };
            estimate = estimate.widen(value, upper, Uncertainty::UncountedDrops);
        }
        let is_on_failures = self.is_on_errors() || self.is_on_workflow_failures();
        if is_on_failures && self.is_upper_bound() {
            if may_have_caused_failures(generator, report) {
                return estimate.widen(self.server_errors(report), value, generator.reason);
            }
            estimate
        } else if !generator.is_load_delivered() {
            estimate.widen(0.0, f64::INFINITY, generator.reason)
        } else if !self.is_upper_bound() && (is_rate || self.options.window.is_some()) {
            let window = self.options.window;
            match window.filter(|window| generator.was_paused_for(*window)) {
                Some(_) => estimate.widen(0.0, f64::INFINITY, generator.reason),
                None => generator.bound_rate(estimate),
            }
        } else {
            estimate
        }
    }

    /// The values that are no statistic of a latency.
    fn exact_measurements(&self, report: &Report) -> Vec<Measurement> {
        match &self.subject {
            Subject::Latency(selector, kind) => selector
                .series(report)
                .into_iter()
                .map(|series| Measurement::count(kind.histogram(series).count))
                .collect(),
            Subject::Errors(selector) => selector
                .series(report)
                .into_iter()
                .filter_map(|series| self.error_statistic(series, series.failed, report))
                .collect(),
            Subject::Named(selector) if self.has_statistic() => selector
                .distributions(report)
                .filter_map(|distribution| match self.statistic {
                    Statistic::Missing => Some(Measurement::missing(distribution, report)),
                    Statistic::Count => Some(Measurement::count(distribution.times.count)),
                    _ => None,
                })
                .collect(),
            Subject::Named(selector) if self.is_on(metric::WORKFLOW_FAILED) => {
                workflows::failures(selector, report)
            }
            Subject::Named(selector) if self.is_on(metric::WORKFLOW_ERROR_RATIO) => {
                workflows::error_ratios(selector, report)
            }
            Subject::Named(selector) => {
                let metrics = selector.metrics(report);
                if metrics.is_empty() {
                    selector.counter(report).into_iter().collect()
                } else if self
                    .descriptor(report)
                    .sum_over
                    .is_some_and(|label| self.label(&label).is_none())
                {
                    metrics
                        .into_iter()
                        .reduce(Measurement::plus)
                        .into_iter()
                        .collect()
                } else {
                    metrics
                }
            }
        }
    }

    /// The error count or ratio of a series with `failed` failures. The series of requests that were never sent is unknown,
    /// so the same fraction is assumed for each series of their phase.
    pub(super) fn error_statistic(
        &self,
        series: &Series,
        failed: u64,
        report: &Report,
    ) -> Option<Measurement> {
        let never_sent = never_sent_ratio(report, &[series]);
        let arrivals = series.sent as f64 / (1.0 - never_sent);
        let errors = failed as f64 + (arrivals - series.sent as f64);
        if self.statistic == Statistic::Count {
            return Some(Measurement::count(errors.round() as u64));
        }
        (series.sent > 0).then(|| Measurement::new(errors / arrivals, "ratio"))
    }
}
