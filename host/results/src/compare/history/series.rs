//! Finds the change points in the series of one metric.

use kperf_report::Report;
use run_result::experiment::Bound;

use super::{Change, RECENT_RUNS, Trend};
use crate::compare::{
    Measure, OVERALL_LATENCY_ALPHA, OVERALL_LATENCY_NAME, Row, Tolerance, Verdict, alpha_per_row,
    change_points::{MIN_SEGMENT_LEN, find_candidates},
    effect::Criteria,
    metric_extraction::observations,
    metric_samples::MetricSamples,
    outliers::find_outliers,
    samples::{Sample, Samples},
    significance::{Sampling, SplitTest},
    tolerance,
};

/// A run that differs from its neighbours by a smaller fraction is no outlier.
const MIN_OUTLIER_CHANGE: f64 = 0.25;

/// Collects the series of all metrics that occur in enough runs.
pub(super) fn collect_series(runs: &[&Report]) -> Vec<MetricSeries> {
    let mut series: Vec<MetricSeries> = Vec::new();
    for (run, report) in runs.iter().enumerate() {
        for observation in observations(report) {
            let value = DataPoint {
                run,
                sample: observation.sample(report),
                bound: observation.bound,
            };
            let is_same_metric = |metric: &&mut MetricSeries| {
                metric.measure == observation.measure && metric.name == observation.name
            };
            match series.iter_mut().find(is_same_metric) {
                Some(metric) => metric.values.push(value),
                None => series.push(MetricSeries {
                    name: observation.name,
                    measure: observation.measure,
                    unit: observation.unit,
                    is_primary: observation.is_primary,
                    values: vec![value],
                }),
            }
        }
    }
    // A change point needs at least two runs on each side.
    series.retain(|metric| metric.values.len() >= 2 * MIN_SEGMENT_LEN);
    series
}

/// Returns the trends of all evaluated metrics, and whether send lag may have masked a change in any of them.
pub(super) fn trends(
    series: &[MetricSeries],
    runs: usize,
    tolerances: &[Tolerance],
) -> (Vec<Trend>, bool) {
    let series: Vec<&MetricSeries> = series
        .iter()
        .filter(|metric| metric.is_evaluated(runs))
        .collect();
    let overall = overall_latency(&series);
    let measures = series.iter().map(|metric| metric.measure);
    let alpha = alpha_per_row(measures, overall.is_some(), tolerances);
    let overall = overall
        .iter()
        .map(|overall| (overall, OVERALL_LATENCY_ALPHA));
    let mut is_any_masked = false;
    let trends = overall
        .chain(series.into_iter().map(|metric| (metric, alpha)))
        .filter_map(|(metric, alpha)| {
            let (trend, is_masked) = metric.trend(runs, alpha, tolerances)?;
            is_any_masked |= is_masked;
            Some(trend)
        })
        .collect();
    (trends, is_any_masked)
}

/// One metric in all runs that have it.
#[derive(Clone)]
pub(super) struct MetricSeries {
    pub(super) name: String,
    measure: Measure,
    unit: String,
    pub(super) is_primary: bool,
    values: Vec<DataPoint>,
}

#[derive(Clone)]
struct DataPoint {
    run: usize,
    sample: Sample,
    bound: Option<Bound>,
}

