//! Renders sortable tables.

use maud::{Markup, html};

use crate::units::format_number;

/// Maximum number of rows in a table, to keep it readable.
const MAX_ROWS: usize = 200;

/// A numeric value, used for sorting, and its display text.
pub(crate) struct Cell {
    pub(crate) value: f64,
    pub(crate) text: String,
}

impl Cell {
    pub(crate) fn count(count: u64) -> Self {
        Self {
            value: count as f64,
            text: format_number(count as f64),
        }
    }
}

/// Renders a table. The first column is text and the others are numeric.
pub(crate) fn table(title: &str, headers: &[&str], rows: &[(String, Vec<Cell>)]) -> Markup {
    html! {
            @if !rows.is_empty() {
                section {
                    h2 { (title) }
                    div.scroll {
                        table {
                            thead { tr { @for name in headers { th { button { (name) } } } } }
                            tbody {
                                @for (name, cells) in rows.iter().take(MAX_ROWS) {
                                    tr {
                                        td { (name) }
                                        @for cell in cells { td data-value=(cell.value) { (cell.text) } }
                                    }
                                }
                            }
                        }
                    }
    @if rows.len() > MAX_ROWS { p { (kperf_text::count(rows.len() - MAX_ROWS, "more row")) " in the JSON report." } }
                }
            }
        }
}
