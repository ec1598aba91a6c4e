//! Finds the change points in the series of one metric.
//!
//! A change point, or split, divides the values into segments. Values are on the scale of the test, which is usually
//! logarithmic. Not every run has the metric, so an index into the values differs from the index of a run.
//!
//! Student's t-test checks each candidate. A regression that Welch's test does not confirm at 1% is inconclusive, because the
//! recent runs may merely be noisier. Three further rules cover what a test of steps would miss:
//!
//! - A steady drift by more than 10% counts as a change between the earlier runs and the most recent runs, up to five.
//! - If the last three to ten runs are all over 10% worse, but vary too much for a test, each counts with the best of their
//!   values. After a recent drift, only the last two or three runs are compared with the runs before the drift.
//! - Earlier runs with unfinished objects count only in the error ratios, if they are a minority and four other runs remain.

use std::ops::{Range, RangeInclusive};

use kperf_report::Report;
use run_result::experiment::Bound;

use super::{Change, RECENT_RUNS, Trend};
use crate::compare::{
    Cause, Measure, OVERALL_LATENCY_ALPHA, Row, Tolerance, Verdict, alpha_per_row,
    change_points::{MIN_SEGMENT_LEN, find_candidates},
    effect::{Criteria, MIN_OUTLIER_CHANGE},
    metric_samples::{self, MetricSamples, collect_samples},
    outliers::find_outliers,
    run_selection,
    samples::{Sample, Samples},
    significance::{Sampling, SplitTest},
    tolerance,
};
use crate::statistics::line_fit::{Level, LineFit};

/// Machines drift too, so a smaller relative change over the whole history counts as noise.
const MIN_DRIFT: f64 = 0.1;
/// Two bad runs that differ widely may both be outliers.
const MIN_WORSE_RUNS: usize = 3;
const WORSE_RUNS: RangeInclusive<usize> = MIN_WORSE_RUNS..=2 * RECENT_RUNS;

/// The indices of the runs that count only in the error ratios. Failures that are the rule, or that continue until the
/// newest run, are the state of the system. The newest runs always count, because a change point needs them all.
pub(super) fn skipped_runs(runs: &[&Report]) -> Vec<usize> {
    let mut skipped = run_selection::unfinished(runs);
    let last_complete = (0..runs.len()).rfind(|run| !skipped.contains(run));
    skipped.retain(|run| Some(*run) < last_complete && run + MIN_SEGMENT_LEN < runs.len());
    let remaining = runs.len() - skipped.len();
    if remaining <= skipped.len() || remaining < 2 * MIN_SEGMENT_LEN {
        skipped.clear();
    }
    skipped
}

/// Collects the series of all metrics that occur in enough runs.
pub(super) fn collect_series(runs: &[&Report], tolerances: &[Tolerance]) -> Vec<MetricSeries> {
    let skipped = skipped_runs(runs);
    let series = collect_samples(runs, &[], &skipped, tolerances)
        .into_iter()
        .map(|metric| MetricSeries::new(metric, skipped.clone()));
    // A change point needs at least two runs on each side. The runs that lack a metric are one side.
    let has_enough_runs = |series: &MetricSeries| {
        let sides = if series.missing_since(runs.len()).is_some() {
            1
        } else {
            2
        };
        series.values.len() >= sides * MIN_SEGMENT_LEN
    };
    series.filter(has_enough_runs).collect()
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
    let metrics = series.iter().map(|series| &series.metric);
    let alpha = alpha_per_row(metrics, overall.is_some(), tolerances);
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
    /// Describes the metric, and has no samples.
    pub(super) metric: MetricSamples,
    values: Vec<Sample>,
    /// See [`skipped_runs`].
    skipped: Vec<usize>,
}

/// The overall latency: the mean of the primary latency metrics of each run. Includes only metrics that extend to
/// the most recent run, and that occur in three quarters of the runs of the longest such metric.
fn overall_latency(series: &[&MetricSeries]) -> Option<MetricSeries> {
    let latencies = series
        .iter()
        .filter(|series| series.metric.is_in_overall_latency());
    let runs = latencies.clone().map(|series| series.runs());
    let runs = runs.max_by_key(|runs| (runs.last().copied(), runs.len()))?;
    let latencies = latencies.filter(|series| {
        series.runs().last() == runs.last() && 4 * series.values.len() >= 3 * runs.len()
    });
    let skipped = series.first()?.skipped.clone();
    let metrics = latencies
        .map(|series| series.with_samples(Samples(series.values.clone()), Samples::default()));
    metric_samples::overall_latency(&Vec::from_iter(metrics), (runs.len(), 0))
        .map(|metric| MetricSeries::new(metric, skipped))
}

