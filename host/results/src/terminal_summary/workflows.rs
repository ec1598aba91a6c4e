//! Renders the iterations and the latency of each workflow.

use std::cmp::Reverse;

use kperf_report::Report;
use run_result::workflow::Workflow;

use super::{
    layout::{Layout, Row, Table},
    number_format,
};

const MAX_WORKFLOWS: usize = 5;
const MAX_REASONS: usize = 3;

/// Writes a row for each workflow, the most frequent first, with the reasons for its failures below it.
pub(super) fn write(report: &Report, out: &mut Layout) {
    let mut workflows = Workflow::from_metrics(&report.metrics);
    workflows.sort_by_key(|workflow| Reverse(workflow.started));
    let rows = workflows.iter().map(|workflow| {
        let counts = [workflow.started, workflow.failed()].map(number_format::count);
        let times = workflow.latency(report).into_iter();
        let quantiles = times.flat_map(|times| number_format::quantiles(times, &[0.5, 0.99]));
        Row {
            detail: describe_outcomes(workflow, out),
            ..Row::new(&workflow.name, counts.into_iter().chain(quantiles))
        }
    });
    let table = Table::new("Workflows", &["started", "failed", "p50", "p99"], rows);
    out.limited_table(table, MAX_WORKFLOWS);
}

/// Describes the iterations that did not succeed: `3 x update: 5 retries exhausted; 2 unfinished`.
fn describe_outcomes(workflow: &Workflow, out: &Layout) -> String {
    let reasons = workflow.reasons();
    let texts = reasons
        .iter()
        .map(|(reason, count)| format!("{} x {reason}", number_format::count(*count)));
    let mut parts = out.abridge(texts, MAX_REASONS);
    if let unfinished @ 1.. = workflow.unfinished() {
        let unfinished = number_format::count(unfinished);
        parts.push(format!("{unfinished} unfinished at the end of the load"));
    }
    parts.join("; ")
}
