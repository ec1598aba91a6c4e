//! Compares runs before a change with runs after it, and classifies each metric as a regression, an improvement,
//! equivalent or inconclusive.
//!
//! ```text
//! reports → observations (one per metric and run) → significance test → rows, regressions first
//! ```
//!
//! Measurements within a run are correlated: they vary less than separate runs do. Each run therefore contributes a
//! single observation per metric, regardless of its length, and only more runs narrow the confidence interval.
//! Latencies are compared on a logarithmic scale, because changes usually affect them multiplicatively.

mod change_points;
mod conditions;
mod history;
mod judge;
mod numbers;
mod runs;
mod shown;

use kperf_report::{Finding, Report};

pub use self::{
    history::{Change, Course, History, Run, history},
    numbers::Measure,
    shown::percent,
};
use self::{
    judge::{Samples, Sides},
    numbers::{Number, numbers},
};

/// Family-wise significance level: the probability of reporting a false regression in any metric.
const RISK: f64 = 0.01;
/// The part of [`ALPHA`] that is allotted to the overall latency row. The other rows share the remainder equally
/// (Bonferroni correction), so with hundreds of rows only large changes are significant in them.
const RISK_OF_ALL: f64 = 0.008;
/// Name of the overall latency row. It is a released name: it appears in metric labels and JUnit case names.
const ALL_TIMES: &str = "all times";

/// The largest regression that is accepted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tolerance {
    /// `None` applies to all measures that have no tolerance of their own, except the error ratio.
    pub measure: Option<Measure>,
    /// The tolerated change: 0.1 is 10 % of the baseline. For the error ratio it is the absolute difference.
    pub part: f64,
}

/// The result of comparing one metric, ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Every run before the change has the metric, and no run after it does.
    Gone,
    /// Significantly worse, by more than the tolerance.
    Worse,
    /// Inconclusive: the send lag is large enough to hide a regression.
    Late,
    /// The variance between runs is too high. Contains an estimate of the additional runs needed on each side; `None`
    /// if more than 100 would be needed in total.
    CannotTell(Option<usize>),
    /// Significantly better.
    Better,
    /// The confidence interval lies within the tolerance, or within 5 % if there is no tolerance.
    Same,
}

/// One metric before and after the change.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The load and the request type, such as `load` or `load: LIST pods`.
    pub name: String,
    pub measure: Measure,
    /// Mean of the runs before the change, in the measure's unit. The geometric mean for latencies and other positive
    /// values.
    pub before: f64,
    /// Mean of the runs after the change; NaN if none of them has the metric.
    pub after: f64,
    /// Relative change: 0.1 is an increase of 10 %. For the error ratio it is the absolute difference.
    pub change: f64,
    /// Confidence interval of the change, at a level of at least 95 %; `None` with a single run on each side.
    pub interval: Option<(f64, f64)>,
    /// The critical value: the mean after the change at which the metric becomes a regression. If unknown, the mean
    /// before the change.
    pub limit: f64,
    pub verdict: Verdict,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Comparison {
    /// Number of input runs, before and after the change.
    pub given: (usize, usize),
    /// Number of runs that were compared, before and after the change. If either is 0, there are no rows.
    pub runs: (usize, usize),
    /// Sorted from worst to best.
    pub rows: Vec<Row>,
    /// Excluded runs, and other caveats of the comparison.
    pub findings: Vec<Finding>,
}

/// Compares runs. Excludes runs that did not complete, had no successful request, or had a saturated load generator. A
/// run whose only problem is send lag is excluded only if the lag could change the result.
pub fn compare(before: &[Report], after: &[Report], tolerances: &[Tolerance]) -> Comparison {
    let given = (before, after);
    let (mut before, mut after) = (runs::usable(before), runs::usable(after));
    if after.is_empty() && !before.is_empty() {
        // If no run after the change has a successful request, that is the result of the comparison.
        after = runs::without_success(given.1);
    }
    let mut compared = compare_all(&before, &after, tolerances);
    let is_open = compared.rows.iter().any(|row| row.verdict == Verdict::Late);
    if is_open && !compared.is_worse() {
        before.retain(|run| !runs::is_late(run));
        after.retain(|run| !runs::is_late(run));
        compared = compare_all(&before, &after, tolerances);
    }
    let mut findings = runs::left_out(given.0, &before, "before");
    findings.extend(runs::left_out(given.1, &after, "after"));
    findings.append(&mut compared.findings);
    Comparison {
        given: (given.0.len(), given.1.len()),
        findings,
        ..compared
    }
}

