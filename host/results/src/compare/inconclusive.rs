//! Handles comparisons whose runs cannot rule out a regression.

use std::fmt;

use kperf_report::{Finding, Outcome, Report};
use run_result::{ThresholdRow, ThresholdStatus};

use super::{
    Cause, Measure, Row, Verdict,
    change_points::MIN_SEGMENT_LEN,
    component_rows,
    effect::MATERIAL_ERROR_INCREASE,
    list_if_any,
    metric_extraction::{benchmark_results::benchmark_result_names, has_success, incomplete_share},
    run_selection::{has_ended_early, run_name, valid, without_success},
};
use crate::{
    component_metrics::components,
    names::{code, metric},
};

impl Row {
    pub(super) fn prevents_pass(&self) -> bool {
        !self.is_informational && self.verdict.prevents_pass()
    }
}

/// Marks equivalent and improved metrics as inconclusive, for a comparison with too few valid runs.
pub(super) fn withhold_passes<'a>(rows: impl Iterator<Item = &'a mut Row>) {
    for row in rows {
        if matches!(row.verdict, Verdict::Equivalent | Verdict::Improvement) {
            row.verdict = Verdict::TooFewRuns;
        }
    }
}

/// Failed requests are often fast and cheap, so a server with more of them has not improved.
pub(super) fn withhold_improvements_after_failures(rows: &mut [Row]) {
    let has_more_failures = rows.iter().any(|row| {
        row.measure == Measure::ErrorRatio && row.is_primary && row.change > MATERIAL_ERROR_INCREASE
    });
    for row in rows.iter_mut().filter(|_| has_more_failures) {
        if !row.is_primary
            && row.measure != Measure::ErrorRatio
            && row.verdict == Verdict::Improvement
        {
            row.verdict = Verdict::Widened(Cause::MissingSamples);
        }
    }
}

/// Returns a finding that names the rows with signs of a regression that the runs cannot confirm, if there are any.
pub(super) fn unconfirmed_finding<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Finding> {
    let rows = Vec::from_iter(rows.filter(|row| row.prevents_pass()));
    // Bounds are ordered before noise.
    let advice = match rows.iter().map(|row| row.verdict).min()? {
        Verdict::Masked(cause) => format!("{cause}; {}", cause.remedy()),
        Verdict::Unconfirmed(Some(runs)) => format!(
            "the runs vary too much to confirm it; add about {} on each side",
            kperf_text::count(runs, "run")
        ),
        _ => "the runs vary too much to confirm it; add runs, or make them longer".to_owned(),
    };
    let titles = titles(&rows)?;
    let message = format!("a regression cannot be ruled out in {titles}: {advice}");
    Some(Finding::warning(code::COMPARE_INCONCLUSIVE, message))
}

/// Returns a finding that names the runs behind `cause`, if there are any.
pub(super) fn outlier_finding<'a>(
    cause: Cause,
    runs: impl Iterator<Item = &'a Report>,
) -> Option<Finding> {
    let names = list_if_any(runs.map(run_name))?;
    let message = format!("{cause} ({names}); {}", cause.remedy());
    Some(Finding::warning(code::COMPARE_OUTLIERS, message))
}

fn titles(rows: &[&Row]) -> Option<String> {
    list_if_any(rows.iter().map(|row| format!("`{}`", row.title())))
}

/// Returns a finding that names the rows that may hide a regression, if there are any.
pub(super) fn unresolved_finding<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Finding> {
    let rows: Vec<&Row> = rows.filter(|row| row.may_hide_regression).collect();
    let is_error_ratio = |row: &&Row| row.measure == Measure::ErrorRatio;
    // The general tolerance does not apply to the error ratio.
    let flags = if rows.iter().all(is_error_ratio) {
        "`--tolerance 'failed N%'`"
    } else if rows.iter().any(is_error_ratio) {
        "`--tolerance N%` and `--tolerance 'failed N%'`"
    } else {
        "`--tolerance N%`"
    };
    let cause = rows.iter().filter_map(|row| row.verdict.cause()).min();
    let remedy = cause.map_or("add runs, make them longer", Cause::remedy);
    let message = format!(
        "a regression cannot be ruled out in {}; {remedy}, or raise the tolerance with {flags}",
        titles(&rows)?
    );
    Some(Finding::warning(code::COMPARE_INCONCLUSIVE, message))
}

