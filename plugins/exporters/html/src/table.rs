//! Renders sortable tables.

use maud::{Html, html};

use crate::{
    status::{Status, Verdict},
    units::{MISSING, format_count, format_value},
};

/// Maximum number of rows in a table, to keep it readable.
pub(crate) const MAX_ROWS: usize = 200;

pub(crate) struct Cell {
    /// The number by which the column is sorted. Without it, the column is sorted by its text.
    value: Option<f64>,
    text: String,
    class: Option<&'static str>,
    /// Follows the text, on lines of its own.
    below: Html,
}

impl Cell {
    pub(crate) fn new(value: f64, text: String) -> Self {
        Self {
            value: Some(value),
            text,
            class: None,
            below: html! {},
        }
    }

    pub(crate) fn count(count: u64) -> Self {
        Self::new(count as f64, format_count(count))
    }

    pub(crate) fn value(value: Option<f64>, unit: &str) -> Self {
        let text = value.map_or_else(|| MISSING.to_owned(), |value| format_value(value, unit));
        Self::new(value.unwrap_or(0.0), text)
    }

    /// Returns a cell whose text may wrap.
    pub(crate) fn text(text: &str) -> Self {
        Self {
            value: None,
            text: text.to_owned(),
            class: Some("text"),
            below: html! {},
        }
    }

    pub(crate) fn verdict((word, status): Verdict) -> Self {
        Self::text(word).with_status(status)
    }

    pub(crate) fn with_below(self, below: Html) -> Self {
        Self { below, ..self }
    }

    pub(crate) fn with_status(mut self, status: Status) -> Self {
        self.class = Some(status.css_class());
        self
    }
}

/// Renders a table whose first column is the name of each row. Renders nothing if there are no rows.
pub(crate) fn table(title: &str, headers: &[&str], rows: &[(String, Vec<Cell>)]) -> Html {
    let omitted = rows.len().saturating_sub(MAX_ROWS);
    html! {
        @if !rows.is_empty() {
            section.card {
                h2 { (title) }
                div.scroll {
                    table {
                        thead { tr { @for name in headers { th { button { (name) } } } } }
                        tbody {
                            @for (name, cells) in rows.iter().take(MAX_ROWS) {
                                tr {
                                    td { (name) }
                                    @for cell in cells {
                                        td class=[cell.class] data-value=[cell.value] { (cell.text) (cell.below) }
                                    }
                                }
                            }
                        }
                    }
                }
                @if omitted > 0 { p.note { (kperf_text::count(omitted, "more row")) " in the JSON report." } }
            }
        }
    }
}
