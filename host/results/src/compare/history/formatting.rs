//! Formats a history as text, and converts it to a report for exporters.

use std::{cmp::Reverse, ptr, time::SystemTime};

use kperf_report::{Metric, Outcome, Report, labels};

use super::{History, MIN_SEGMENT_LEN, RECENT_RUNS, Run, Trend};
use crate::{
    compare::{
        Measure, Row,
        conclusion::Conclusion,
        formatting::{report_from_rows, result},
        inconclusive::is_success,
    },
    names::metric,
};

impl History {
    /// True if at least half of all runs are valid, and there are enough runs for both sides of a change point.
    pub(super) fn has_enough_runs(&self) -> bool {
        let valid = self.runs.len();
        valid >= 2 * MIN_SEGMENT_LEN && 2 * valid >= self.input_runs
    }

    /// Makes a history without a regression inconclusive, unless its most recent runs rule one out.
    pub fn fail_on_inconclusive(&mut self) {
        if is_success(self.outcome()) {
            let rows = self.trends.iter().map(|trend| &trend.last);
            self.findings.extend(self.evidence.require_proof(rows));
        }
    }

    pub fn outcome(&self) -> Outcome {
        let has_regression = self.trends.iter().any(Trend::is_regression);
        self.evidence
            .outcome(self.has_enough_runs(), has_regression)
    }

    /// The summary, followed by what the runs have ruled out.
    pub fn conclusion(&self) -> String {
        let sensitivity = self.changes().describe_sensitivity();
        let detail = sensitivity.filter(|_| self.evidence.can_state_sensitivity(self.outcome()));
        Vec::from_iter([self.summary()].into_iter().chain(detail)).join("; ")
    }

    /// A one-line summary: `regression since 2026-12-20/1: load p99 +12% and 2 more (45 runs)`.
    pub fn summary(&self) -> String {
        let (valid, total) = (self.runs.len(), self.input_runs);
        let runs = if valid == total {
            kperf_text::count(valid, "run")
        } else {
            format!("{valid} of {}", kperf_text::count(total, "run"))
        };
        if let Some(summary) = self
            .evidence
            .summary(self.trends.iter().map(|trend| &trend.last))
        {
            return format!("{summary} ({runs})");
        }
        match self.outcome() {
            Outcome::Inconclusive if valid < 2 * MIN_SEGMENT_LEN => format!(
                "inconclusive: only {runs} can be used; change point detection needs at least {} valid runs",
                2 * MIN_SEGMENT_LEN
            ),
            Outcome::Inconclusive => format!(
                "inconclusive: more than half of the runs were excluded, leaving {runs}; resolve the listed reasons for exclusion and run again"
            ),
            _ => format!("{} ({runs})", self.describe_changes()),
        }
    }

    fn describe_changes(&self) -> String {
        self.changes().describe(|row| {
            let trend = self
                .trends
                .iter()
                .find(|trend| ptr::eq(&raw const trend.last, row))?;
            Some(self.runs.get(trend.changes.last()?.run)?.name_with_date())
        })
    }

    /// Leads with the metric that changed last. Prefers the overall latency if it changed at about the same time,
    /// because it locates a change point most reliably.
    fn changes(&self) -> Conclusion<'_> {
        let mut trends: Vec<&Trend> = self.trends.iter().collect();
        trends.sort_by_key(|trend| {
            let lead = usize::from(trend.last.measure == Measure::OverallLatency) * RECENT_RUNS;
            Reverse(trend.changes.last().map(|change| change.run + lead))
        });
        Conclusion::from_rows(trends.into_iter().map(|trend| &trend.last))
    }

    /// Converts the history to a report for exporters. The report has the last change of each metric, and the per-run
    /// values of the overall latency and of the metrics that changed.
    pub fn report(&self, run_id: String, start: SystemTime) -> Report {
        let rows: Vec<&Row> = self.trends.iter().map(|trend| &trend.last).collect();
        let reason = self
            .changes()
            .result_reason(self.outcome(), self.has_enough_runs());
        let mut report = report_from_rows(&rows, self.findings.clone(), reason, run_id, start);
        let notable = self.trends.iter().filter(|trend| trend.is_notable());
        report
            .metrics
            .extend(notable.flat_map(|trend| self.trend(trend)));
        report.answer = result(self.outcome(), &self.conclusion(), &self.findings);
        report.description = self.summary();
        report
    }

    /// Returns one report metric per run. The first run after a change point is labelled with the verdict.
    fn trend<'c>(&'c self, trend: &'c Trend) -> impl Iterator<Item = Metric> + 'c {
        let runs = self.runs.iter().zip(&trend.values).enumerate();
        runs.filter_map(|(index, (run, value))| {
            let row = &trend.last;
            let mut metric = Metric::new(metric::HISTORY, (*value)?, &row.unit);
            metric.labels = labels([
                ("number", row.name.clone()),
                ("measure", row.measure.to_string()),
                ("run", run.name.clone()),
                ("index", index.to_string()),
                ("start", run.start.clone()),
            ]);
            let change = trend.changes.iter().find(|change| change.run == index);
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
    pub fn name_with_date(&self) -> String {
        let date = self.start.get(..10).unwrap_or_default();
        if date.is_empty() || self.name.contains(date) {
            self.name.clone()
        } else {
            format!("{} ({date})", self.name)
        }
    }
}