impl MetricSeries {
    fn new(mut metric: MetricSamples, skipped: Vec<usize>) -> Self {
        let Samples(mut values) = std::mem::take(&mut metric.before);
        for sample in &mut values {
            // The runs of different segments are no pairs.
            sample.repetition = None;
            // One run with a bound must not disable a long history. A finding reports a change of the sampling.
            sample.bound = metric.bound;
        }
        Self {
            metric,
            values,
            skipped,
        }
    }

    fn with_samples(&self, before: Samples, after: Samples) -> MetricSamples {
        let mut metric = self.metric.clone();
        (metric.before, metric.after) = (before, after);
        metric
    }

    fn runs(&self) -> Vec<usize> {
        self.values.iter().map(|sample| sample.run).collect()
    }

    /// True if one of the most recent runs has the metric, or if the metric counts as missing.
    pub(super) fn is_evaluated(&self, runs: usize) -> bool {
        let last = self.values.last();
        let is_current = last.is_some_and(|sample| sample.run + RECENT_RUNS >= runs);
        is_current || self.missing_since(runs).is_some()
    }

    /// For an expected metric that all runs had until it disappeared for good, returns the first run without it.
    fn missing_since(&self, runs: usize) -> Option<usize> {
        let since = self.values.last()?.run + 1;
        let count = |runs: Range<usize>| runs.filter(|run| !self.skipped.contains(run)).count();
        let is_missing = self.metric.is_expected
            && count(0..since) <= self.values.len()
            && count(since..runs) >= MIN_SEGMENT_LEN;
        is_missing.then_some(since)
    }

    pub(super) fn outlier_runs(&self) -> Vec<usize> {
        let scaled = Vec::from_iter(self.values.iter().map(|sample| sample.value));
        let min_difference = self.metric.measure.scaled_margin(MIN_OUTLIER_CHANGE);
        let outliers = find_outliers(&scaled, min_difference).into_iter();
        outliers.map(|index| self.values[index].run).collect()
    }

    /// Returns the trend, and whether send lag may have masked a change. Outliers are shown, but not tested.
    fn trend(&self, runs: usize, alpha: f64, tolerances: &[Tolerance]) -> Option<(Trend, bool)> {
        let mut values = vec![None; runs];
        for sample in &self.values {
            let value = self.metric.measure.unscaled(sample.value);
            values[sample.run] = sample.substituted.or(Some(value));
        }
        let (outliers, mut tested) = (self.outlier_runs(), self.clone());
        tested.values.retain(|value| !outliers.contains(&value.run));
        let missing_since = self.missing_since(runs);
        // Every position is a possible change point, so correct for multiple comparisons.
        let alpha = alpha / tested.values.len() as f64;
        let detect =
            |series: &Self| series.detect_changes(values.clone(), missing_since, alpha, tolerances);
        let (trend, is_masked) = detect(&tested)?;
        let is_noisy = matches!(
            trend.last.verdict,
            Verdict::Inconclusive(_) | Verdict::Widened(_) | Verdict::Masked(Cause::NewestRun)
        );
        // An inconclusive result may be due to a steady drift.
        let (trend, is_masked) = match tested.drift_as_step(alpha).filter(|_| is_noisy) {
            Some(stepped) => detect(&stepped)?,
            None => (trend, is_masked),
        };
        // Try each number of worse runs at the end. A step compares all of them, and a drift only the last three or two.
        let steps = WORSE_RUNS.map(|runs| (runs, runs));
        let drifts = WORSE_RUNS.flat_map(|runs| [(runs, MIN_WORSE_RUNS), (runs, MIN_SEGMENT_LEN)]);
        let mut levelled = steps
            .chain(drifts)
            .filter(|_| !trend.is_regression())
            .filter_map(|(runs, compared)| detect(&tested.with_levelled_end(runs, compared)?));
        let Some((mut regression, is_masked)) = levelled.find(|(trend, _)| trend.is_regression())
        else {
            return Some((trend, is_masked));
        };
        // The levelled runs have the best of their values, so the true regression may be larger.
        let bound = if self.metric.measure.sign() > 0.0 {
            Bound::AtLeast
        } else {
            Bound::AtMost
        };
        regression.last.bound = Bound::combine(regression.last.bound, Some(bound));
        if let Some(change) = regression.changes.last_mut() {
            change.row.bound = regression.last.bound;
        }
        Some((regression, is_masked))
    }

