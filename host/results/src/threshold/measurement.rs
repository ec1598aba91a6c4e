//! Finds the values that a threshold applies to, and their bounds.

use kperf_report::{Distribution, Histogram, Metric, Phase, Report, Series};
use run_result::missing_objects::count_absent;

use super::{
    Statistic, Subject, ThresholdSpec,
    missing_samples::{Failures, Population, never_sent_ratio},
    server_errors::may_have_caused_failures,
    workflows,
};
use crate::{
    compare::metric_extraction::incomplete_share_of_cost,
    estimate::{
        Bucket, Estimate, GeneratorEffect, LatencyStatistic, MissingCause, Uncertainty, steady_rate,
    },
    histogram::quantile_seconds,
    lower_bound::{AT_MOST, BOUND_LABEL, lacks_time_before_restart},
    names::{code, metric},
};

#[derive(Clone, Debug)]
pub(super) struct Measurement {
    pub(super) estimate: Estimate,
    pub(super) unit: String,
    /// The bucket of an interpolated quantile. As in Prometheus, a threshold uses the interpolated value, so the bucket is
    /// not part of `estimate`.
    pub(super) bucket: Option<Bucket>,
    /// The observed component or the load that the value describes.
    pub(super) component: Option<String>,
}

impl Measurement {
    pub(super) fn new(value: f64, unit: &str) -> Self {
        Self {
            estimate: Estimate::exact(value),
            unit: unit.to_owned(),
            bucket: None,
            component: None,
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

    pub(super) fn from_metric(metric: &Metric, report: &Report) -> Self {
        let mut measurement = Self::new(metric.value, &metric.unit);
        measurement.bucket = Bucket::of(metric, &report.metrics);
        // The upper boundary of a server's first bucket stands for its interpolated value.
        if metric.name.starts_with("server_") && metric.label(BOUND_LABEL) == Some(AT_MOST) {
            let (lower, upper) = (0.0, metric.value);
            measurement.bucket = Some(Bucket { lower, upper });
        } else {
            measurement.estimate =
                Estimate::from_bound_label(metric, report).without_idle_time(metric, report);
        }
        // A bucket excludes its lower boundary.
        if Bucket::is_overflow(metric) {
            measurement.estimate.lower = metric.value.next_up();
        }
        if lacks_time_before_restart(metric, report) {
            let estimate = std::mem::take(&mut measurement.estimate);
            measurement.estimate =
                estimate.widen(metric.value, f64::INFINITY, Uncertainty::Restart);
        }
        measurement
    }

    fn plus(mut self, other: Self) -> Self {
        self.estimate.value += other.estimate.value;
        self.estimate.lower += other.estimate.lower;
        self.estimate.upper += other.estimate.upper;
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
    let mut findings = report.findings.iter();
    let bulks = report.phases.iter().filter(|phase| phase.is_bulk());
    let largest = bulks.max_by_key(|bulk| (bulk.overall.sent, bulk.length_ns));
    findings.any(|finding| finding.code == code::SELF_CHECK_BULK_RATE)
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
        let generator = match self.is_load_threshold() {
            true => GeneratorEffect::of(report),
            false => GeneratorEffect::on_objects(report).filter(|_| !self.is_server_threshold()),
        };
        if self.is_latency() {
            let populations = self.populations(report).into_iter();
            return populations
                .filter_map(|population| {
                    self.latency(&population, failures, generator.as_ref(), report)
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

    /// A cost per object may be as high as the cost per finished object. Tables and comparisons apply this bound in their test.
    pub(super) fn bound_costs(
        &self,
        mut values: Vec<Measurement>,
        report: &Report,
    ) -> Vec<Measurement> {
        let finished = 1.0 - incomplete_share_of_cost(|name| self.is_on(name), report);
        for Measurement { estimate, .. } in &mut values {
            let upper = match finished > 0.0 {
                true => estimate.upper / finished,
                false => f64::INFINITY,
            };
            let lower = estimate.lower;
            *estimate =
                std::mem::take(estimate).widen(lower, upper, Uncertainty::UnfinishedObjects);
        }
        values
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

    fn latency(
        &self,
        population: &Population<'_>,
        failures: Failures,
        generator: Option<&GeneratorEffect>,
        report: &Report,
    ) -> Option<Measurement> {
        let estimate = match self.measured_latency(population, generator) {
            Some(estimate) => {
                // Slow work moves both bounds, so it must count before anything removes the upper bound.
                let estimate = self.add_missing_samples(estimate, population, failures, generator);
                match failures {
                    Failures::CountAsSlow => self.bound_by_failures(estimate, report),
                    Failures::EvaluatedElsewhere => estimate,
                }
            }
            None => self.estimate_without_samples(population, failures, generator)?,
        };
        Some(Measurement {
            estimate,
            ..Measurement::new(0.0, "seconds")
        })
    }

    /// The statistic of the samples, with the bounds that the load generator and the resolution of timestamps cause.
    pub(super) fn measured_latency(
        &self,
        population: &Population<'_>,
        generator: Option<&GeneratorEffect>,
    ) -> Option<Estimate> {
        let mut estimate = Estimate::exact(self.latency_seconds(population.latencies.times)?);
        if let Some(generator) = generator {
            let statistic = match self.statistic {
                Statistic::Quantile(q) => LatencyStatistic::Quantile(q),
                Statistic::Min => LatencyStatistic::Quantile(0.0),
                Statistic::Max => LatencyStatistic::Quantile(1.0),
                _ => LatencyStatistic::Mean,
            };
            estimate = generator.bound_latency(estimate, population.latencies, statistic);
        }
        if population.has_whole_seconds {
            let measured = estimate.value;
            estimate = estimate.within_a_second(measured);
        }
        let delays_ns = population
            .start_delays
            .iter()
            .map(|delay| match self.statistic {
                Statistic::Quantile(q) => delay.quantile_ns(q),
                Statistic::Min => delay.quantile_ns(0.0),
                Statistic::Max => delay.quantile_ns(1.0),
                _ => delay.mean_ns,
            });
        if let Some(delay_ns) = delays_ns.max() {
            let (lower, upper) = (estimate.lower, estimate.value + delay_ns as f64 / 1e9);
            estimate = estimate.widen(lower, upper, Uncertainty::LateFirstEvent);
        }
        Some(estimate)
    }

    fn latency_seconds(&self, times: &Histogram) -> Option<f64> {
        match self.statistic {
            _ if times.count == 0 => None,
            Statistic::Quantile(q) => quantile_seconds(times, q),
            Statistic::Min => Some(times.min_ns as f64 / 1e9),
            Statistic::Max => Some(times.max_ns as f64 / 1e9),
            _ => Some(times.mean_ns / 1e9),
        }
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
