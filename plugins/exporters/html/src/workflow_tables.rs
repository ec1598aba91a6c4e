//! Renders the iterations and the latency of each workflow, the reasons for its failures, and the expected statuses.

use kperf_sdk::report::{Histogram, Report};
use maud::{Html, html};
use run_result::{expected_statuses, workflow::Workflow};

use crate::{
    report_tables::{percentile_cells, with_percentile_columns},
    table::{Cell, table},
};

type Rows = Vec<(String, Vec<Cell>)>;

pub(crate) fn render(report: &Report) -> Html {
    let workflows = Workflow::from_metrics(&report.metrics);
    let columns = with_percentile_columns(&["workflow", "started", "succeeded", "failed"]);
    html! {
        (table("Expected statuses", &["request", "status", "responses"], &status_rows(report)))
        (table("Workflows", &columns, &workflow_rows(&workflows, report)))
        (table("Workflow failures", &["workflow", "reason", "iterations"], &failure_rows(&workflows)))
    }
}

fn status_rows(report: &Report) -> Rows {
    let rows = report.series.iter().flat_map(|series| {
        expected_statuses(series).map(|(status, count)| {
            let status = Cell::new(f64::from(status), status.to_string());
            (series.name.clone(), vec![status, Cell::count(count)])
        })
    });
    rows.collect()
}

fn workflow_rows(workflows: &[Workflow], report: &Report) -> Rows {
    let no_samples = Histogram::default();
    let rows = workflows.iter().map(|workflow| {
        let counts = [workflow.started, workflow.succeeded, workflow.failed()].map(Cell::count);
        let times = workflow.latency(report).unwrap_or(&no_samples);
        let cells = counts.into_iter().chain(percentile_cells(times));
        (workflow.name.clone(), cells.collect())
    });
    rows.collect()
}

fn failure_rows(workflows: &[Workflow]) -> Rows {
    let rows = workflows.iter().flat_map(|workflow| {
        workflow.reasons().into_iter().map(|(reason, count)| {
            let cells = vec![Cell::text(reason), Cell::count(count)];
            (workflow.name.clone(), cells)
        })
    });
    rows.collect()
}
