//! Decides when a comparison without a significant regression is inconclusive, and explains why.
//!
//! - [`Evidence::check_signs`] always applies: results are missing, or a row shows an *unconfirmed* regression.
//! - [`Evidence::require_proof`] is stricter, and applies on request: an obstacle prevents any proof, or a row is
//!   *unresolved*, because its confidence interval still includes a regression.

use std::{collections::BTreeMap, fmt};

use kperf_report::{Finding, Outcome, Report};

use super::{
    Cause, Measure, Row, Tolerance, Verdict,
    effect::MATERIAL_ERROR_INCREASE,
    list_if_any,
    metric_extraction::{has_success, required_metrics},
    run_selection::{
        has_ended_early, has_failed_with_incomplete_work, run_name, unfinished, valid,
        without_success,
    },
    samples::is_quorum,
};
use crate::{local_processes::is_throughput_limited_by_machine, names::code};

/// From this many runs, a single failure need not be due to the change, even if the baseline has none.
const MIN_RUNS_FOR_ONE_FAILURE: usize = 10;

impl Row {
    pub(crate) fn prevents_pass(&self) -> bool {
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
fn unconfirmed_finding<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Finding> {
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
fn unresolved_finding<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Finding> {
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
    let remedy = kperf_text::capitalise(cause.map_or("add runs, make them longer", Cause::remedy));
    let message = format!(
        "a regression cannot be ruled out in {}. {remedy}, or raise the tolerance with {flags}",
        titles(&rows)?
    );
    Some(Finding::warning(code::COMPARE_INCONCLUSIVE, message))
}

/// Results that the runs after the change lack. The remaining results cannot stand in for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MissingResults {
    /// This many runs had no successful request, which is a larger share than before the change.
    Outage(usize),
    /// This many runs ended early, which is a larger share than before the change.
    EarlyEnd(usize),
    /// This many runs failed with incomplete work, which is more than the baseline explains.
    IncompleteWork(usize),
    /// The titles of the gated metrics that the baseline has, and that the runs after the change have lost.
    Metrics(String),
    /// The newest run of a history was excluded, or had no successful request. It is the subject of the gate.
    NewestRun,
}

/// A reason why no number of such runs can rule out a regression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    DifferentLoads,
    /// The machine's CPU may have capped the throughput, which can hide any difference between the variants.
    MachineCpu,
    /// The scope of a tolerance that applies to no measured metric.
    UnusedTolerance(String),
}

impl Obstacle {
    pub(crate) fn from_machine(report: &Report) -> Option<Self> {
        is_throughput_limited_by_machine(report).then_some(Self::MachineCpu)
    }

    pub(crate) fn with_remedy(&self) -> String {
        let remedy = match self {
            Self::DifferentLoads => "use only runs with the same load",
            Self::MachineCpu => {
                "stop other processes, set a rate that leaves CPU time idle, or use more cores"
            }
            Self::UnusedTolerance(_) => "measure such a metric, or remove the tolerance",
        };
        format!("{self}; {remedy}")
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DifferentLoads => f.write_str(
                "the runs differ in their rate or clients, so they cannot rule out a regression",
            ),
            Self::MachineCpu => f.write_str("this machine's CPU may have limited the throughput, so the runs cannot rule out a regression"),
 Self::UnusedTolerance(scope) => {
                write!(f, "the tolerance {scope} applies to no measured metric")
            }
        }
    }
}

/// The facts that decide the outcome of a comparison or a history, apart from its regressions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Evidence {
    /// Only a comparison with a tolerance can pass.
    pub(super) has_tolerance: bool,
    pub(super) obstacle: Option<Obstacle>,
    /// Set if the runs are inconclusive for a reason that no row shows.
    pub(super) general_reason: Option<String>,
    /// Set if the runs show no regression, but cannot pass: the reason, with a remedy.
    pub(super) inconclusive_reason: Option<String>,
}

impl Evidence {
    pub(super) fn outcome(&self, has_enough_runs: bool, has_regression: bool) -> Outcome {
        if !has_enough_runs || self.inconclusive_reason.is_some() {
            Outcome::Inconclusive
        } else if has_regression {
            Outcome::Failed
        } else if self.has_tolerance {
            Outcome::Passed
        } else {
            Outcome::Completed
        }
    }

    /// Makes the outcome inconclusive if results are missing, or if a row shows signs of a regression.
    pub(super) fn check_signs<'a>(
        &mut self,
        missing: Option<MissingResults>,
        rows: impl Iterator<Item = &'a Row>,
    ) -> Option<Finding> {
        self.general_reason = missing.as_ref().map(MissingResults::to_string);
        let finding = missing.as_ref().map(MissingResults::finding);
        self.record(finding.or_else(|| unconfirmed_finding(rows)))
    }

    /// Makes the outcome inconclusive unless the runs rule out a regression.
    pub(super) fn require_proof<'a>(
        &mut self,
        rows: impl Iterator<Item = &'a Row>,
    ) -> Option<Finding> {
        self.general_reason = self.obstacle.as_ref().map(Obstacle::to_string);
        let message = self.obstacle.as_ref().map(Obstacle::with_remedy);
        let finding = message.map(|message| Finding::warning(code::COMPARE_INCONCLUSIVE, message));
        self.record(finding.or_else(|| unresolved_finding(rows)))
    }

    /// True if the exit code is 0, and the intervals of the rows tell what the runs have ruled out.
    pub(super) fn can_state_sensitivity(&self, outcome: Outcome) -> bool {
        is_success(outcome)
            && !matches!(
                self.obstacle,
                Some(Obstacle::DifferentLoads | Obstacle::MachineCpu)
            )
    }

    fn record(&mut self, finding: Option<Finding>) -> Option<Finding> {
        self.inconclusive_reason = finding.as_ref().map(|finding| finding.message.clone());
        finding
    }

    /// `None` unless the runs were found inconclusive.
    pub(super) fn summary<'a>(
        &self,
        rows: impl Iterator<Item = &'a Row> + Clone,
    ) -> Option<String> {
        self.inconclusive_reason.as_ref()?;
        Some(match &self.general_reason {
            Some(reason) => format!("inconclusive: {reason}"),
            None => summary(rows),
        })
    }
}

