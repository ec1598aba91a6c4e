//! Merged reports with judged limits.

use kperf_report::{Finding, Metric, Report, Threshold};

use super::{Merged, RunnerLine, lines};
use crate::threshold::{self, ThresholdSpec};

#[derive(Debug)]
pub struct Judged {
    pub report: Report,
    limits: Vec<ThresholdSpec>,
}

impl Merged {
    /// Adds the metrics of up to `lines` single runners, and judges the limits of the reports together with those in
    /// `thresholds`.
    pub fn judge(self, thresholds: &[ThresholdSpec], lines: usize) -> Judged {
        let mut report = self.report;
        let count = self.runners.len();
        let shown = lines::standing_out(self.runners, lines);
        let metrics = shown.iter().flat_map(RunnerLine::metrics);
        report.metrics.extend(metrics);
        if count > lines {
            let message = format!(
                "{lines} of {count} runners have their own numbers in the report: those that ended early, failed most \
                 or were slowest"
            );
            let finding = Finding::new("info", "merge/runners", message);
            report.findings.push(finding);
        }
        let mut limits: Vec<ThresholdSpec> = Vec::new();
        for Threshold { expression, .. } in &report.thresholds {
            match ThresholdSpec::parse(expression) {
                Ok(limit) => limits.push(limit),
                Err(error) => {
                    let message =
                        format!("a limit of the reports cannot be judged: {expression}: {error}");
                    let finding = Finding::new("warning", "merge/threshold", message);
                    report.findings.push(finding);
                }
            }
        }
        for limit in thresholds {
            if !limits.contains(limit) {
                limits.push(limit.clone());
            }
        }
        report.thresholds = threshold::evaluate(&report, &limits);
        Judged { report, limits }
    }
}

impl Judged {
    /// Adds the server's own metrics from the time of the run, and judges the limits again, as some may refer to these metrics.
    pub fn add_server(&mut self, metrics: &[Metric], findings: &[Finding]) {
        let report = &mut self.report;
        report.metrics.extend_from_slice(metrics);
        report.findings.extend_from_slice(findings);
        report.thresholds = threshold::evaluate(report, &self.limits);
    }

    /// Removes limits on the server's own metrics if these were not collected: such limits are neither kept nor missed. A
    /// finding says so.
    pub fn without_server(&mut self) {
        let report = &mut self.report;
        for limit in self.limits.extract_if(.., |limit| limit.is_of_server()) {
            let message = format!(
                "{}: not judged, as nobody asked the server while the runners were at work; `rg run` does with --wait or --local",
                limit.expression()
            );
            let finding = Finding::new("warning", "server/limit-not-judged", message);
            report.findings.push(finding);
        }
        report.thresholds = threshold::evaluate(report, &self.limits);
    }
}