    /// How much worse one scaled value is than another.
    fn worsening(&self, before: f64, after: f64) -> f64 {
        (after - before) * self.metric.measure.sign()
    }

    /// True if a primary metric has worsened by more than the tolerance, and by more than a machine drifts.
    fn is_materially_worse(&self, before: f64, after: f64, tolerance: Option<f64>) -> bool {
        let measure = self.metric.measure;
        let margin = measure.scaled_margin(tolerance.unwrap_or(0.0).max(MIN_DRIFT));
        self.metric.is_primary
            && measure != Measure::ErrorRatio
            && self.worsening(before, after) > margin
    }

    /// Runs that keep getting worse look like variance, which would hide their regression. If the last `runs` are all
    /// worse than those before them, gives the last `compared` the best of their values. Omits the others: the start of a
    /// drift belongs to neither side of the change.
    ///
    /// With `runs` = 4 and `compared` = 2, the latencies `… 10 10 12 14 17 20` become `… 10 10 17 17`.
    fn with_levelled_end(&self, runs: usize, compared: usize) -> Option<Self> {
        let count = self.values.len();
        let start = count.checked_sub(runs)?;
        let earlier = &self.values[start.checked_sub(RECENT_RUNS)?..start];
        let mean = earlier.iter().map(|sample| sample.value).sum::<f64>() / RECENT_RUNS as f64;
        let worsening = |sample: &Sample| self.worsening(mean, sample.value);
        let best_of_last = |runs: usize| {
            self.values[count - runs..]
                .iter()
                .min_by(|a, b| worsening(a).total_cmp(&worsening(b)))
        };
        let is_worse = worsening(best_of_last(runs)?) > 0.0
            && self.is_materially_worse(
                mean,
                best_of_last(compared.max(MIN_WORSE_RUNS))?.value,
                None,
            );
        let best = best_of_last(compared).filter(|_| is_worse)?;
        let mut levelled = self.clone();
        levelled.values.drain(start..count - compared);
        for sample in &mut levelled.values[start..] {
            *sample = Sample {
                run: sample.run,
                ..*best
            };
        }
        Some(levelled)
    }

    /// The index of the first value that counts as recent.
    fn recent_start(&self) -> usize {
        self.values.len() - RECENT_RUNS.min(self.values.len() / 2)
    }

    /// The test of a step mistakes a steady drift for noise. If a primary metric drifts, removes the drift within the
    /// earlier and within the recent runs, which keeps the mean of each.
    fn drift_as_step(&self, alpha: f64) -> Option<Self> {
        let level = |(index, sample): (usize, &Sample)| Level {
            x: index as f64,
            values: vec![sample.value],
            scale: 1.0,
        };
        let (count, measure) = (self.values.len(), self.metric.measure);
        if !self.metric.is_primary || measure == Measure::ErrorRatio || count < 2 * MIN_SEGMENT_LEN
        {
            return None;
        }
        let fit = LineFit::new(&Vec::from_iter(self.values.iter().enumerate().map(level)))?;
        let min_drift = (fit.slope.abs() - fit.margin(alpha)) * (count - 1) as f64;
        if min_drift <= measure.scaled_margin(MIN_DRIFT) {
            return None;
        }
        let mut stepped = self.clone();
        for segment in <[_; 2]>::from(stepped.values.split_at_mut(self.recent_start())) {
            let middle = (segment.len() - 1) as f64 / 2.0;
            for (index, sample) in segment.iter_mut().enumerate() {
                sample.value -= fit.slope * (index as f64 - middle);
            }
        }
        Some(stepped)
    }

