//! Compares runs before a change with runs after it: which numbers are worse, better or the same, and which vary too much to
//! tell.
//!
//! ```text
//! reports → numbers: one value per run → judge: is the difference larger than the variation? → rows, the worst first
//! ```
//!
//! The seconds within a run resemble each other more than different runs do. So a run counts as a single value of each number,
//! however long it was, and only more runs make a result more certain. Times are compared on a logarithmic scale, because
//! changes usually affect them by a factor.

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

/// Probability of calling any number worse by chance.
const RISK: f64 = 0.01;
/// The part of [`RISK`] that is spent on the row of all times together. The other rows share the rest, so if there are
/// hundreds, only obvious changes are found in them.
const RISK_OF_ALL: f64 = 0.008;
/// Name of the row for all times together.
const ALL_TIMES: &str = "all times";

/// By how much a number may get worse.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tolerance {
    /// The measure; none = all measures without a tolerance of their own, except failures.
    pub measure: Option<Measure>,
    /// The tolerated change: 0.1 is 10 % of the value before the change. For shares it is the difference itself.
    pub part: f64,
}

/// Ordered from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Every run before the change has the number, and none after it does.
    Gone,
    /// Worse than the tolerance allows, and not by chance.
    Worse,
    /// Requests were sent so late that the number may have become worse.
    Late,
    /// Runs vary too much for a verdict. Contains how many more runs on each side would probably be enough; none = more than a
    /// hundred in all.
    CannotTell(Option<usize>),
    /// Better, and not by chance.
    Better,
    /// The difference is certainly within the tolerance, or within 5 % if there is none.
    Same,
}

/// A number before and after the change.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The load and the kind of request, such as `load` or `load: LIST pods`.
    pub name: String,
    pub measure: Measure,
    /// Mean of the runs before the change, in the measure's unit. For times and other positive values it is the geometric mean.
    pub before: f64,
    /// Mean of the runs after the change; NaN if none of them has the number.
    pub after: f64,
    /// Relative change: 0.1 is 10 % more than before. For shares it is the difference.
    pub change: f64,
    /// Range that contains the true change with at least 95 % certainty; none with a single run on each side.
    pub interval: Option<(f64, f64)>,
    /// From this mean after the change on, the number would count as worse. If that is unknown, the mean before the change.
    pub limit: f64,
    pub verdict: Verdict,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Comparison {
    /// Number of runs given, before and after the change.
    pub given: (usize, usize),
    /// Number of runs that were compared, before and after the change. If one is 0, there are no rows.
    pub runs: (usize, usize),
    /// Sorted, the worst first.
    pub rows: Vec<Row>,
    /// Runs that were left out, and other reasons to doubt the comparison.
    pub findings: Vec<Finding>,
}

/// Compares runs. It leaves out runs that did not complete, had no successful request, or were limited by the load generator.
/// If the only problem of a run is late sends, it is left out only if they could change the answer.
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
    // Without a load or a benchmark's times on both sides, the remaining numbers say nothing about the change.
    if runs.0 == 0 || runs.1 == 0 || has_main && !is_shared {
        gathered.clear();
    }
    // A number may be missing after the change without being lost, if not all runs before had it, or if it is only a detail.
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
        let message = format!("new after the change, and so not compared: {}", few(names));
        Finding::info("compare/new", message)
    })
}

/// Lists the first names, and how many more there are.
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

/// Finds the tolerance for a measure. Its own tolerance takes precedence over the general one. The general one does not apply
/// to failures: a user who accepts times that are 10 % longer does not accept that a tenth of the requests fail.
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

/// The values of one number in all runs.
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

/// Geometric mean of the main times of each run. Only times that every run has are included.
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
