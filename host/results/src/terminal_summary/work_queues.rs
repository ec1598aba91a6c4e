//! Renders the figures of a controller's work queues.

use kperf_report::Report;
use run_result::work_queue::{HEADERS, WorkQueue};

use super::{
    layout::{Layout, Row, Table, Tone},
    number_format,
};

const MAX_ROWS: usize = 12;

pub(super) fn write(report: &Report, out: &mut Layout) {
    let rows = WorkQueue::from_report(report).into_iter().map(|queue| {
        let cells = queue.cells(number_format::value).map(|(_, text)| text);
        Row {
            group: queue.scope.map(|scope| (scope.to_owned(), Tone::Plain)),
            ..Row::new(queue.name, cells)
        }
    });
    out.limited_table(Table::new("Queues", &HEADERS, rows), MAX_ROWS);
}
