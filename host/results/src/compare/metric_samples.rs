//! Collects the samples of each metric from the runs before and after a change, and turns them into a row.

use kperf_report::Report;
use run_result::experiment::Bound;

use super::{
    Cause, Measure, OVERALL_LATENCY_NAME, Row, Tolerance, Verdict,
    effect::Criteria,
    metric_extraction::{Observation, is_capacity, observations},
    repetition,
    samples::{Sample, Samples},
    significance::{self, Sampling},
    tolerance, tolerates_failures,
};
use crate::estimate::Uncertainty;

/// The resident memory of identical processes differs by up to this fraction. The runs of one side usually read the same
/// process, so their variance does not show that.
const MEMORY_VARIATION: f64 = 0.1;

/// The observations of one metric in all runs.
#[derive(Clone, Default)]
pub(super) struct MetricSamples {
    pub(super) name: String,
    pub(super) measure: Measure,
    pub(super) unit: String,
    pub(super) is_primary: bool,
    /// See [`Observation::is_expected`].
    pub(super) is_expected: bool,
    /// See [`Observation::is_partial`].
    is_partial: bool,
    /// Whether a value is the difference of two timestamps in whole seconds.
    has_whole_seconds: bool,
    pub(super) bound: Option<Bound>,
    /// Whether the values differ in their kind of bound.
    pub(super) is_mixed: bool,
    /// Whether the bounds allow the true increase to be smaller than the measured one.
    may_overstate: bool,
    /// Whether a run before the change has an exact value.
    has_exact_baseline: bool,
    pub(super) before: Samples,
    pub(super) after: Samples,
}

impl MetricSamples {
    fn for_metric(observation: &Observation) -> Self {
        Self {
            name: observation.name.clone(),
            measure: observation.measure,
            unit: observation.unit.clone(),
            is_primary: observation.is_primary,
            is_expected: observation.is_expected,
            is_partial: observation.is_partial,
            bound: observation.bound,
            ..Self::default()
        }
    }

    /// Whole seconds would widen the bounds of the mean of all other latencies.
    pub(super) fn is_in_overall_latency(&self) -> bool {
        self.is_primary
            && matches!(self.measure, Measure::P50 | Measure::P99)
            && !self.has_whole_seconds
    }

    fn add(&mut self, side: usize, run: usize, observation: &Observation, report: &Report) {
        self.has_whole_seconds |= observation
            .estimate
            .reasons
            .contains(&Uncertainty::TimestampResolution);
        self.is_mixed |= self.bound != observation.bound;
        self.bound = Bound::combine(self.bound, observation.bound);
        let (samples, harmless_bound) = if side == 0 {
            (&mut self.before, Bound::AtMost)
        } else {
            (&mut self.after, Bound::AtLeast)
        };
        self.may_overstate |= observation
            .bound
            .is_some_and(|bound| bound != harmless_bound);
        self.has_exact_baseline |= side == 0 && observation.bound.is_none();
        samples.0.push(Sample {
            repetition: repetition(report),
            run,
            ..observation.sample(report)
        });
    }

    /// Returns true if a run was excluded.
    pub(super) fn exclude_lagged(&mut self, tolerances: &[Tolerance]) -> bool {
        let tolerance = self
            .measure
            .scaled_regression(tolerance(tolerances, self.measure).unwrap_or(0.0));
        let runs = self.before.len() + self.after.len();
        self.before = self.before.without_lagged(tolerance);
        self.after = self.after.without_lagged(tolerance);
        self.before.len() + self.after.len() < runs
    }

