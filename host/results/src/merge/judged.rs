//! Evaluates thresholds on a merged report.

use kperf_report::{Finding, Metric, Report, Threshold};

use super::{Merged, RunnerLine, lines};
use crate::threshold::{self, ThresholdSpec};

#[derive(Debug)]
pub struct Judged {
    pub report: Report,
    limits: Vec<ThresholdSpec>,
    /// Thresholds that cannot be evaluated on a report, such as the tolerances of network benchmarks. They keep their worst
    /// stored result.
    stored: Vec<Threshold>,
}

impl Merged {
    /// Adds the metrics of up to `max_runners` individual runners, and evaluates the thresholds of the reports together
    /// with `thresholds`.
    pub fn judge(self, thresholds: &[ThresholdSpec], lines: usize) -> Judged {
        let mut report = self.report;
        let count = self.runners.len();
        let shown = lines::standing_out(self.runners, lines);
        let metrics = shown.iter().flat_map(RunnerLine::metrics);
        report.metrics.extend(metrics);
        if count > lines {
            let message = format!(
                "the report has per-runner metrics for {lines} of {count} runners, selected by early end, failed requests and latency"
            );
            let finding = Finding::info("merge/runners", message);
            report.findings.push(finding);
        }
        let mut limits: Vec<ThresholdSpec> = Vec::new();
        let mut stored = Vec::new();
        for threshold in std::mem::take(&mut report.thresholds) {
            match ThresholdSpec::parse(&threshold.expression) {
                Ok(limit) => limits.push(limit),
                Err(_) => {
                    let message = format!(
                        "threshold `{}` cannot be evaluated on merged data; using the worst result of the individual runs",
                        threshold.expression
                    );
                    let finding = Finding::warning("merge/threshold", message);
                    report.findings.push(finding);
                    stored.push(threshold);
                }
            }
        }
        for limit in thresholds {
            if !limits.contains(limit) {
                limits.push(limit.clone());
            }
        }
        let mut judged = Judged {
            report,
            limits,
            stored,
        };
        judged.evaluate();
        judged
    }
}

impl Judged {
    fn evaluate(&mut self) {
        self.report.thresholds = threshold::evaluate(&self.report, &self.limits);
        self.report.thresholds.extend_from_slice(&self.stored);
    }

    /// Adds the server metrics that were scraped during the run, and evaluates the thresholds again, because some may
    /// refer to these metrics.
    pub fn add_server(&mut self, metrics: &[Metric], findings: &[Finding]) {
        let report = &mut self.report;
        report.metrics.extend_from_slice(metrics);
        report.findings.extend_from_slice(findings);
        self.evaluate();
    }

    /// Removes the thresholds on server metrics, for runs in which the server was not scraped. These thresholds neither
    /// pass nor fail; each gets a finding instead.
    pub fn without_server(&mut self) {
        let report = &mut self.report;
        for limit in self.limits.extract_if(.., |limit| limit.is_of_server()) {
            let message = format!(
                "threshold `{}` not evaluated: server metrics were not scraped during the run; use `rg run` with --wait or --local",
                limit.expression()
            );
            let finding = Finding::warning("server/limit-not-judged", message);
            report.findings.push(finding);
        }
        self.evaluate();
    }
}
