//! Writes the growth of the components during a flow.

use kperf_sdk::report::Report;
use run_result::growth::{self, HEADERS, TITLE};

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline,
};

pub(crate) fn write(report: &Report, document: &mut Document) {
    let rows: Vec<Row> = growth::rows(report, inline::value)
        .into_iter()
        .map(|(title, values)| {
            let mut cells = vec![inline::code(&title)];
            cells.extend(values.map(|(_, text)| text));
            cells
        })
        .collect();
    let mut columns = vec![Text("Resource")];
    columns.extend(HEADERS.map(Number));
    document.table(TITLE, &columns, &rows);
}