/// The overall latency: the mean of the primary latency metrics of each run. Includes only metrics that occur in the
/// same set of runs, choosing the set that extends to the most recent run.
fn overall_latency(series: &[&MetricSeries]) -> Option<MetricSeries> {
    let latencies: Vec<(Vec<usize>, &MetricSeries)> = series
        .iter()
        .filter(|metric| {
            let is_latency = matches!(metric.measure, Measure::P50 | Measure::P99);
            metric.is_primary && is_latency
        })
        .map(|metric| (metric.runs(), *metric))
        .collect();
    let (runs, _) = latencies
        .iter()
        .max_by_key(|(runs, _)| (runs.last().copied(), runs.len()))?;
    let latencies: Vec<&MetricSeries> = latencies
        .iter()
        .filter(|(other_runs, _)| other_runs == runs)
        .map(|(_, metric)| *metric)
        .collect();
    let mean = |index: usize| {
        let points = latencies
            .iter()
            .filter_map(|metric| metric.values.get(index));
        Sample::mean(&Vec::from_iter(points.map(|point| point.sample)))
    };
    let values = runs.iter().enumerate().map(|(index, run)| DataPoint {
        run: *run,
        sample: mean(index),
        bound: None,
    });
    Some(MetricSeries {
        name: OVERALL_LATENCY_NAME.to_owned(),
        measure: Measure::OverallLatency,
        unit: Measure::OverallLatency.unit().to_owned(),
        is_primary: true,
        values: values.collect(),
    })
}

impl MetricSeries {
    fn runs(&self) -> Vec<usize> {
        self.values.iter().map(|value| value.run).collect()
    }

    /// True if one of the most recent runs has the metric, or if the metric counts as missing.
    pub(super) fn is_evaluated(&self, runs: usize) -> bool {
        let last = self.values.last();
        let is_current = last.is_some_and(|value| value.run + RECENT_RUNS >= runs);
        is_current || self.missing_since(runs).is_some()
    }

    /// For a primary metric that all runs had until it disappeared for good, returns the first run without it.
    fn missing_since(&self, runs: usize) -> Option<usize> {
        let since = self.values.last()?.run + 1;
        let is_missing =
            self.is_primary && since == self.values.len() && since + MIN_SEGMENT_LEN <= runs;
        is_missing.then_some(since)
    }

    pub(super) fn outlier_runs(&self) -> Vec<usize> {
        let scaled = Vec::from_iter(self.values.iter().map(|value| value.sample.value));
        let outliers = find_outliers(&scaled, self.measure.scaled_margin(MIN_OUTLIER_CHANGE));
        outliers
            .iter()
            .map(|index| self.values[*index].run)
            .collect()
    }

    /// Returns the trend, and whether send lag may have masked a change. Outliers are shown, but not tested.
    fn trend(&self, runs: usize, alpha: f64, tolerances: &[Tolerance]) -> Option<(Trend, bool)> {
        let mut values = vec![None; runs];
        for value in &self.values {
            if let Some(slot) = values.get_mut(value.run) {
                *slot = Some(self.measure.unscaled(value.sample.value));
            }
        }
        let (outliers, mut tested) = (self.outlier_runs(), self.clone());
        tested.values.retain(|value| !outliers.contains(&value.run));
        tested.detect_changes(values, self.missing_since(runs), alpha, tolerances)
    }

