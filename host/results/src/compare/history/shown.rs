//! Formats a history as text, and converts it to a report for exporters.

use std::time::SystemTime;

use kperf_report::{Answer, Metric, Outcome, Report, labels};

use super::{Course, FEWEST, History, NEWEST, Run};
use crate::compare::{
    Measure, Row,
    shown::{and_more, message, nothing_worse, report},
};

impl History {
    /// The result is inconclusive unless the most recent runs are valid, at least half of all runs are valid, and there
    /// are enough runs for both sides of a change point.
    pub fn outcome(&self) -> Outcome {
        let kept = self.runs.len();
        if !self.is_current || kept < 2 * FEWEST || 2 * kept < self.given {
            Outcome::Inconclusive
        } else if self.courses.iter().any(Course::is_worse) {
            Outcome::Failed
        } else {
            Outcome::Passed
        }
    }

    /// A one-line summary: `regression since 2026-12-20/1: load p99 +12.0 % and 2 more (45 runs)`.
    pub fn summary(&self) -> String {
        let (kept, given) = (self.runs.len(), self.given);
        let runs = if kept == given {
            kperf_text::count(kept, "run")
        } else {
            format!("{kept} of {}", kperf_text::count(given, "run"))
        };
        match self.outcome() {
            Outcome::Inconclusive if kept < 2 * FEWEST => format!(
                "inconclusive: only {runs} can be used; change point detection needs at least {} valid runs",
                2 * FEWEST
            ),
            Outcome::Inconclusive if !self.is_current => {
                format!(
                    "inconclusive: the most recent runs were excluded, leaving {runs}; fix the cause and run again"
                )
            }
            Outcome::Inconclusive => {
                format!(
                    "inconclusive: more than half of the runs were excluded, leaving {runs}; fix the cause and run again"
                )
            }
            _ => format!("{} ({runs})", self.changes()),
        }
    }

    fn changes(&self) -> String {
        let worse = self.courses.iter().filter(|course| course.is_worse());
        let told = |word: &str, courses: &[&Course]| {
            let first = Self::most_telling(courses)?;
            let since = self.runs.get(first.changes.last()?.run)?.name_with_day();
            let more = and_more(courses.len() - 1);
            Some(format!(
                "{word} since {since}: {}{more}",
                first.last.changed()
            ))
        };
        if let Some(worse) = told("regression", &worse.collect::<Vec<_>>()) {
            return worse;
        }
        let better = self.courses.iter().filter(|one| !one.changes.is_empty());
        let better = told("improvement", &better.collect::<Vec<_>>());
        let open = self.courses.iter().filter(|one| one.last.is_open()).count();
        let nothing = nothing_worse(open, self.courses.len());
        better.map_or(nothing.clone(), |better| format!("{nothing}; {better}"))
    }

    /// Returns the trend that changed last. Prefers the overall latency if it changed at about the same time, because
    /// it locates a change point most reliably.
    fn most_telling<'c>(courses: &[&'c Course]) -> Option<&'c Course> {
        let run = |course: &&Course| course.changes.last().map_or(0, |change| change.run);
        // On a tie, take the first trend.
        let newest = courses.iter().copied().rev().max_by_key(run)?;
        let mut all = courses.iter().copied();
        let all = all
            .find(|one| one.last.measure == Measure::Together && run(one) + NEWEST >= run(&newest));
        all.or(Some(newest))
    }

    /// Converts the history to a report for exporters. The report has the last change of each metric, and the per-run
    /// values of the overall latency and of the metrics that changed.
    pub fn report(&self, run_id: String, start: SystemTime) -> Report {
        let rows: Vec<&Row> = self.courses.iter().map(|course| &course.last).collect();
        let mut report = report(&rows, self.findings.clone(), run_id, start);
        let shown = self.courses.iter().filter(|one| one.is_shown());
        report
            .metrics
            .extend(shown.flat_map(|one| self.course(one)));
        Report {
            answer: Answer::new(self.outcome(), message(&self.summary(), &self.findings)),
            description: self.summary(),
            ..report
        }
    }

    /// Returns one report metric per run. The first run after a change point is labelled with the verdict.
    fn course<'c>(&'c self, course: &'c Course) -> impl Iterator<Item = Metric> + 'c {
        let runs = self.runs.iter().zip(&course.values).enumerate();
        runs.filter_map(|(at, (run, value))| {
            let row = &course.last;
            let mut metric = Metric::new("history", (*value)?, row.measure.unit());
            metric.labels = labels([
                ("number", row.name.clone()),
                ("measure", row.measure.to_string()),
                ("run", run.name.clone()),
                ("index", at.to_string()),
                ("start", run.start.clone()),
            ]);
            let change = course.changes.iter().find(|change| change.run == at);
            if let Some(change) = change {
                let verdict = change.row.verdict.as_label().to_owned();
                metric.labels.insert("verdict".to_owned(), verdict);
            }
            Some(metric)
        })
    }
}

impl Run {
    /// The name of the run, followed by its date unless the name contains it.
    pub fn name_with_day(&self) -> String {
        let day = self.start.get(..10).unwrap_or_default();
        if day.is_empty() || self.name.contains(day) {
            self.name.clone()
        } else {
            format!("{} ({day})", self.name)
        }
    }
}
