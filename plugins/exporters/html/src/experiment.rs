//! Renders an experiment: its conclusions, its table, its charts, and the details needed to repeat it.

use kperf_sdk::report::Report;
use maud::{Html, html};
use run_result::experiment::{Table, formatting::FormattedTable};

use crate::{
    conclusion::{self, with_code_spans},
    experiment_charts::{self, change_status},
    status::Status,
    table::{self, Cell},
    units::format_value,
};

pub(crate) fn render(report: &Report, table: &Table) -> Html {
    let formatted = FormattedTable::new(table, format_value);
    let findings = table.further_conclusions(report);
    let provenance = &table.provenance;
    html! {
        (conclusion::result(report, &conclusion::validity_notes(report)))
        (conclusion::warnings(report))
        div.card.experiment-table {
            (results(&formatted))
            @for (level, settings) in table.named_levels(report) {
                @if !settings.is_empty() { p.note { code { (level) } " sets " code { (settings.join(", ")) } } }
            }
            @for note in formatted.footnotes.iter().chain(&table.legend()) { p.note { (with_code_spans(note)) } }
        }
        @if !findings.is_empty() {
            section.card { h2 { "Findings" } ul.findings { @for text in findings { li { (with_code_spans(text)) } } } }
        }
        (experiment_charts::render(&formatted))
        details.card open {
            summary { "How to repeat this experiment" }
            dl { @for (name, text) in provenance.facts(report) { dt { (name) } dd { (text) } } }
            @if let Some(command) = &provenance.command { h3 { "command" } pre { code { (command) } } }
            @if let Some(name) = &provenance.file_name { h3 { (name) } }
            @if let Some(text) = &provenance.file_text { pre { code { (text) } } }
        }
    }
}

fn results(formatted: &FormattedTable<'_>) -> Html {
    let table = formatted.table;
    let mut headers: Vec<&str> = table.factors.iter().map(|factor| &*factor.name).collect();
    headers.push("n");
    let mut rows = Vec::new();
    for row in &table.rows {
        let count = row.valid_runs().to_string();
        let mut texts = row.levels.iter().chain([&count]);
        let name = texts.next().cloned().unwrap_or_default();
        let cells = texts.map(|text| Cell::text(text).with_status(Status::Neutral));
        rows.push((name, Vec::from_iter(cells)));
    }
    for (column, texts) in table.columns.iter().zip(&formatted.columns) {
        headers.push(&column.title);
        for ((_, cells), text) in rows.iter_mut().zip(texts) {
            // Columns of their own for the changes would not fit the page.
            let change = html! {
                @if !text.change.is_empty() {
                    div.change.(change_status(text).css_class()) { (text.change) " " small { (text.change_interval) } }
                }
            };
            let value =
                Cell::new(text.cell.estimate.unwrap_or(0.0), text.value()).with_below(change);
            cells.push(match text.markers.as_str() {
                "" => value,
                _ => value.with_status(Status::Warning),
            });
        }
    }
    table::table("Results", &headers, &rows)
}
