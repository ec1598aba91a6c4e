//! Compares runs before a change with runs after it, and classifies each metric as a regression, an improvement,
//! equivalent or inconclusive.
//!
//! ```text
//! reports → observations (one per metric and run) → significance test → rows
//! ```
//!
//! Measurements within a run are correlated: they vary less than separate runs do. Each run therefore contributes a
//! single observation per metric, regardless of its length, and only more runs narrow the confidence interval.
//! Latencies are compared on a logarithmic scale, because changes usually affect them multiplicatively.

mod breakdown;
pub(crate) mod capacity;
mod change_points;
mod comparability;
mod component_rows;
mod conclusion;
pub(crate) mod effect;
mod formatting;
mod history;
mod inconclusive;
mod looks;
mod measure;
pub(crate) mod metric_extraction;
mod metric_samples;
mod outliers;
pub(crate) mod own_traffic;
pub(crate) mod run_selection;
pub(crate) mod samples;
mod significance;
mod tolerances;
mod verdict;

use std::collections::BTreeSet;

use kperf_formats::missing_samples;
use kperf_report::{Finding, Metric, Report};
use run_result::{ThresholdStatus, experiment::Bound};

pub(crate) use self::{
    comparability::LoadIntensities,
    formatting::stored_result_reason,
    inconclusive::Obstacle,
    tolerances::{
        describe_ruled_out, pass_margin, tolerance, tolerates_failures, unused_tolerance,
        unused_tolerance_findings,
    },
};
pub use self::{
    comparability::{
        FEATURE_GATES_KEY, SETTING_PREFIX, VARIABLE_PREFIX, VERSION_KEY, chosen_settings,
    },
    effect::Forecast,
    history::{Change, History, Run, Trend, history},
    looks::{MAX_REPETITIONS, MIN_REPETITIONS, Stopping, next_look},
    measure::Measure,
    metric_extraction::benchmark_results::has_described_results,
    tolerances::Tolerance,
    verdict::{Cause, Verdict},
};
use self::{
    inconclusive::{Evidence, MissingResults, is_success},
    metric_samples::{MetricSamples, collect_samples, overall_latency},
    samples::is_quorum,
    significance::Sampling,
};
use crate::{controller_bottlenecks, names::code, run_warnings::RunWarnings};

/// Family-wise significance level: the probability of reporting a false regression in any metric.
const ALPHA: f64 = 0.01;
/// The part of [`ALPHA`] that is allotted to the overall latency row. The other rows share the remainder equally
/// (Bonferroni correction), so with hundreds of rows only large changes are significant in them.
pub(crate) const OVERALL_LATENCY_ALPHA: f64 = 0.008;
/// Name of the overall latency row. It appears in metric labels and JUnit case names, so it must not change.
const OVERALL_LATENCY_NAME: &str = "all times";

/// One metric before and after the change.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The load and the request type, such as `load` or `load: LIST pods`.
    pub name: String,
    pub measure: Measure,
    pub unit: String,
    /// True for the overall metrics of a load or a distribution.
    pub is_primary: bool,
    /// Mean of the runs before the change, in `unit`. The geometric mean for latencies and other positive
    /// values.
    pub before: f64,
    /// Mean of the runs after the change; NaN if none of them has the metric.
    pub after: f64,
    /// Relative change: 0.1 is an increase of 10 %. For the error ratio it is the absolute difference. Infinite
    /// for an increase from 0.
    pub change: f64,
    /// Confidence interval of the change, at a level of at least 95 %; `None` with a single run on each side.
    pub interval: Option<(f64, f64)>,
    /// The critical value: the mean after the change at which the metric becomes a regression. If unknown, the mean
    /// before the change.
    pub critical_value: f64,
    pub verdict: Verdict,
    /// The regression that a pass has to rule out, with the meaning of a tolerance. `None` if the metric fails only
    /// when it is significantly worse.
    pub pass_margin: Option<f64>,
    /// True for an inconclusive metric whose runs do not rule out a regression beyond `pass_margin`.
    pub may_hide_regression: bool,
    /// Set if the runs may hide a regression, and have a variance.
    pub forecast: Option<Forecast>,
    /// The value of each run that has the metric, with the index of the run.
    pub values: Vec<(usize, f64)>,
    /// Set if the value of some runs is not exact.
    pub bound: Option<Bound>,
    /// True if the row does not affect the result of the comparison.
    pub is_informational: bool,
    /// The indices of the runs whose variance hides a regression.
    pub outliers: Vec<usize>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Comparison {
    /// Number of input runs, before and after the change.
    pub input_runs: (usize, usize),
    /// Number of runs that were compared, before and after the change. If either is 0, there are no rows.
    pub runs: (usize, usize),
    /// From worst to best, and then the informational rows. Reports have this order.
    pub rows: Vec<Row>,
    /// The latency breakdown as report metrics. Empty unless a latency regressed.
    pub breakdown: Vec<Metric>,
    /// Describes the bottleneck of a controller, if the runs of one side agree on it.
    controller_bottleneck: Option<String>,
    /// The IDs of the compared runs, by their index.
    pub(crate) run_ids: Vec<String>,
    evidence: Evidence,
    /// Excluded runs, and other caveats of the comparison.
    pub findings: Vec<Finding>,
}

