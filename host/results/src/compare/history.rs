//! Detects regressions and improvements in a series of runs, such as nightly runs.
//!
//! ```text
//! reports → one series per metric → candidate change points → significance test → trends
//! ```

mod shown;

use std::cmp::Reverse;

use kperf_report::{Finding, Report};

use super::{
    ALL_TIMES, Gathered, Measure, RISK, RISK_OF_ALL, Row, Tolerance, Verdict,
    change_points::{FEWEST, divide},
    conditions, few,
    judge::{Division, Samples, Sides},
    numbers::numbers,
    runs, tolerance,
};

/// If a metric has no change point, this many of the most recent runs are compared with the earlier runs.
const NEWEST: usize = 5;
/// Maximum number of change points at which the run conditions are compared.
const MOST_CHANGES: usize = 3;

#[derive(Clone, Debug, PartialEq)]
pub struct History {
    pub given: usize,
    /// The runs that were compared, ordered by start time.
    pub runs: Vec<Run>,
    /// False if the most recent runs were excluded, so that the current state is unknown.
    pub is_current: bool,
    /// Metrics whose last change is a regression come first. Within each group the overall latency comes first,
    /// followed by the other metrics, most recent change first.
    pub courses: Vec<Course>,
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
pub struct Course {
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
    let mut kept = runs::usable(reports);
    kept.extend(runs::without_success(reports));
    kept.sort_by_key(|run| run.start_unix_us);
    let mut known = gather(&kept);
    let (mut courses, is_open) = courses(&known, kept.len(), tolerances);
    if is_open && !courses.iter().any(Course::is_worse) {
        kept.retain(|run| !runs::is_late(run));
        known = gather(&kept);
        courses = self::courses(&known, kept.len(), tolerances).0;
    }
    courses.sort_by_key(|course| {
        let last = course.changes.last().map(|change| change.run);
        let is_detail = course.last.measure != Measure::Together;
        (!course.is_worse(), is_detail, Reverse(last))
    });
    let mut findings = runs::left_out(reports, &kept, "in the history");
    findings.extend(also_changed(&kept, &courses));
    findings.extend(gone(&known, kept.len()));
    let mut newest: Vec<&Report> = reports.iter().collect();
    newest.sort_by_key(|run| Reverse(run.start_unix_us));
    let mut newest = newest.into_iter().take(FEWEST);
    History {
        given: reports.len(),
        is_current: newest.any(|new| kept.iter().any(|run| std::ptr::eq(*run, new))),
        runs: kept.iter().map(|run| Run::of(run)).collect(),
        courses,
        findings,
    }
}

impl Run {
    fn of(report: &Report) -> Self {
        Self {
            name: report.label("file").unwrap_or(&report.run_id).to_owned(),
            start: report.start.clone(),
        }
    }
}

impl Course {
    /// True if the last change of the metric is a regression.
    pub fn is_worse(&self) -> bool {
        self.last.is_worse()
    }

