//! Formats a comparison as text, and converts it to a report for exporters.

use std::time::SystemTime;

use kperf_report::{Answer, Document, Finding, Metric, Outcome, Report, Threshold, labels};
use kperf_text::Amount;
use run_result::{Breakdown, comparison::format_row_change, experiment::Bound};

use super::{Comparison, Row, Verdict, breakdown, conclusion::Conclusion};
use crate::{
    lower_bound::{AT_LEAST, AT_MOST, BOUND_LABEL, PARTIAL},
    names::{code, metric},
    report_builder::{self, ExtraResults, RunMetadata},
};

/// Maximum length of the explanation for excluded runs, in bytes.
const MAX_REASONS_LEN: usize = 500;
/// The document whose label `reason` has the reason in the result line.
const DOCUMENT: &str = "comparison";

impl Comparison {
    pub fn outcome(&self) -> Outcome {
        (self.evidence).outcome(self.has_enough_runs(), self.has_regression())
    }

    /// Why the comparison cannot pass although it has enough runs, with a remedy.
    pub(crate) fn inconclusive_reason(&self) -> Option<&str> {
        self.evidence.inconclusive_reason.as_deref()
    }

    /// A one-line summary: `regression: load p99 +12% and 2 more (5 runs before, 5 after)`. If runs were excluded,
    /// the run counts come first.
    pub fn summary(&self) -> String {
        let ((before, after), (total_before, total_after)) = (self.runs, self.input_runs);
        let runs = if before == 1 { "run" } else { "runs" };
        let has_enough_runs = self.has_enough_runs();
        if self.runs == self.input_runs {
            let result = if has_enough_runs {
                self.describe_changes()
            } else {
                "inconclusive: too few runs to estimate the variance; use 5 runs before and 5 after, interleaved"
                    .to_owned()
            };
            return format!("{result} ({before} {runs} before, {after} after)");
        }
        let counts =
            format!("{before} of {total_before} runs before and {after} of {total_after} after");
        if has_enough_runs {
            format!("with {counts}: {}", self.describe_changes())
        } else {
            format!(
                "inconclusive: only {counts} are valid; resolve the listed reasons for exclusion and repeat the excluded runs"
            )
        }
    }

    fn describe_changes(&self) -> String {
        (self.evidence.summary(self.rows.iter()))
            .unwrap_or_else(|| Conclusion::from_rows(&self.rows).describe(|_| None))
    }

    /// The summary, followed by what the runs have ruled out, or by the breakdown of the load whose mean latency grew most.
    pub fn conclusion(&self) -> String {
        let report = self.breakdown_report();
        let detail = match self.evidence.can_state_sensitivity(self.outcome()) {
            true => Conclusion::from_rows(&self.rows).describe_sensitivity(),
            false => Breakdown::from_report(&report)
                .first()
                .map(breakdown::describe),
        };
        let parts = [
            Some(self.summary()),
            detail,
            self.controller_bottleneck.clone(),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join("; ")
    }

    /// Returns a report that has only the latency breakdown, for the functions that render breakdowns.
    pub fn breakdown_report(&self) -> Report {
        Report {
            metrics: self.breakdown.clone(),
            ..Report::default()
        }
    }

    /// Converts the comparison to a report for exporters.
    pub fn report(&self, run_id: String, start: SystemTime) -> Report {
        let rows: Vec<&Row> = self.rows.iter().collect();
        let reason =
            Conclusion::from_rows(&self.rows).result_reason(self.outcome(), self.has_enough_runs());
        let mut report = report_from_rows(&rows, self.findings.clone(), reason, run_id, start);
        report.metrics.extend_from_slice(&self.breakdown);
        report.answer = result(self.outcome(), &self.conclusion(), &self.findings);
        report.description = self.summary();
        report
    }
}

/// The reason in the result line of a comparison or a history. Returns `None` if the report stores no reason.
pub(crate) fn stored_result_reason(report: &Report) -> Option<String> {
    let document = report
        .documents
        .iter()
        .find(|document| document.name == DOCUMENT)?;
    Some(kperf_text::one_line(
        document.labels.get("reason")?,
        MAX_REASONS_LEN,
    ))
}

/// The message is the summary, followed by the excluded runs and the reasons. These findings are repeated here because
/// not every exporter writes findings.
pub(super) fn result(outcome: Outcome, summary: &str, findings: &[Finding]) -> Answer {
    let exclusions: Vec<&str> = findings
        .iter()
        .filter(|finding| finding.code == code::COMPARE_LEFT_OUT)
        .map(|finding| finding.message.as_str())
        .collect();
    if exclusions.is_empty() {
        return Answer::new(outcome, summary);
    }
    let exclusions = kperf_text::one_line(&exclusions.join("; "), MAX_REASONS_LEN);
    Answer::new(outcome, format!("{summary}. {exclusions}"))
}

/// Builds a report without a result. Each row becomes metrics and a threshold, or metrics and a finding if it is
/// inconclusive. An informational row becomes only metrics.
pub(super) fn report_from_rows(
    rows: &[&Row],
    findings: Vec<Finding>,
    reason: String,
    run_id: String,
    start: SystemTime,
) -> Report {
    let (inconclusive, conclusive): (Vec<&Row>, Vec<&Row>) = rows
        .iter()
        .filter(|row| !row.is_informational)
        .partition(|row| row.is_inconclusive());
    // A likely regression blocks the gate, so it keeps its threshold and the name of its JUnit case.
    let unconfirmed = inconclusive
        .iter()
        .filter(|row| matches!(row.verdict, Verdict::Unconfirmed(_)));
    let thresholds = conclusive.iter().chain(unconfirmed).map(|row| Threshold {
        expression: format!("{} {}", row.name, row.measure),
        measured: Some(row.after).filter(|after| after.is_finite() && !row.is_inconclusive()),
        limit: row.critical_value,
        unit: row.unit.clone(),
        passed: !row.is_regression() && !row.is_inconclusive(),
        reason: row.describe_regression().unwrap_or_default(),
        cause: None,
        implicit: false,
    });
    let not_measured = Vec::from_iter(inconclusive.iter().map(|row| {
        let subject = format!("{} {}", row.name, row.measure);
        let message = format!("{} is not evaluated ({})", row.title(), row.verdict);
        Finding::info(code::NOT_MEASURED, message).with_subject(subject)
    }));
    let facts = RunMetadata {
        start,
        ..RunMetadata::now(run_id)
    };
    let documents = [&not_measured, &findings].map(|list| report_builder::subjects_document(list));
    let results = ExtraResults {
        metrics: rows.iter().flat_map(|row| row.metrics()).collect(),
        documents: documents.into_iter().flatten().collect(),
        findings: [findings, not_measured].concat(),
        ..ExtraResults::default()
    };
    let mut report = report_builder::build(&facts, &[], results);
    report.thresholds = thresholds.collect();
    report.documents.push(Document {
        name: DOCUMENT.to_owned(),
        labels: labels([("reason", reason)]),
        text: "{}".to_owned(),
    });
    report
}

impl Row {
    /// The name and the measure, for display.
    pub fn title(&self) -> String {
        self.measure.title(&self.name) + self.bound.map_or("", Bound::title_suffix)
    }

