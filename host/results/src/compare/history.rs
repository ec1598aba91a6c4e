//! Detects regressions and improvements in a series of runs, such as nightly runs.
//!
//! ```text
//! reports → one series per metric → candidate change points → significance test → trends
//! ```
//!
//! If only the newest run is significantly beyond the tolerance, or by more than 25% without one, the history is
//! inconclusive. A short, noisy baseline can hide a drift.

mod formatting;
mod series;

use std::{cmp::Reverse, collections::BTreeSet};

use kperf_report::{Finding, Report};

use self::series::{MetricSeries, collect_series, skipped_runs, trends};
use super::{
    LoadIntensities, Measure, Obstacle, Row, Tolerance,
    change_points::MIN_SEGMENT_LEN,
    comparability,
    inconclusive::{self, Evidence, MissingResults, is_success},
    list_if_any,
    run_selection::{self, run_name},
    unused_tolerance, unused_tolerance_findings,
};
use crate::{names::code, run_warnings::RunWarnings};

/// If a metric has no change point, this many of the most recent runs are compared with the earlier runs.
const RECENT_RUNS: usize = 5;
/// Maximum number of change points at which the run conditions are compared.
const MAX_CHECKED_CHANGES: usize = 3;

#[derive(Clone, Debug, PartialEq)]
pub struct History {
    pub input_runs: usize,
    /// The runs that were compared, ordered by start time.
    pub runs: Vec<Run>,
    /// Regressions come first, and informational rows last. Each group starts with the overall latency, followed by the
    /// most recent change. Reports have this order.
    pub trends: Vec<Trend>,
    evidence: Evidence,
    /// Excluded runs, and run conditions that changed.
    pub findings: Vec<Finding>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    pub name: String,
    /// Start time in RFC 3339 format.
    pub start: String,
}

/// One metric over all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Trend {
    /// The value in each run, in the measure's unit; `None` for runs without the metric.
    pub values: Vec<Option<f64>>,
    /// In run order. Trailing improvements are omitted if the metric has not recovered from an earlier regression.
    pub changes: Vec<Change>,
    /// The last change or, if there is none, the comparison of the most recent runs with the earlier runs.
    pub last: Row,
}

/// A change point: one metric before and after a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// Index of the first run after the change.
    pub run: usize,
    pub row: Row,
}

/// Detects change points. Excludes the same runs as [`compare`](super::compare()), except that a run without a
/// successful request is included, with all of its requests counted as failed.
pub fn history(reports: &[Report], tolerances: &[Tolerance]) -> History {
    let mut included = run_selection::valid(reports);
    included.extend(run_selection::without_success(reports));
    included.sort_by_key(|run| run.start_unix_us);
    let mut series = collect_series(&included, tolerances);
    let (mut trends, is_masked) = trends(&series, included.len(), tolerances);
    // If send lag may have hidden a regression, repeat the detection without the lagged runs.
    if is_masked && !trends.iter().any(Trend::is_regression) {
        included.retain(|run| !run_selection::has_lag_bias(run));
        series = collect_series(&included, tolerances);
        (trends, _) = self::trends(&series, included.len(), tolerances);
    }
    trends.sort_by_key(|trend| {
        let last = trend.changes.last().map(|change| change.run);
        let is_individual = trend.last.measure != Measure::OverallLatency;
        (
            trend.last.is_informational,
            !trend.is_regression(),
            is_individual,
            Reverse(last),
        )
    });
    let mut findings = run_selection::exclusion_findings(reports, &included, "in the history");
    findings.extend(run_selection::unfinished_finding(
        &included,
        &skipped_runs(&included),
    ));
    findings.extend(outlier_finding(&series, &included));
    findings.extend(condition_changes(&included, &trends));
    findings.extend(discontinued_metrics_finding(&series, included.len()));
    let measures = Vec::from_iter(trends.iter().map(|trend| trend.last.measure));
    findings.extend(unused_tolerance_findings(tolerances, &measures, &[]));
    let mut warnings = RunWarnings::default();
    for run in &included {
        let no_variant = "";
        warnings.add(no_variant, run);
    }
    findings.extend(warnings.into_findings());
    let mut history = History {
        input_runs: reports.len(),
        runs: included.iter().map(|run| Run::from_report(run)).collect(),
        trends,
        evidence: Evidence {
            has_tolerance: !tolerances.is_empty(),
            obstacle: LoadIntensities::from_iter(included.iter().copied())
                .obstacle()
                .or_else(|| included.iter().copied().find_map(Obstacle::from_machine))
                .or_else(|| unused_tolerance(tolerances, &measures)),
            ..Evidence::default()
        },
        findings,
    };
    if !history.has_enough_runs() {
        inconclusive::withhold_passes(history.trends.iter_mut().map(|trend| &mut trend.last));
    }
    if is_success(history.outcome()) {
        let rows = history.trends.iter().map(|trend| &trend.last);
        let missing = MissingResults::in_history(reports, &included, tolerances);
        let finding = history.evidence.check_signs(missing, rows);
        history.findings.extend(finding);
    }
    history
}

