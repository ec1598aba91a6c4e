//! Writes the figures of a controller's work queues.

use kperf_sdk::report::Report;
use run_result::work_queue::{HEADERS, WorkQueue};

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline,
};

pub(crate) fn write(report: &Report, document: &mut Document) {
    let rows: Vec<Row> = WorkQueue::from_report(report)
        .iter()
        .map(|queue| {
            let mut cells = vec![inline::code(&queue.title())];
            cells.extend(queue.cells(inline::value).map(|(_, text)| text));
            cells
        })
        .collect();
    let mut columns = vec![Text("Queue")];
    columns.extend(HEADERS.map(Number));
    document.table("Queues", &columns, &rows);
}