/// True for the outcomes with the exit code 0.
pub(super) fn is_success(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Passed | Outcome::Completed)
}

impl MissingResults {
    /// `before` and `after` are all input runs.
    pub(super) fn detect(
        before: &[Report],
        after: &[Report],
        tolerances: &[Tolerance],
    ) -> Option<Self> {
        let excess = |count: fn(&[Report]) -> usize| {
            let [old, new] = [before, after].map(count);
            // Compares the shares `new / after.len()` and `old / before.len()` without dividing.
            (new * before.len() > old * after.len()).then_some(new)
        };
        if let Some(runs) = excess(|runs| without_success(runs).len()) {
            return Some(Self::Outage(runs));
        }
        if let Some(runs) = excess(|runs| runs.iter().filter(|run| has_ended_early(run)).count()) {
            return Some(Self::EarlyEnd(runs));
        }
        let (before, after) = (valid(before), valid(after));
        Self::in_failed_runs(&before, &after).or_else(|| {
            let [before, after] = [before, after].map(|runs| without_unfinished(&runs));
            Self::in_metrics(&[&before[..], &after[..]].concat(), tolerances, |_| {
                before.len()
            })
        })
    }

    /// Compares the most recent runs that all lack a result with the earlier runs. `runs` are the included runs of
    /// `input`, in order.
    pub(super) fn in_history(
        input: &[Report],
        runs: &[&Report],
        tolerances: &[Tolerance],
    ) -> Option<Self> {
        let newest = runs.last()?;
        if !has_success(newest)
            || input
                .iter()
                .any(|run| run.start_unix_us > newest.start_unix_us)
        {
            return Some(Self::NewestRun);
        }
        let last_passed = runs
            .iter()
            .rposition(|run| !has_failed_with_incomplete_work(run));
        let (before, after) = runs.split_at(last_passed.map_or(runs.len(), |run| run + 1));
        Self::in_failed_runs(before, after)
            .or_else(|| Self::in_metrics(&without_unfinished(runs), tolerances, |last| last + 1))
    }

    fn in_failed_runs(before: &[&Report], after: &[&Report]) -> Option<Self> {
        let [old, new] = [before, after].map(|runs| {
            runs.iter()
                .filter(|run| has_failed_with_incomplete_work(run))
                .count()
        });
        let may_be_random = old > 0 && new == 1 || after.len() >= MIN_RUNS_FOR_ONE_FAILURE;
        // One failure is excused if it may be random. The remaining share is compared with that of the baseline.
        let allowance = usize::from(may_be_random);
        (new.saturating_sub(allowance) * before.len() > old * after.len())
            .then_some(Self::IncompleteWork(new))
    }

    /// `baseline_len` returns the number of runs before the change, given the index of the last run that has a metric.
    fn in_metrics(
        runs: &[&Report],
        tolerances: &[Tolerance],
        baseline_len: impl Fn(usize) -> usize,
    ) -> Option<Self> {
        let newest = runs.last()?;
        // The indices of the runs that have each metric, keyed by its title and by whether it is expected.
        let mut metrics: BTreeMap<(String, bool), Vec<usize>> = BTreeMap::new();
        for (run, report) in runs.iter().enumerate() {
            for metric in required_metrics(report, newest, tolerances) {
                let key = (metric.measure.title(&metric.name), metric.is_expected);
                metrics.entry(key).or_default().push(run);
            }
        }
        let lost = metrics
            .iter()
            .filter_map(|((title, is_expected), present)| {
                let baseline = baseline_len(*present.last()?);
                let before = present.partition_point(|run| *run < baseline);
                let after = present.len() - before;
                // A benchmark omits a result that it did not reach, whereas a failed scrape is no result.
                let is_lost = if *is_expected {
                    before == baseline
                } else {
                    after == 0 && is_quorum(before, baseline)
                };
                let is_lacking_repeatedly = || runs.len() - baseline - after > 1;
                (is_lost && is_lacking_repeatedly()).then(|| format!("`{title}`"))
            });
        list_if_any(lost).map(Self::Metrics)
    }

    fn finding(&self) -> Finding {
        let message =
            format!("{self}; fix the cause, and replace these reports with those of new runs");
        Finding::warning(code::COMPARE_INCONCLUSIVE, message)
    }
}

fn without_unfinished<'a>(runs: &[&'a Report]) -> Vec<&'a Report> {
    let skipped = unfinished(runs);
    let indices = (0..runs.len()).filter(|run| !skipped.contains(run));
    indices.map(|run| runs[run]).collect()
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
            Self::Metrics(titles) => write!(f, "runs after the change lack {titles}"),
            Self::NewestRun => f.write_str("the newest run is invalid"),
        }
    }
}

/// The conclusion if there is an [`unconfirmed_finding`] or an [`unresolved_finding`], which names the metrics and the
/// next step.
fn summary<'a>(rows: impl Iterator<Item = &'a Row> + Clone) -> String {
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