    /// Completes the trend that shows `values`.
    fn detect_changes(
        &self,
        values: Vec<Option<f64>>,
        missing_since: Option<usize>,
        alpha: f64,
        tolerances: &[Tolerance],
    ) -> Option<(Trend, bool)> {
        let tolerance = tolerance(tolerances, self.measure);
        let count = self.values.len();
        // Every position is a possible change point, so correct for multiple comparisons.
        let alpha = alpha / count as f64;
        let (mut splits, is_masked) = self.significant_splits(alpha, tolerance);
        let row = |before: Samples, after: Samples| {
            let samples = MetricSamples {
                name: self.name.clone(),
                measure: self.measure,
                unit: self.unit.clone(),
                is_primary: self.is_primary,
                bound: self
                    .values
                    .iter()
                    .map(|value| value.bound)
                    .fold(None, Bound::combine),
                // One such run must not disable a long history. A finding reports a change of the sampling.
                is_mixed: false,
                may_overstate: false,
                has_exact_baseline: false,
                before,
                after,
            };
            samples.row(Sampling::AdjacentSegments, alpha, tolerances)
        };
        let recent_start = count - RECENT_RUNS.min(count / 2);
        let recent_row = || {
            row(
                self.segment(0, recent_start),
                self.segment(recent_start, count),
            )
        };
        let recent_row = splits.is_empty().then(recent_row);
        let is_change = |row: &Row| {
            matches!(
                row.verdict,
                Verdict::Regression
                    | Verdict::Unconfirmed(_)
                    | Verdict::Increase
                    | Verdict::Improvement
            )
        };
        if recent_row.as_ref().is_some_and(is_change) {
            splits.push(recent_start);
        }
        let bounds = segment_bounds(&splits, count);
        let mut changes: Vec<Change> = bounds
            .windows(3)
            .filter_map(|bounds| {
                let [start, split, end] = *bounds else {
                    return None;
                };
                Some(Change {
                    run: self.values.get(split)?.run,
                    row: row(self.segment(start, split), self.segment(split, end)),
                })
            })
            .collect();
        // After a partial recovery, the metric is still worse than before the regression.
        let last_segment_start = splits.last().copied().unwrap_or(0);
        let is_worse = |row: &Row| row.is_regression() || row.prevents_pass();
        let unrecovered = (0..changes.len()).rev().find_map(|index| {
            let change = changes.get(index).filter(|change| is_worse(&change.row))?;
            let before = self.segment(*bounds.get(index)?, *bounds.get(index + 1)?);
            let (run, row) = (
                change.run,
                row(before, self.segment(last_segment_start, count)),
            );
            is_worse(&row).then_some((index, Change { run, row }))
        });
        if let Some((index, change)) = unrecovered {
            changes.truncate(index);
            changes.push(change);
        }
        if let Some(run) = missing_since {
            let row = row(self.segment(last_segment_start, count), Samples::default());
            changes.push(Change { run, row });
        }
        let last = changes
            .last()
            .map(|change| change.row.clone())
            .or(recent_row)?;
        let trend = Trend {
            values,
            changes,
            last,
        };
        Some((trend, is_masked))
    }

    /// Returns the index of the first value after each change point, and whether send lag may have masked a change.
    /// Starts with all candidates, and repeatedly removes the weakest insignificant candidate until only significant
    /// ones remain.
    fn significant_splits(&self, alpha: f64, tolerance: Option<f64>) -> (Vec<usize>, bool) {
        let scaled: Vec<f64> = self.values.iter().map(|value| value.sample.value).collect();
        let mut bounds = segment_bounds(&find_candidates(&scaled), self.values.len());
        let test_split = |bounds: &[usize]| match *bounds {
            [start, split, end] => {
                let (before, after) = (self.segment(start, split), self.segment(split, end));
                Some(SplitTest::new(
                    &before,
                    &after,
                    Criteria::new(self.measure, alpha, tolerance),
                ))
            }
            _ => None,
        };
        let mut tests: Vec<SplitTest> = bounds.windows(3).filter_map(test_split).collect();
        let mut is_masked = false;
        loop {
            let insignificant = tests
                .iter()
                .enumerate()
                .filter(|(_, test)| !test.is_significant);
            let weakest = insignificant.min_by(|(_, a), (_, b)| a.distance.total_cmp(&b.distance));
            let Some((weakest, test)) = weakest else {
                break;
            };
            is_masked |= test.is_masked;
            tests.remove(weakest);
            bounds.remove(weakest + 1);
            // Two segments were merged, so test the adjacent splits again.
            for neighbour in [weakest.checked_sub(1), Some(weakest)]
                .into_iter()
                .flatten()
            {
                let updated = bounds.get(neighbour..neighbour + 3).and_then(test_split);
                if let Some((test, updated)) = tests.get_mut(neighbour).zip(updated) {
                    *test = updated;
                }
            }
        }
        let changes = bounds.get(1..=tests.len()).unwrap_or_default().to_vec();
        (changes, is_masked)
    }

    fn segment(&self, start: usize, end: usize) -> Samples {
        let points = self.values.get(start..end).unwrap_or_default();
        Samples(points.iter().map(|point| point.sample).collect())
    }
}

fn segment_bounds(splits: &[usize], end: usize) -> Vec<usize> {
    [&[0], splits, &[end]].concat()
}
