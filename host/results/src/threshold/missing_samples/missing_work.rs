//! The missing samples of a latency, for `compare` and tables.
//!
//! A threshold counts missing work as slow. A comparison keeps it apart from the other bounds, because the work that both
//! sides lack may cancel out.

use kperf_report::{Phase, Report};

use super::{Failures, Population, never_sent_ratio};
use crate::{
    estimate::{Estimate, GeneratorEffect, Latencies, MissingCause, Uncertainty},
    threshold::{Statistic, ThresholdSpec, column::MISSING_SAMPLES_MARGIN},
};

/// Ordered from least to most uncertainty about the measured latency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MissingKind {
    /// The error ratio counts this work.
    #[default]
    Failed,
    /// The work did not finish, was not timed, or was never sent.
    Unobserved,
    /// The statistic may be the deadline, which is the same for any slower server.
    TimedOut,
}

/// The work of one run that has no latency.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MissingWork {
    /// The fraction of the planned work.
    pub(crate) ratio: f64,
    /// The number of planned requests, iterations or objects.
    pub(crate) planned: f64,
    /// How much higher the statistic may be, as a fraction of its value. 0 if that is negligible.
    pub(crate) increase: f64,
    pub(crate) kind: MissingKind,
}

impl MissingWork {
    /// Combines the latencies that make up one value.
    pub(crate) fn combine(self, other: Self) -> Self {
        Self {
            ratio: self.ratio.max(other.ratio),
            planned: self.planned.max(other.planned),
            increase: self.increase.max(other.increase),
            kind: self.kind.max(other.kind),
        }
    }
}

impl<'a> Population<'a> {
    pub(crate) fn from_load(load: &'a Phase, report: &Report) -> Self {
        Self {
            never_sent_ratio: never_sent_ratio(report, &Vec::from_iter(&load.series)),
            ..Self::from_series(&load.overall, &load.overall.response_time, report)
        }
    }

    pub(crate) fn latencies(&self) -> Latencies<'a> {
        self.latencies
    }

    /// `value` is the quantile `q` of the samples, in seconds.
    pub(crate) fn missing_work(&self, q: f64, value: f64) -> Option<MissingWork> {
        let mut spec = ThresholdSpec::parse_column("response p50").ok()?;
        spec.statistic = Statistic::Quantile(q);
        Some(spec.missing_work(self, value))
    }
}

impl ThresholdSpec {
    /// Returns the worst matching latency with only the load generator's bounds, and the work that it lacks.
    pub(crate) fn latency_and_missing_work(
        &self,
        report: &Report,
    ) -> Option<(Estimate, MissingWork)> {
        if !self.is_latency() || self.applies_to_components(report) {
            return None;
        }
        let report = &*self.scope(report);
        let generator = match self.is_load_threshold() {
            true => GeneratorEffect::of(report),
            false => GeneratorEffect::on_objects(report),
        };
        let populations = self.populations(report);
        let worst = populations
            .iter()
            .filter_map(|population| self.measured_latency(population, generator.as_ref()))
            .max_by(|a, b| a.value.total_cmp(&b.value))?;
        let missing = populations
            .iter()
            .map(|population| self.missing_work(population, worst.value))
            .reduce(MissingWork::combine)?;
        Some((worst, missing))
    }

    fn missing_work(&self, population: &Population<'_>, value: f64) -> MissingWork {
        // Whether timeouts hide a higher latency depends on the limit.
        let mut spec = self.clone();
        spec.limit = value * MISSING_SAMPLES_MARGIN;
        let estimate = spec.add_missing_samples(
            Estimate::exact(value),
            population,
            Failures::CountAsSlow,
            None,
        );
        let kinds = estimate.reasons.iter().map(|reason| match reason {
            Uncertainty::MissingSamples {
                cause: MissingCause::Failed,
                ..
            } => MissingKind::Failed,
            Uncertainty::MissingSamples {
                cause: MissingCause::TimedOut,
                ..
            } => MissingKind::TimedOut,
            _ => MissingKind::Unobserved,
        });
        let finished = population
            .latencies
            .times
            .count
            .saturating_sub(population.timed_out);
        let missing = MissingWork {
            ratio: 1.0 - population.ratio(finished),
            planned: population.ratio(1).recip(),
            ..MissingWork::default()
        };
        if estimate.upper <= spec.limit {
            return missing;
        }
        MissingWork {
            increase: estimate.upper / value - 1.0,
            kind: kinds.max().unwrap_or_default(),
            ..missing
        }
    }
}