/// Results that the runs after the change lack. The remaining results cannot stand in for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MissingResults {
    /// This many runs had no successful request, which is a larger share than before the change.
    Outage(usize),
    /// This many runs ended early, which is a larger share than before the change.
    EarlyEnd(usize),
    /// This many runs failed with incomplete work, which is over one run more than the baseline's share explains.
    IncompleteWork(usize),
    /// This many runs, at least two, lack a result that the benchmark reported in every run before the change.
    BenchmarkResult(usize),
    /// The newest run of a history was excluded, or had no successful request. It is the subject of the gate.
    NewestRun,
    ControllerMemory,
    ComponentMetrics,
}

/// True if a benchmark has failed, unless it has merely exceeded a threshold of its own file: the rows compare those values.
fn has_failed_with_incomplete_work(report: &Report) -> bool {
    let mut findings = report.findings.iter();
    if !findings.any(|finding| finding.code == code::BENCHMARK_FAILED) {
        return false;
    }
    let has_failed_bulk = report
        .phases
        .iter()
        .any(|phase| phase.is_bulk() && phase.overall.failed > 0);
    let has_failed_threshold = ThresholdRow::from_report(report)
        .iter()
        .any(|row| row.threshold.is_none() && row.status == ThresholdStatus::Failed);
    // An inconclusive benchmark, such as a search whose steps have all passed, has the same finding.
    let has_other_failure =
        report.answer.outcome() == Some(Outcome::Failed) && !has_failed_threshold;
    has_failed_bulk || incomplete_share(report) > 0.0 || has_other_failure
}

fn lacks_controller_memory(report: &Report) -> bool {
    run_result::named(report, metric::CONTROLLER_PEAK_MEMORY).count() == 0
}

impl MissingResults {
    /// `before` and `after` are all input runs.
    pub(super) fn detect(before: &[Report], after: &[Report]) -> Option<Self> {
        let excess = |count: fn(&[Report]) -> usize| {
            let [old, new] = [before, after].map(count);
            (new * before.len() > old * after.len()).then_some(new)
        };
        if let Some(runs) = excess(|runs| without_success(runs).len()) {
            return Some(Self::Outage(runs));
        }
        if let Some(runs) = excess(|runs| runs.iter().filter(|run| has_ended_early(run)).count()) {
            return Some(Self::EarlyEnd(runs));
        }
        let (valid_before, valid_after) = (valid(before), valid(after));
        Self::in_benchmarks(&valid_before, &valid_after)
            .or_else(|| Self::in_benchmark_results(&valid_before, &valid_after))
            .or_else(|| Self::in_components(&Vec::from_iter(before), &Vec::from_iter(after)))
    }

    fn in_benchmark_results(before: &[&Report], after: &[&Report]) -> Option<Self> {
        let names = before.iter().copied().map(benchmark_result_names);
        let expected = names.reduce(|mut common, names| {
            common.retain(|name| names.contains(name));
            common
        })?;
        let names = after.iter().copied().map(benchmark_result_names);
        let runs = names
            .filter(|names| expected.iter().any(|name| !names.contains(name)))
            .count();
        (runs > 1).then_some(Self::BenchmarkResult(runs))
    }

    fn in_components(before: &[&Report], after: &[&Report]) -> Option<Self> {
        let has_metrics = |runs: &[&Report], name: &str| {
            let mut rows = runs.iter().copied().flat_map(component_rows::from_report);
            rows.any(|(.., metric)| metric.label("component") == Some(name))
        };
        components(&after.first()?.metrics)
            .any(|name| has_metrics(before, name) && !has_metrics(after, name))
            .then_some(Self::ComponentMetrics)
    }

