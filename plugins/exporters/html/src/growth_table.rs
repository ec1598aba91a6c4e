//! Renders the growth of the components during a flow.

use kperf_sdk::report::Report;
use maud::Html;
use run_result::growth::{self, HEADERS, TITLE};

use crate::{
    table::{Cell, table},
    units::format_value,
};

pub(crate) fn render(report: &Report) -> Html {
    let rows: Vec<(String, Vec<Cell>)> = growth::rows(report, format_value)
        .into_iter()
        .map(|(title, cells)| {
            let cells = cells.map(|(value, text)| Cell::new(value, text));
            (title, cells.into())
        })
        .collect();
    let mut headers = vec!["resource"];
    headers.extend(HEADERS);
    table(TITLE, &headers, &rows)
}
