//! Lists the growth of the components during a flow.

use kperf_report::Report;
use run_result::growth::{self, HEADERS, TITLE};

use super::{
    layout::{Layout, Row, Table},
    number_format,
};

const MAX_ROWS: usize = 20;

pub(super) fn write(report: &Report, out: &mut Layout) {
    let rows = growth::rows(report, number_format::value).into_iter();
    let rows = rows.map(|(title, cells)| Row::new(title, cells.map(|(_, text)| text)));
    out.limited_table(Table::new(TITLE, &HEADERS, rows), MAX_ROWS);
}