    /// Compares the most recent runs that all lack a result with the earlier runs. `runs` are the included runs of
    /// `input`, in order.
    pub(super) fn in_history(input: &[Report], runs: &[&Report]) -> Option<Self> {
        let newest = runs.last()?;
        if !has_success(newest)
            || input
                .iter()
                .any(|run| run.start_unix_us > newest.start_unix_us)
        {
            return Some(Self::NewestRun);
        }
        let since = |is_affected: fn(&Report) -> bool| {
            let last_unaffected = runs.iter().rposition(|run| !is_affected(run))?;
            let (before, after) = runs.split_at(last_unaffected + 1);
            Self::in_benchmarks(before, after).filter(|_| after.len() >= MIN_SEGMENT_LEN)
        };
        let (earlier, recent) = runs.split_at(runs.len().checked_sub(MIN_SEGMENT_LEN)?);
        since(has_failed_with_incomplete_work)
            .or_else(|| since(lacks_controller_memory))
            .or_else(|| Self::in_components(earlier, recent))
    }

    fn in_benchmarks(before: &[&Report], after: &[&Report]) -> Option<Self> {
        let count = |is_affected: fn(&Report) -> bool| {
            [before, after].map(|runs| runs.iter().filter(|run| is_affected(run)).count())
        };
        let [old, new] = count(has_failed_with_incomplete_work);
        if new.saturating_sub(1) * before.len() > old * after.len() {
            return Some(Self::IncompleteWork(new));
        }
        let [old, new] = count(lacks_controller_memory);
        (old < before.len() && new == after.len()).then_some(Self::ControllerMemory)
    }

    pub(super) fn finding(self) -> Finding {
        let message =
            format!("{self}; fix the cause, and replace these reports with those of new runs");
        Finding::warning(code::COMPARE_INCONCLUSIVE, message)
    }
}

impl fmt::Display for MissingResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Outage(runs) => {
                let runs = kperf_text::count(*runs, "run");
                write!(f, "no request succeeded in {runs} after the change")
            }
            Self::EarlyEnd(runs) => {
                let runs = kperf_text::count(*runs, "run");
                write!(
                    f,
                    "an abort, a timeout or an unreachable server ended {runs} after the change"
                )
            }
            Self::IncompleteWork(runs) => {
                let runs = kperf_text::count(*runs, "run");
                write!(f, "{runs} after the change failed with unfinished work")
            }
            Self::BenchmarkResult(runs) => write!(
                f,
                "{runs} runs after the change lack a result of the benchmark, such as a recovery time"
            ),
            Self::NewestRun => f.write_str("the newest run is invalid"),
            Self::ControllerMemory => {
                f.write_str("the controller's peak memory is missing after the change")
            }
            Self::ComponentMetrics => {
                f.write_str("an observed component has no metrics after the change")
            }
        }
    }
}

/// The conclusion if there is an [`unconfirmed_finding`] or an [`unresolved_finding`], which names the metrics and the
/// next step.
pub(super) fn summary<'a>(rows: impl Iterator<Item = &'a Row> + Clone) -> String {
    let is_unconfirmed = rows.clone().any(Row::prevents_pass);
    let causes = rows
        .filter(|row| row.prevents_pass() || !is_unconfirmed && row.may_hide_regression)
        .filter_map(|row| row.verdict.cause());
    let reason = match causes.min() {
        None => "the runs vary too much",
        Some(Cause::SendLag) => "the send lag is too high",
        Some(Cause::MissingSamples) => "too many samples are missing",
        Some(cause) => return format!("inconclusive: {cause}"),
    };
    format!("inconclusive: {reason} to rule out a regression")
}

/// Returns true if one of the findings of this module is among `findings`.
pub(super) fn has_unresolved_metrics(findings: &[Finding]) -> bool {
    findings
        .iter()
        .any(|finding| finding.code == code::COMPARE_INCONCLUSIVE)
}