    pub(super) fn row(&self, sampling: Sampling, alpha: f64, tolerances: &[Tolerance]) -> Row {
        let measure = self.measure;
        let is_informational = self.is_partial || measure.is_informational(tolerances);
        let before = self.before.mean();
        let mut criteria = Criteria::new(measure, alpha, tolerance(tolerances, measure));
        criteria.tolerates_failures = tolerates_failures(tolerances);
        let result = significance::test(&self.before, &self.after, sampling, criteria);
        let change = measure.relative_change(self.after.mean() - before);
        let is_process_variation = (measure, self.bound) == (Measure::Memory, Some(Bound::AtLeast))
            && tolerance(tolerances, measure).is_none()
            && change.abs() < MEMORY_VARIATION;
        Row {
            name: self.name.clone(),
            measure,
            unit: self.unit.clone(),
            is_primary: self.is_primary,
            before: measure.unscaled(before),
            after: measure.unscaled(self.after.mean()),
            change,
            interval: result.interval,
            critical_value: measure.unscaled(result.critical_value),
            verdict: match self.allow_for_bounds(result.verdict) {
                Verdict::Regression | Verdict::Unconfirmed(_) | Verdict::Improvement
                    if is_process_variation && !self.is_mixed =>
                {
                    Verdict::Equivalent
                }
                Verdict::Regression if is_informational => Verdict::Increase,
                verdict => verdict,
            },
            is_informational,
            may_hide_regression: self.is_primary && result.may_hide_regression,
            bound: self.bound,
            outliers: result.outliers,
        }
    }

    /// Adapts the verdict of the test to the bounds that only this metric knows.
    fn allow_for_bounds(&self, verdict: Verdict) -> Verdict {
        // Like noise, the resolution is present in every run, so it does not block a gate.
        if self.has_whole_seconds && verdict.cause() == Some(Cause::SendLag) {
            return Verdict::Widened(Cause::WholeSeconds);
        }
        let cause = match (self.measure, self.bound) {
            _ if is_capacity(&self.name) => Cause::SearchRange,
            _ if !self.is_mixed => return verdict,
            (Measure::Size, Some(Bound::AtMost)) => Cause::ErrorResponses,
            _ => Cause::Sampling,
        };
        match verdict {
            Verdict::Widened(Cause::Outliers) => verdict,
            Verdict::Masked(_) => Verdict::Masked(cause),
            Verdict::Widened(_) => Verdict::Widened(cause),
            _ if !self.is_mixed => verdict,
            // A lower bound above an exact baseline proves an increase.
            Verdict::Regression if !self.may_overstate => verdict,
            // A baseline that was never sampled is lower even if nothing has changed.
            Verdict::Regression | Verdict::Unconfirmed(_) if self.has_exact_baseline => {
                Verdict::Masked(cause)
            }
            _ => Verdict::Widened(cause),
        }
    }
}

/// The overall latency: the geometric mean of the primary latency metrics of each run. Includes only metrics that every
/// run has.
pub(super) fn overall_latency(
    metrics: &[MetricSamples],
    runs: (usize, usize),
) -> Option<MetricSamples> {
    let latencies: Vec<&MetricSamples> = metrics
        .iter()
        .filter(|metric| metric.is_in_overall_latency())
        .filter(|metric| (metric.before.len(), metric.after.len()) == runs)
        .collect();
    let mean_per_run = |side: fn(&MetricSamples) -> &Samples, runs: usize| {
        let mean = |run: usize| {
            Sample::mean(&Vec::from_iter(
                latencies.iter().map(|metric| side(metric).0[run]),
            ))
        };
        Samples((0..runs).map(mean).collect())
    };
    (!latencies.is_empty()).then(|| MetricSamples {
        before: mean_per_run(|metric| &metric.before, runs.0),
        after: mean_per_run(|metric| &metric.after, runs.1),
        name: OVERALL_LATENCY_NAME.to_owned(),
        measure: Measure::OverallLatency,
        unit: Measure::OverallLatency.unit().to_owned(),
        is_primary: true,
        is_expected: latencies.iter().any(|metric| metric.is_expected),
        ..MetricSamples::default()
    })
}

pub(super) fn collect_samples(before: &[&Report], after: &[&Report]) -> Vec<MetricSamples> {
    let mut metrics: Vec<MetricSamples> = Vec::new();
    for (run, report) in before.iter().chain(after).enumerate() {
        let side = usize::from(run >= before.len());
        for observation in observations(report) {
            let is_same_metric = |metric: &MetricSamples| {
                metric.measure == observation.measure && metric.name == observation.name
            };
            let index = metrics.iter().position(is_same_metric).unwrap_or_else(|| {
                metrics.push(MetricSamples::for_metric(&observation));
                metrics.len() - 1
            });
            metrics[index].add(side, run, &observation, report);
        }
    }
    metrics
}