/// Compares runs. Excludes runs that did not complete, had no successful request, or had a saturated load generator. Send
/// lag affects only the metrics that it could have changed.
pub fn compare(before: &[Report], after: &[Report], tolerances: &[Tolerance]) -> Comparison {
    let comparisons = 1;
    let mut comparison = compare_as_one_of(comparisons, Stopping::Fixed, before, after, tolerances);
    // A table checks the loads and the tolerances itself, because its variants may differ on purpose.
    let runs = [before, after].map(run_selection::valid).concat();
    let measures = Vec::from_iter(comparison.rows.iter().map(|row| row.measure));
    let machine = runs.iter().copied().find_map(Obstacle::from_machine);
    comparison.evidence.obstacle = LoadIntensities::from_iter(runs)
        .obstacle()
        .or(machine)
        .or_else(|| unused_tolerance(tolerances, &measures));
    comparison
}

/// Drops the large parts of a report that a comparison does not read.
pub fn trim(report: &mut Report) {
    /// Apart from those that describe the results, larger documents are raw data, such as profiles.
    const MAX_DOCUMENT_BYTES: usize = 64 << 10;
    report.intervals = Vec::new();
    report.objects = Vec::new();
    report.documents.retain(|document| {
        document.name == missing_samples::DOCUMENT
            || run_result::is_host_document(document)
            || document.text.len() <= MAX_DOCUMENT_BYTES
    });
    for phase in &mut report.phases {
        phase.raw = None;
    }
}

/// Like [`compare`], but shares the significance level among this many `comparisons`, and among the looks at each. A
/// look is one evaluation of an experiment that adds runs until it has a result.
pub(crate) fn compare_as_one_of(
    comparisons: usize,
    stopping: Stopping,
    before: &[Report],
    after: &[Report],
    tolerances: &[Tolerance],
) -> Comparison {
    let (input_before, input_after) = (before, after);
    let (mut before, mut after) = (run_selection::valid(before), run_selection::valid(after));
    if after.is_empty() && !before.is_empty() {
        // If no run after the change has a successful request, that is the result of the comparison.
        after = run_selection::without_success(input_after);
    }
    for runs in [&mut before, &mut after] {
        runs.sort_by_key(|run| repetition(run));
    }
    let mut comparison = compare_runs(&before, &after, tolerances, comparisons, stopping);
    let mut findings = run_selection::exclusion_findings(input_before, &before, "before");
    findings.extend(run_selection::exclusion_findings(
        input_after,
        &after,
        "after",
    ));
    findings.append(&mut comparison.findings);
    comparison.findings = findings;
    comparison.input_runs = (input_before.len(), input_after.len());
    let is_latency_regression =
        |row: &Row| row.verdict == Verdict::Regression && row.measure.is_latency();
    if !comparison.has_enough_runs() {
        inconclusive::withhold_passes(comparison.rows.iter_mut());
    } else if comparison.rows.iter().any(is_latency_regression) {
        comparison.breakdown = breakdown::metrics(&before, &after);
        let finding = breakdown::one_sided_finding(&before, &after);
        comparison.findings.extend(finding);
    }
    if is_success(comparison.outcome()) {
        let missing = MissingResults::detect(input_before, input_after, tolerances);
        let finding = (comparison.evidence).check_signs(missing, comparison.rows.iter());
        comparison.findings.extend(finding);
    }
    let mut warnings = RunWarnings::default();
    for (side, runs) in [("before", &before), ("after", &after)] {
        for run in runs {
            warnings.add(side, run);
        }
    }
    comparison.findings.extend(warnings.into_findings());
    comparison
        .findings
        .extend(failed_thresholds_finding(&after));
    comparison
}