impl Run {
    fn from_report(report: &Report) -> Self {
        Self {
            name: run_name(report),
            start: report.start.clone(),
        }
    }
}

impl Trend {
    /// True if the last change of the metric is a regression.
    pub fn is_regression(&self) -> bool {
        self.last.is_regression()
    }

    /// True if the metric should be displayed even if there are hundreds of metrics.
    pub fn is_notable(&self) -> bool {
        !self.changes.is_empty() || self.last.measure == Measure::OverallLatency
    }
}

/// Returns a finding that names the runs that are outliers in a primary metric, if there are any.
fn outlier_finding(series: &[MetricSeries], runs: &[&Report]) -> Option<Finding> {
    let primary = series.iter().filter(|series| series.metric.is_primary);
    let outliers: BTreeSet<usize> = primary.flat_map(MetricSeries::outlier_runs).collect();
    let message = format!(
        "excluded outliers from the metrics in which they lie far from the adjacent runs: {}; check what disturbed these runs",
        list_if_any(outliers.iter().map(|run| run_name(runs[*run])))?
    );
    Some(Finding::warning(code::COMPARE_LEFT_OUT, message))
}

/// Returns a finding about primary metrics that the most recent runs lack and that only some earlier runs had.
fn discontinued_metrics_finding(series: &[MetricSeries], runs: usize) -> Option<Finding> {
    let discontinued = series
        .iter()
        .filter(|series| series.metric.is_expected && !series.is_evaluated(runs));
    let mut names: Vec<String> = discontinued
        .map(|series| series.metric.name.clone())
        .collect();
    names.dedup();
    let names = list_if_any(names)?;
    let message = format!("metrics missing from the most recent runs were not evaluated: {names}");
    Some(Finding::warning(code::COMPARE_GONE, message))
}

/// Returns findings about run conditions, such as the kernel, that changed at the same time as a metric. A change of the
/// settings is always reported, because a lighter load can hide a regression.
fn condition_changes(runs: &[&Report], trends: &[Trend]) -> Vec<Finding> {
    let mut changes: Vec<usize> = trends
        .iter()
        .filter_map(|trend| trend.changes.last())
        .map(|change| change.run)
        .collect();
    changes.sort_unstable_by_key(|run| Reverse(*run));
    changes.dedup();
    changes.truncate(MAX_CHECKED_CHANGES);
    let settings = Vec::from_iter(runs.iter().copied().map(comparability::chosen_settings));
    let last_change = (1..runs.len()).rfind(|run| settings[*run] != settings[run - 1]);
    changes.extend(last_change.filter(|run| !changes.contains(run)));
    let findings = changes.into_iter().flat_map(|index| {
        let (before, after) = runs.split_at(index);
        let before = before
            .get(index.saturating_sub(MIN_SEGMENT_LEN)..)
            .unwrap_or_default();
        let after = after.get(..MIN_SEGMENT_LEN).unwrap_or(after);
        let since = run_name(runs[index]);
        comparability::differences(before, after)
            .into_iter()
            .map(move |mut finding| {
                finding.message = format!("since {since}, {}", finding.message);
                finding
            })
    });
    findings.collect()
}