    pub fn is_regression(&self) -> bool {
        matches!(self.verdict, Verdict::Regression | Verdict::Missing)
    }

    pub fn change_text(&self) -> String {
        match self.change.is_infinite() {
            true => "up from 0".to_owned(),
            false => format_row_change(self.change, self.measure.name()),
        }
    }

    pub fn is_inconclusive(&self) -> bool {
        self.verdict.is_inconclusive()
    }

    /// Describes a regression, for example `22.5ms before, 748ms after (33× higher)`; `None` if none is likely.
    pub(crate) fn describe_regression(&self) -> Option<String> {
        let value = |value| {
            let text = Amount::new(value, &self.unit).to_string();
            text.replace("requests-per-second", "req/s")
                .replace("-per-second", "/s")
        };
        let before = value(self.before);
        match self.verdict {
            Verdict::Missing => Some(format!("{before} before, missing after")),
            Verdict::Regression => Some(format!(
                "{before} before, {} after ({})",
                value(self.after),
                self.change_text()
            )),
            Verdict::Unconfirmed(_) => Some(self.verdict.to_string()),
            _ => None,
        }
    }

    fn metrics(&self) -> Vec<Metric> {
        let verdict = self.verdict.as_label().to_owned();
        let metric = |name: &str, value, unit: &str| Metric {
            labels: labels([
                ("number", self.name.clone()),
                ("measure", self.measure.to_string()),
                ("verdict", verdict.clone()),
            ]),
            ..Metric::new(name, value, unit)
        };
        let unit = &self.unit;
        // Identical runs need no test, and their interval is a point.
        let point = (self.verdict == Verdict::Equivalent).then_some((self.change, self.change));
        let (low, high) = self.interval.or(point).unwrap_or((f64::NAN, f64::NAN));
        // JSON cannot represent infinity.
        let high = high.clamp(f64::MIN, f64::MAX);
        let mut metrics = [
            metric(metric::CHANGE, self.change, "ratio"),
            metric(metric::CHANGE_LOW, low, "ratio"),
            metric(metric::CHANGE_HIGH, high, "ratio"),
            metric(metric::BEFORE, self.before, unit),
            metric(metric::AFTER, self.after, unit),
        ];
        let bound = self.bound.map(|bound| match bound {
            Bound::AtLeast => (BOUND_LABEL, AT_LEAST),
            Bound::AtMost => (BOUND_LABEL, AT_MOST),
            Bound::Partial => (BOUND_LABEL, PARTIAL),
        });
        let role = self.is_informational.then_some(("informational", "true"));
        for metric in &mut metrics {
            metric.labels.extend(labels(bound.into_iter().chain(role)));
        }
        // If the metric is missing after the change, omit the values that depend on it.
        metrics
            .into_iter()
            .filter(|metric| metric.value.is_finite())
            .collect()
    }
}

#[cfg(test)]
mod tests;