/// The runs of an experiment with the same repetition are a pair.
fn repetition(report: &Report) -> Option<usize> {
    report.label("repetition")?.parse().ok()
}

fn compare_runs(
    before: &[&Report],
    after: &[&Report],
    tolerances: &[Tolerance],
    comparisons: usize,
    stopping: Stopping,
) -> Comparison {
    let runs = (before.len(), after.len());
    let mut findings = comparability::differences(before, after);
    findings.extend(comparability::check_interleaved(before, after));

    let all_runs = [before, after].concat();
    let [unfinished_before, unfinished_after] = [before, after].map(run_selection::unfinished);
    let complete_runs = (
        before.len() - unfinished_before.len(),
        after.len() - unfinished_after.len(),
    );
    // The indices in `all_runs` of the runs that count only in the error ratios.
    let skipped_after = unfinished_after.iter().map(|run| before.len() + run);
    let skipped = Vec::from_iter(unfinished_before.into_iter().chain(skipped_after));
    findings.extend(run_selection::unfinished_finding(&all_runs, &skipped));
    let mut metrics = collect_samples(before, after, &skipped, tolerances);
    if before.is_empty() || after.is_empty() || has_only_one_sided_primaries(&metrics) {
        metrics.clear();
    }
    // A metric that is absent after the change counts as missing only if every run before the change had it.
    metrics.retain(|metric| {
        !metric.after.is_empty() || metric.is_expected && metric.before.len() >= complete_runs.0
    });
    let (mut existing, new): (Vec<MetricSamples>, Vec<MetricSamples>) = metrics
        .into_iter()
        .partition(|metric| !metric.before.is_empty());
    let new = list_if_any(new.iter().map(|metric| metric.measure.title(&metric.name)));
    findings.extend(new.map(|names| {
        let message = format!("metrics without a baseline were not compared: {names}");
        Finding::info(code::COMPARE_NEW, message)
    }));

    let mut overall = overall_latency(&existing, complete_runs);
    let mut lagged = Vec::new();
    for metric in overall.iter_mut().chain(&mut existing) {
        if metric.exclude_lagged(tolerances) {
            lagged.push(metric.measure.title(&metric.name));
        }
    }
    findings.extend(run_selection::lag_finding(lagged.into_iter()));
    let alpha = alpha_per_row(existing.iter(), overall.is_some(), tolerances);
    let overall = overall
        .iter()
        .map(|overall| (overall, OVERALL_LATENCY_ALPHA));
    let individual = existing.iter().map(|metric| (metric, alpha));
    let mut rows: Vec<Row> = overall
        .chain(individual)
        .map(|(metric, alpha)| {
            metric.row(
                Sampling::Independent(stopping),
                alpha / comparisons as f64 / stopping.looks(),
                tolerances,
            )
        })
        .collect();
    inconclusive::withhold_improvements_after_failures(&mut rows);
    // The estimated number of additional runs must not affect the order.
    rows.sort_by_key(|row| match row.verdict {
        Verdict::Inconclusive(_) => (row.is_informational, Verdict::Inconclusive(None)),
        verdict => (row.is_informational, verdict),
    });
    let deciding = rows.iter().filter(|row| !row.is_informational);
    let outliers = BTreeSet::from_iter(deciding.flat_map(|row| &row.outliers));
    let outliers = outliers.into_iter().map(|run| all_runs[*run]);
    findings.extend(inconclusive::outlier_finding(Cause::Outliers, outliers));
    let measures = Vec::from_iter(rows.iter().map(|row| row.measure));
    findings.extend(unused_tolerance_findings(tolerances, &measures, &[]));
    Comparison {
        input_runs: runs,
        runs,
        rows,
        breakdown: Vec::new(),
        controller_bottleneck: controller_bottlenecks::describe_change(before, after),
        run_ids: Vec::from_iter(all_runs.iter().map(|run| run.run_id.clone())),
        evidence: Evidence {
            has_tolerance: !tolerances.is_empty(),
            ..Evidence::default()
        },
        findings,
    }
}

