//! Collects the samples of each metric from the runs before and after a change, and turns them into a row.

use kperf_report::Report;
use run_result::experiment::Bound;

use super::{
    Cause, Measure, OVERALL_LATENCY_NAME, Row, Tolerance, Verdict,
    conclusion::is_main,
    effect::{Criteria, EQUIVALENCE_MARGIN},
    metric_extraction::{Observation, Role, is_capacity, observations},
    pass_margin, repetition,
    samples::{Sample, Samples, is_quorum, is_wide},
    significance::{self, Sampling},
    tolerance, tolerates_failures,
};
use crate::estimate::Uncertainty;

#[derive(Clone, Copy)]
enum Side {
    Before,
    After,
}

/// The observations of one metric in all runs.
#[derive(Clone, Default)]
pub(super) struct MetricSamples {
    pub(super) name: String,
    pub(super) measure: Measure,
    pub(super) unit: String,
    pub(super) is_primary: bool,
    /// See [`Observation::is_expected`].
    pub(super) is_expected: bool,
    role: Role,
    /// Whether a value is the difference of two timestamps in whole seconds.
    has_whole_seconds: bool,
    /// Why the values have bounds, if the reason is not the send lag.
    cause: Option<Cause>,
    pub(super) bound: Option<Bound>,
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
            role: observation.role,
            bound: observation.bound,
            ..Self::default()
        }
    }

    /// Excludes latencies in whole seconds, because their wide bounds would also widen those of the mean.
    pub(super) fn is_in_overall_latency(&self) -> bool {
        self.is_primary
            && matches!(self.measure, Measure::P50 | Measure::P99)
            && !self.has_whole_seconds
    }

    fn add(&mut self, side: Side, run: usize, observation: &Observation, report: &Report) {
        let reasons = &observation.estimate.reasons;
        self.has_whole_seconds |= reasons.contains(&Uncertainty::TimestampResolution);
        let cause = reasons.iter().find_map(|reason| match reason {
            Uncertainty::StreamWait => Some(Cause::StreamWait),
            Uncertainty::LateFirstEvent if is_wide(&observation.estimate) => {
                Some(Cause::LateFirstEvent)
            }
            Uncertainty::IdleTime => Some(Cause::IdleTime),
            Uncertainty::Restart => Some(Cause::Sampling),
            _ => observation.bound.map(|_| Cause::Sampling),
        });
        self.cause = self.cause.or(cause);
        self.bound = Bound::combine(self.bound, observation.bound);
        let samples = match side {
            Side::Before => &mut self.before,
            Side::After => &mut self.after,
        };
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

    pub(super) fn is_informational(&self, tolerances: &[Tolerance]) -> bool {
        match self.role {
            Role::ByMeasure => self.measure.is_informational(tolerances),
            Role::Explanatory => true,
            Role::BenchmarkResult => false,
        }
    }

    /// A comparison without a tolerance states whether it could have missed a regression beyond the equivalence margin.
    fn pass_margin(&self, tolerances: &[Tolerance]) -> Option<f64> {
        let default = [Tolerance {
            fraction: EQUIVALENCE_MARGIN,
            ..Tolerance::default()
        }];
        let margins = if tolerances.is_empty() {
            &default[..]
        } else {
            tolerances
        };
        // The parts of the overall latency have their own margins. The steps of a search only lead to its capacity.
        let is_main = is_main(self.is_primary && self.is_expected, self.measure)
            && self.measure != Measure::OverallLatency;
        pass_margin(margins, self.measure, is_main).filter(|_| !self.is_informational(tolerances))
    }

    pub(super) fn row(&self, sampling: Sampling, alpha: f64, tolerances: &[Tolerance]) -> Row {
        let measure = self.measure;
        let is_informational = self.is_informational(tolerances);
        let mut criteria = Criteria::new(measure, alpha, tolerance(tolerances, measure))
            .with_pass_margin(self.pass_margin(tolerances));
        criteria.tolerates_failures = tolerates_failures(tolerances);
        let result = significance::test(&self.before, &self.after, sampling, criteria);
        let [before, after] = [&self.before, &self.after].map(|side| {
            side.mean_without_substitutes()
                .unwrap_or(measure.unscaled(side.mean()))
        });
        let samples = self.before.0.iter().chain(&self.after.0);
        Row {
            name: self.name.clone(),
            measure,
            unit: self.unit.clone(),
            is_primary: self.is_primary,
            before,
            after,
            change: match before == after {
                true => 0.0,
                false => measure.relative_change(measure.scaled(after) - measure.scaled(before)),
            },
            interval: result.interval,
            critical_value: measure.unscaled(result.critical_value),
            verdict: match self.explain_bounds(result.verdict) {
                Verdict::Regression if is_informational => Verdict::Increase,
                verdict => verdict,
            },
            is_informational,
            pass_margin: result.pass_margin,
            may_hide_regression: result.may_hide_regression,
            bound: self.bound,
            forecast: result.forecast,
            values: Vec::from_iter(samples.map(|sample| {
                (
                    sample.run,
                    sample.substituted.unwrap_or(measure.unscaled(sample.value)),
                )
            })),
            outliers: result.outliers,
        }
    }

    /// The test blames send lag for all bounds except those of missing samples. Substitutes the actual cause, which only
    /// this metric knows.
    fn explain_bounds(&self, verdict: Verdict) -> Verdict {
        // Like noise, the resolution is present in every run, so it is no sign of a regression.
        if self.has_whole_seconds && verdict.cause() == Some(Cause::SendLag) {
            return Verdict::Widened(Cause::WholeSeconds);
        }
        let cause = match (self.measure, self.bound) {
            _ if is_capacity(&self.name) => Cause::SearchRange,
            _ if self.cause.is_some() && verdict.cause() == Some(Cause::SendLag) => {
                self.cause.unwrap_or(Cause::SendLag)
            }
            _ if !self.before.has_mixed_bounds(&self.after) => return verdict,
            (Measure::Size, Some(Bound::AtMost)) => Cause::ErrorResponses,
            _ => Cause::Sampling,
        };
        match verdict {
            Verdict::Widened(Cause::Outliers) => verdict,
            Verdict::Masked(_) => Verdict::Masked(cause),
            Verdict::Widened(_) => Verdict::Widened(cause),
            _ => verdict,
        }
    }
}