fn compare_all(before: &[&Report], after: &[&Report], tolerances: &[Tolerance]) -> Comparison {
    let runs = (before.len(), after.len());
    let mut findings = conditions::unlike(before, after);
    findings.extend(conditions::not_in_turns(before, after));

    let mut gathered = gather(before, after);
    let mut main = gathered.iter().filter(|one| one.is_first).peekable();
    let has_main = main.peek().is_some();
    let is_shared = main.any(|one| !one.before.is_empty() && !one.after.is_empty());
    // Unless both sides share a primary metric (of a load or a benchmark), the other metrics are not comparable.
    if runs.0 == 0 || runs.1 == 0 || has_main && !is_shared {
        gathered.clear();
    }
    // A metric that is absent after the change counts as missing only if it is primary and every run before the change
    // had it.
    gathered.retain(|one| !one.after.is_empty() || one.is_first && one.before.len() == runs.0);
    let (known, new): (Vec<Gathered>, Vec<Gathered>) =
        gathered.into_iter().partition(|one| !one.before.is_empty());
    let new: Vec<String> = new.iter().map(|one| one.name.clone()).collect();
    findings.extend(only_after(new));

    let all = all_times(&known, runs);
    let risk = RISK - all.as_ref().map_or(0.0, |_| RISK_OF_ALL);
    let risk = risk / known.len().max(1) as f64;
    let all = all.iter().map(|all| (all, RISK_OF_ALL));
    let each = known.iter().map(|one| (one, risk));
    let mut rows: Vec<Row> = all
        .chain(each)
        .map(|(one, risk)| one.row(Sides::Apart, risk, tolerance(tolerances, one.measure)))
        .collect();
    rows.sort_by_key(|row| match row.verdict {
        Verdict::CannotTell(_) => Verdict::CannotTell(None),
        verdict => verdict,
    });
    Comparison {
        given: runs,
        runs,
        rows,
        findings,
    }
}

fn only_after(mut names: Vec<String>) -> Option<Finding> {
    names.dedup();
    (!names.is_empty()).then(|| {
        let message = format!(
            "metrics without a baseline were not compared: {}",
            few(names)
        );
        Finding::info("compare/new", message)
    })
}

/// Joins the first five names, followed by the number of remaining names.
fn few(mut names: Vec<String>) -> String {
    let more = names.len().saturating_sub(5);
    names.truncate(5);
    if more > 0 {
        names.push(format!("{more} more"));
    }
    names.join(", ")
}

fn gather(before: &[&Report], after: &[&Report]) -> Vec<Gathered> {
    let mut gathered: Vec<Gathered> = Vec::new();
    for (side, reports) in [before, after].into_iter().enumerate() {
        for number in reports.iter().flat_map(|report| numbers(report)) {
            let is_it = |known: &&mut Gathered| {
                known.measure == number.measure && known.name == number.name
            };
            match gathered.iter_mut().find(is_it) {
                Some(known) => known.add(side, &number),
                None => {
                    let mut new = Gathered::of(&number);
                    new.add(side, &number);
                    gathered.push(new);
                }
            }
        }
    }
    gathered
}

/// Returns the tolerance for a measure. A tolerance for the specific measure takes precedence over the general
/// tolerance. The general tolerance does not apply to the error ratio: accepting 10 % higher latency does not mean
/// accepting that 10 % of the requests fail.
fn tolerance(tolerances: &[Tolerance], measure: Measure) -> Option<f64> {
    let last = |of: Option<Measure>| {
        tolerances
            .iter()
            .rev()
            .find(|tolerance| tolerance.measure == of)
    };
    let of_all = || last(None).filter(|_| measure != Measure::Failed);
    let tolerance = last(Some(measure)).or_else(of_all)?;
    Some(tolerance.part)
}

/// The observations of one metric in all runs.
struct Gathered {
    name: String,
    measure: Measure,
    is_first: bool,
    before: Samples,
    after: Samples,
}

impl Gathered {
    fn of(number: &Number) -> Self {
        Self {
            name: number.name.clone(),
            measure: number.measure,
            is_first: number.is_first,
            before: Samples::default(),
            after: Samples::default(),
        }
    }

    fn add(&mut self, side: usize, number: &Number) {
        let samples = if side == 0 {
            &mut self.before
        } else {
            &mut self.after
        };
        let value = self.measure.scaled(number.value);
        samples.add(value, number.deviation, number.late);
    }

    fn row(&self, sides: Sides, risk: f64, tolerance: Option<f64>) -> Row {
        let measure = self.measure;
        let before = self.before.mean();
        let judged = judge::judge(&self.before, &self.after, sides, measure, risk, tolerance);
        Row {
            name: self.name.clone(),
            measure,
            before: measure.unscaled(before),
            after: measure.unscaled(self.after.mean()),
            change: measure.part(self.after.mean() - before),
            interval: judged.interval,
            limit: measure.unscaled(judged.limit),
            verdict: judged.verdict,
        }
    }
}

/// The overall latency: the geometric mean of the primary latency metrics of each run. Includes only metrics that every
/// run has.
fn all_times(numbers: &[Gathered], runs: (usize, usize)) -> Option<Gathered> {
    let times: Vec<&Gathered> = numbers
        .iter()
        .filter(|one| one.is_first && matches!(one.measure, Measure::P50 | Measure::P99))
        .filter(|one| (one.before.len(), one.after.len()) == runs)
        .collect();
    let of = |side: fn(&Gathered) -> &Samples| Samples::means(times.iter().map(|one| side(one)));
    (!times.is_empty()).then(|| Gathered {
        name: ALL_TIMES.to_owned(),
        measure: Measure::Together,
        is_first: true,
        before: of(|one| &one.before),
        after: of(|one| &one.after),
    })
}

impl Comparison {
    pub fn is_worse(&self) -> bool {
        self.rows.iter().any(Row::is_worse)
    }
}

#[cfg(test)]
mod tests;