/// True if there are primary metrics (of a load or a benchmark), but none that both sides have. The other metrics are
/// then not comparable either.
fn has_only_one_sided_primaries(metrics: &[MetricSamples]) -> bool {
    let mut primary = metrics.iter().filter(|metric| metric.is_primary).peekable();
    let has_primary = primary.peek().is_some();
    let is_shared = primary.any(|metric| !metric.before.is_empty() && !metric.after.is_empty());
    has_primary && !is_shared
}

/// The significance level of each row other than the overall latency. Informational rows take no share.
fn alpha_per_row<'a>(
    rows: impl Iterator<Item = &'a MetricSamples>,
    has_overall: bool,
    tolerances: &[Tolerance],
) -> f64 {
    let alpha = ALPHA - f64::from(has_overall) * OVERALL_LATENCY_ALPHA;
    let deciding = rows.filter(|metric| !metric.is_informational(tolerances));
    alpha / deciding.count().max(1) as f64
}

/// A comparison passes if both sides are equally bad, so the reader must learn of failed thresholds.
fn failed_thresholds_finding(after: &[&Report]) -> Option<Finding> {
    let failed: BTreeSet<String> = after
        .iter()
        .flat_map(|run| {
            let thresholds = run.thresholds.iter();
            thresholds.filter(|threshold| ThresholdStatus::of(threshold) == ThresholdStatus::Failed)
        })
        .map(|threshold| format!("`{}`", threshold.expression))
        .collect();
    let message = format!(
        "thresholds failed in runs after the change, but do not affect the comparison: {}",
        list_if_any(failed)?
    );
    Some(Finding::warning(code::COMPARE_FAILED_THRESHOLDS, message))
}

fn list_if_any(names: impl IntoIterator<Item = String>) -> Option<String> {
    let names = Vec::from_iter(names);
    (!names.is_empty()).then(|| abbreviate_list(names))
}

/// Joins the first five names, followed by the number of remaining names.
pub(crate) fn abbreviate_list(mut names: Vec<String>) -> String {
    let more = names.len().saturating_sub(5);
    names.truncate(5);
    if more > 0 {
        names.push(format!("{more} more"));
    }
    names.join(", ")
}

impl Comparison {
    /// The order for display: the regressions, and then the most relevant rows.
    pub fn rows_by_relevance(&self) -> Vec<&Row> {
        let mut rows = Vec::from_iter(&self.rows);
        rows.sort_by_key(|row| (!row.is_regression(), row.relevance()));
        rows
    }

    pub fn has_regression(&self) -> bool {
        self.rows.iter().any(Row::is_regression)
    }

    /// True if each side has at least two valid runs, and at least half of its runs are valid.
    pub fn has_enough_runs(&self) -> bool {
        is_quorum(self.runs.0, self.input_runs.0) && is_quorum(self.runs.1, self.input_runs.1)
    }

    /// Makes a comparison without a regression inconclusive, unless its runs rule one out.
    pub fn fail_on_inconclusive(&mut self) {
        if is_success(self.outcome()) {
            let finding = self.evidence.require_proof(self.rows.iter());
            self.findings.extend(finding);
        }
    }
}

#[cfg(test)]
mod tests;