    /// True if the metric should be displayed even if there are hundreds of metrics.
    pub fn is_shown(&self) -> bool {
        !self.changes.is_empty() || self.last.measure == Measure::Together
    }
}

/// Returns a finding about primary metrics that the most recent runs lack and that only some earlier runs had.
fn gone(known: &[Values], runs: usize) -> Option<Finding> {
    let gone = known.iter();
    let gone = gone.filter(|one| one.is_first && !one.is_judged(runs));
    let mut names: Vec<String> = gone.map(|one| one.name.clone()).collect();
    names.dedup();
    (!names.is_empty()).then(|| {
        let message = format!(
            "metrics missing from the most recent runs were not evaluated: {}",
            few(names)
        );
        Finding::warning("compare/gone", message)
    })
}

/// Returns findings about run conditions, such as the kernel, that changed at the same time as a metric.
fn also_changed(runs: &[&Report], courses: &[Course]) -> Vec<Finding> {
    let changes = courses.iter().filter_map(|course| course.changes.last());
    let mut changes: Vec<usize> = changes.map(|change| change.run).collect();
    changes.sort_unstable_by_key(|run| Reverse(*run));
    changes.dedup();
    let changes = changes.into_iter().take(MOST_CHANGES);
    let findings = changes.flat_map(|at| {
        let (before, after) = runs.split_at(at);
        let before = before.get(at.saturating_sub(FEWEST)..).unwrap_or_default();
        let after = after.get(..FEWEST).unwrap_or_default();
        let since = after.first().map(|run| Run::of(run).name);
        let since = since.unwrap_or_default();
        let unlike = conditions::unlike(before, after).into_iter();
        unlike.map(move |mut finding| {
            finding.message = format!("since {since}, {}", finding.message);
            finding
        })
    });
    findings.collect()
}

/// Collects the series of all metrics that occur in enough runs.
fn gather(runs: &[&Report]) -> Vec<Values> {
    let mut known: Vec<Values> = Vec::new();
    for (run, report) in runs.iter().enumerate() {
        for number in numbers(report) {
            let value = Value {
                run,
                scaled: number.measure.scaled(number.value),
                deviation: number.deviation,
                late: number.late,
            };
            let is_it =
                |known: &&mut Values| known.measure == number.measure && known.name == number.name;
            match known.iter_mut().find(is_it) {
                Some(known) => known.values.push(value),
                None => known.push(Values {
                    name: number.name,
                    measure: number.measure,
                    is_first: number.is_first,
                    values: vec![value],
                }),
            }
        }
    }
    // A change point needs at least two runs on each side.
    known.retain(|one| one.values.len() >= 2 * FEWEST);
    known
}

/// Returns the trends of all evaluated metrics, and whether send lag may have masked a change in any of them.
fn courses(known: &[Values], runs: usize, tolerances: &[Tolerance]) -> (Vec<Course>, bool) {
    let known: Vec<&Values> = known.iter().filter(|one| one.is_judged(runs)).collect();
    let all = all_times(&known);
    let risk = RISK - all.as_ref().map_or(0.0, |_| RISK_OF_ALL);
    let risk = risk / known.len().max(1) as f64;
    let all = all.iter().map(|all| (all, RISK_OF_ALL));
    let mut is_open = false;
    let courses = all.chain(known.into_iter().map(|one| (one, risk)));
    let courses = courses.filter_map(|(one, risk)| {
        let (course, is_late) = one.course(runs, risk, tolerance(tolerances, one.measure))?;
        is_open |= is_late;
        Some(course)
    });
    let courses = courses.collect();
    (courses, is_open)
}

/// One metric in all runs that have it.
struct Values {
    name: String,
    measure: Measure,
    is_first: bool,
    values: Vec<Value>,
}

struct Value {
    run: usize,
    /// On the measure's scale.
    scaled: f64,
    deviation: f64,
    late: f64,
}

/// The overall latency: the mean of the primary latency metrics of each run. Includes only metrics that occur in the
/// same set of runs, choosing the set that extends to the most recent run.
fn all_times(known: &[&Values]) -> Option<Values> {
    let times = known.iter().filter(|one| {
        let is_time = matches!(one.measure, Measure::P50 | Measure::P99);
        one.is_first && is_time
    });
    let times: Vec<(Vec<usize>, &Values)> = times.map(|one| (one.runs(), *one)).collect();
    let (runs, _) = times
        .iter()
        .max_by_key(|(runs, _)| (runs.last().copied(), runs.len()))?;
    let times = times.iter().filter(|(others, _)| others == runs);
    let times: Vec<&Values> = times.map(|(_, one)| *one).collect();
    let mean = |at: usize, of: fn(&Value) -> f64| {
        let values = times.iter().filter_map(|one| one.values.get(at));
        values.map(of).sum::<f64>() / times.len() as f64
    };
    let values = runs.iter().enumerate().map(|(at, run)| Value {
        run: *run,
        scaled: mean(at, |value| value.scaled),
        deviation: 0.0,
        late: mean(at, |value| value.late),
    });
    Some(Values {
        name: ALL_TIMES.to_owned(),
        measure: Measure::Together,
        is_first: true,
        values: values.collect(),
    })
}

impl Values {
    fn runs(&self) -> Vec<usize> {
        self.values.iter().map(|value| value.run).collect()
    }

    /// True if one of the most recent runs has the metric, or if the metric counts as missing.
    fn is_judged(&self, runs: usize) -> bool {
        let last = self.values.last();
        let is_current = last.is_some_and(|value| value.run + NEWEST >= runs);
        is_current || self.gone_since(runs).is_some()
    }

    /// For a primary metric that all runs had until it disappeared for good, returns the first run without it.
    fn gone_since(&self, runs: usize) -> Option<usize> {
        let since = self.values.last()?.run + 1;
        let is_gone = self.is_first && since == self.values.len() && since + FEWEST <= runs;
        is_gone.then_some(since)
    }

