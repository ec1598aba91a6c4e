//! Renders the figures of a controller's work queues.

use kperf_sdk::report::Report;
use maud::Html;
use run_result::work_queue::{HEADERS, WorkQueue};

use crate::{
    table::{Cell, table},
    units::format_value,
};

pub(crate) fn render(report: &Report) -> Html {
    let rows: Vec<(String, Vec<Cell>)> = WorkQueue::from_report(report)
        .iter()
        .map(|queue| {
            let cells = queue
                .cells(format_value)
                .map(|(value, text)| Cell::new(value, text));
            (queue.title(), cells.into())
        })
        .collect();
    let mut headers = vec!["queue"];
    headers.extend(HEADERS);
    table("Queues", &headers, &rows)
}