    /// Returns the trend, and whether send lag may have masked a change. The trend displays `values`, which are not tested.
    fn detect_changes(
        &self,
        values: Vec<Option<f64>>,
        missing_since: Option<usize>,
        alpha: f64,
        tolerances: &[Tolerance],
    ) -> Option<(Trend, bool)> {
        let tolerance = tolerance(tolerances, self.metric.measure);
        let count = self.values.len();
        let (mut splits, is_masked) = self.significant_splits(alpha, tolerance);
        let compare = |before: Samples, after: Samples| {
            let metric = self.with_samples(before, after);
            metric.row(Sampling::AdjacentSegments, alpha, tolerances)
        };
        let recent_start = self.recent_start();
        let split_row =
            |start, split, end| compare(self.segment(start, split), self.segment(split, end));
        // Without a change point, compare the most recent runs with the earlier runs.
        let recent_row = splits.is_empty().then(|| split_row(0, recent_start, count));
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
            .map(|bounds| Change {
                run: self.values[bounds[1]].run,
                row: split_row(bounds[0], bounds[1], bounds[2]),
            })
            .collect();
        // A partial recovery must not hide a regression. Find the latest regression whose baseline is still better than
        // the last segment, and drop the changes after it.
        let last_segment_start = splits.last().copied().unwrap_or(0);
        let is_worse = |row: &Row| row.is_regression() || row.prevents_pass();
        let unrecovered = (0..changes.len()).rev().find_map(|index| {
            let change = changes.get(index).filter(|change| is_worse(&change.row))?;
            let before = self.segment(*bounds.get(index)?, *bounds.get(index + 1)?);
            let run = change.run;
            let mut row = compare(before, self.segment(last_segment_start, count));
            // After a regression, the runs have to show the recovery, so an inconclusive result must not pass.
            let [before, after] = [row.before, row.after].map(|value| row.measure.scaled(value));
            if matches!(row.verdict, Verdict::Inconclusive(_))
                && self.is_materially_worse(before, after, tolerance)
            {
                row.verdict = Verdict::Unconfirmed(None);
            }
            let is_unproven = tolerance.is_some() && row.may_hide_regression;
            (is_worse(&row) || is_unproven).then_some((index, Change { run, row }))
        });
        if let Some((index, change)) = unrecovered {
            changes.truncate(index);
            changes.push(change);
        }
        if let Some(run) = missing_since {
            let row = compare(self.segment(last_segment_start, count), Samples::default());
            changes.push(Change { run, row });
        }
        let mut last = changes
            .last()
            .map(|change| change.row.clone())
            .or(recent_row)?;
        // A single run cannot be a change point. If the newest run alone is much worse, the result is inconclusive.
        let mut newest = split_row(last_segment_start, count - 1, count);
        let run = self.values.last()?.run;
        let is_newest_run = run + 1 == values.len();
        if is_much_worse(&newest, tolerance) && !is_worse(&last) && is_newest_run {
            newest.verdict = Verdict::Masked(Cause::NewestRun);
            last = newest.clone();
            changes.push(Change { run, row: newest });
        }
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
        let scaled: Vec<f64> = self.values.iter().map(|sample| sample.value).collect();
        let mut bounds = segment_bounds(&find_candidates(&scaled), self.values.len());
        let test_split = |bounds: &[usize]| match *bounds {
            [start, split, end] => {
                let (before, after) = (self.segment(start, split), self.segment(split, end));
                Some(SplitTest::new(
                    &before,
                    &after,
                    Criteria::new(self.metric.measure, alpha, tolerance),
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
        Samples(self.values.get(start..end).unwrap_or_default().to_vec())
    }
}

/// True if the single run after the change in `row` is too far from the earlier runs to ignore.
fn is_much_worse(row: &Row, tolerance: Option<f64>) -> bool {
    let measure = row.measure;
    let difference = measure.scaled(row.after) - measure.scaled(row.before);
    let is_far =
        tolerance.is_some() || difference.abs() > measure.scaled_margin(MIN_OUTLIER_CHANGE);
    // The test of counts cannot tell one outage from the variation between runs.
    let has_more_errors = measure == Measure::ErrorRatio
        && difference > tolerance.unwrap_or(0.0).max(MIN_OUTLIER_CHANGE);
    is_far && (row.is_regression() || has_more_errors)
}

/// Returns `[0, splits…, end]`. Three consecutive bounds are the start, the split and the end of two adjacent segments.
fn segment_bounds(splits: &[usize], end: usize) -> Vec<usize> {
    [&[0], splits, &[end]].concat()
}