    /// Returns the trend, and whether send lag may have masked a change.
    fn course(&self, runs: usize, risk: f64, tolerance: Option<f64>) -> Option<(Course, bool)> {
        let count = self.values.len();
        // Every position is a possible change point, so correct for multiple comparisons.
        let risk = risk / count as f64;
        let (mut divisions, is_late) = self.changes(risk, tolerance);
        let row = |before: Samples, after: Samples| {
            let sides = Gathered {
                name: self.name.clone(),
                measure: self.measure,
                is_first: self.is_first,
                before,
                after,
            };
            sides.row(Sides::Neighbours, risk, tolerance)
        };
        let newest = count - NEWEST.min(count / 2);
        let beside = || row(self.part(0, newest), self.part(newest, count));
        let beside = divisions.is_empty().then(beside);
        let is_change = |row: &Row| matches!(row.verdict, Verdict::Worse | Verdict::Better);
        if beside.as_ref().is_some_and(is_change) {
            divisions.push(newest);
        }
        let ends = with_ends(&divisions, count);
        let changes = ends.windows(3).filter_map(|ends| {
            let [start, at, end] = *ends else {
                return None;
            };
            Some(Change {
                run: self.values.get(at)?.run,
                row: row(self.part(start, at), self.part(at, end)),
            })
        });
        let mut changes: Vec<Change> = changes.collect();
        // After a partial recovery, the metric is still worse than before the regression.
        let newest = divisions.last().copied().unwrap_or(0);
        let still_worse = (0..changes.len()).rev().find_map(|at| {
            let change = changes.get(at).filter(|change| change.row.is_worse())?;
            let before = self.part(*ends.get(at)?, *ends.get(at + 1)?);
            let (run, row) = (change.run, row(before, self.part(newest, count)));
            row.is_worse().then_some((at, Change { run, row }))
        });
        if let Some((at, change)) = still_worse {
            changes.truncate(at);
            changes.push(change);
        }
        if let Some(run) = self.gone_since(runs) {
            let row = row(self.part(newest, count), Samples::default());
            changes.push(Change { run, row });
        }
        let last = changes.last().map(|change| change.row.clone());
        let last = last.or(beside)?;
        let mut values = vec![None; runs];
        for value in &self.values {
            if let Some(slot) = values.get_mut(value.run) {
                *slot = Some(self.measure.unscaled(value.scaled));
            }
        }
        let course = Course {
            values,
            changes,
            last,
        };
        Some((course, is_late))
    }

    /// Returns the index of the first value after each change point, and whether send lag may have masked a change.
    /// Starts with all candidates, and repeatedly removes the weakest insignificant candidate until only significant
    /// ones remain.
    fn changes(&self, risk: f64, tolerance: Option<f64>) -> (Vec<usize>, bool) {
        let scaled: Vec<f64> = self.values.iter().map(|value| value.scaled).collect();
        let mut ends = with_ends(&divide(&scaled), self.values.len());
        let judged = |ends: &[usize]| match *ends {
            [start, at, end] => {
                let (before, after) = (self.part(start, at), self.part(at, end));
                Some(Division::of(&before, &after, self.measure, risk, tolerance))
            }
            _ => None,
        };
        let mut all: Vec<Division> = ends.windows(3).filter_map(judged).collect();
        let mut is_late = false;
        loop {
            let chances = all.iter().enumerate().filter(|(_, one)| !one.is_change);
            let least =
                chances.min_by(|(_, one), (_, other)| one.distance.total_cmp(&other.distance));
            let Some((least, division)) = least else {
                break;
            };
            is_late |= division.is_late;
            all.remove(least);
            ends.remove(least + 1);
            // Two segments were merged, so test the adjacent splits again.
            for beside in [least.checked_sub(1), Some(least)].into_iter().flatten() {
                let new = ends.get(beside..beside + 3).and_then(judged);
                if let Some((division, new)) = all.get_mut(beside).zip(new) {
                    *division = new;
                }
            }
        }
        let changes = ends.get(1..=all.len()).unwrap_or_default().to_vec();
        (changes, is_late)
    }

    fn part(&self, start: usize, end: usize) -> Samples {
        let mut samples = Samples::default();
        for value in self.values.get(start..end).unwrap_or_default() {
            samples.add(value.scaled, value.deviation, value.late);
        }
        samples
    }
}

fn with_ends(divisions: &[usize], end: usize) -> Vec<usize> {
    [&[0], divisions, &[end]].concat()
}
