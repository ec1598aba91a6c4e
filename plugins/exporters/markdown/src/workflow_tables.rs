//! Writes the iterations and the latency of each workflow, the reasons for its failures, and the expected statuses.

use kperf_sdk::report::{Histogram, Report};
use run_result::{expected_statuses, workflow::Workflow};

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline,
    latency_tables::{with_percentile_columns, with_percentiles},
};

pub(crate) fn write(report: &Report, document: &mut Document) {
    write_statuses(report, document);
    let workflows = Workflow::from_metrics(&report.metrics);
    let no_samples = Histogram::default();
    let rows: Vec<Row> = workflows
        .iter()
        .map(|workflow| {
            let mut cells = vec![inline::code(&workflow.name)];
            cells.extend(
                [workflow.started, workflow.succeeded, workflow.failed()].map(inline::count),
            );
            with_percentiles(cells, workflow.latency(report).unwrap_or(&no_samples))
        })
        .collect();
    let columns = [
        Text("Workflow"),
        Number("Started"),
        Number("Succeeded"),
        Number("Failed"),
    ];
    document.table("Workflows", &with_percentile_columns(&columns), &rows);

    let failures = workflows.iter().flat_map(|workflow| {
        workflow.reasons().into_iter().map(|(reason, count)| {
            vec![
                inline::code(&workflow.name),
                inline::code(reason),
                inline::count(count),
            ]
        })
    });
    let columns = [Text("Workflow"), Text("Reason"), Number("Iterations")];
    document.table("Workflow failures", &columns, &Vec::from_iter(failures));
}

fn write_statuses(report: &Report, document: &mut Document) {
    let rows = report.series.iter().flat_map(|series| {
        expected_statuses(series).map(|(status, count)| {
            vec![
                inline::code(&series.name),
                status.to_string(),
                inline::count(count),
            ]
        })
    });
    let columns = [Text("Request"), Number("Status"), Number("Responses")];
    document.table("Expected statuses", &columns, &Vec::from_iter(rows));
}