/// The overall latency: the geometric mean of the primary latency metrics of each run. A few runs that lack one of these
/// metrics are omitted. Otherwise, only the metrics that every run has are included.
///
/// `runs` is the number of runs before and after the change. A history has no runs after the change.
pub(super) fn overall_latency(
    metrics: &[MetricSamples],
    runs: (usize, usize),
) -> Option<MetricSamples> {
    let is_complete = |metric: &MetricSamples| (metric.before.len(), metric.after.len()) == runs;
    let has_quorum = |metric: &MetricSamples| {
        is_quorum(metric.before.len(), runs.0)
            && (runs.1 == 0 || is_quorum(metric.after.len(), runs.1))
    };
    let mut latencies = Vec::from_iter(metrics.iter().filter(|metric| {
        metric.is_in_overall_latency()
            && (is_complete(metric) || metric.is_expected && has_quorum(metric))
    }));
    mean_latency(&latencies).filter(has_quorum).or_else(|| {
        latencies.retain(|metric| is_complete(metric));
        mean_latency(&latencies)
    })
}

/// Covers the runs that have all `latencies`.
fn mean_latency(latencies: &[&MetricSamples]) -> Option<MetricSamples> {
    let first = latencies.first()?;
    let mean_per_run = |side: fn(&MetricSamples) -> &Samples| {
        let means = side(first).0.iter().filter_map(|Sample { run, .. }| {
            let samples = latencies.iter().map(|metric| {
                let mut samples = side(metric).0.iter().copied();
                samples.find(|sample| sample.run == *run)
            });
            Some(Sample::mean(&samples.collect::<Option<Vec<_>>>()?))
        });
        Samples(means.collect())
    };
    Some(MetricSamples {
        before: mean_per_run(|metric| &metric.before),
        after: mean_per_run(|metric| &metric.after),
        name: OVERALL_LATENCY_NAME.to_owned(),
        measure: Measure::OverallLatency,
        unit: Measure::OverallLatency.unit().to_owned(),
        is_primary: true,
        is_expected: latencies.iter().any(|metric| metric.is_expected),
        cause: latencies.iter().find_map(|metric| metric.cause),
        ..MetricSamples::default()
    })
}

/// The `skipped` runs contribute only their error ratios.
pub(super) fn collect_samples(
    before: &[&Report],
    after: &[&Report],
    skipped: &[usize],
    tolerances: &[Tolerance],
) -> Vec<MetricSamples> {
    let mut metrics: Vec<MetricSamples> = Vec::new();
    for (run, report) in before.iter().chain(after).enumerate() {
        let side = if run < before.len() {
            Side::Before
        } else {
            Side::After
        };
        for observation in observations(report, tolerances) {
            if observation.measure != Measure::ErrorRatio && skipped.contains(&run) {
                continue;
            }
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
