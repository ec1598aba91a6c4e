//! Renders an experiment: its conclusions, its table, its charts, and the details needed to repeat it.

use kperf_sdk::report::Report;
use maud::{Html, html};
use run_result::experiment::{
    Table,
    formatting::{FormattedCell, FormattedTable},
};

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
            @if table.has_more_metrics_than_variants() { (rows_by_metric(&formatted)) }
            @else { (rows_by_variant(&formatted)) }
            @for (level, settings) in table.named_levels(report) {
                @if !settings.is_empty() { p.note { code { (level) } " sets " code { (settings.join(", ")) } } }
            }
            @for note in formatted.footnotes.iter().chain(&formatted.legend()) { p.note { (with_code_spans(note)) } }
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

fn rows_by_variant(formatted: &FormattedTable<'_>) -> Html {
    let table = formatted.table;
    let mut headers: Vec<&str> = table.factors.iter().map(|factor| &*factor.name).collect();
    headers.push("n");
    let mut rows = Vec::new();
    for variant in &formatted.variants {
        let count = variant.run_count();
        let mut texts = variant.row.levels.iter().chain([&count]);
        let name = texts.next().cloned().unwrap_or_default();
        let cells = texts.map(|text| Cell::text(text).with_status(Status::Neutral));
        rows.push((name, Vec::from_iter(cells)));
    }
    for (column, texts) in table.columns.iter().zip(&formatted.columns) {
        headers.push(&column.title);
        for ((_, cells), text) in rows.iter_mut().zip(texts) {
            cells.push(value_and_change(text));
        }
    }
    table::table("Results", &headers, &rows)
}

fn rows_by_metric(formatted: &FormattedTable<'_>) -> Html {
    let table = formatted.table;
    let variants = formatted.variants.iter();
    let headings =
        Vec::from_iter(variants.map(|variant| variant.heading(&table.variant_name(variant.row))));
    let mut headers = vec!["metric"];
    headers.extend(headings.iter().map(String::as_str));
    let mut rows = Vec::new();
    for (column, texts) in table.columns.iter().zip(&formatted.columns) {
        let cells = Vec::from_iter(texts.iter().map(value_and_change));
        rows.push((column.title.clone(), cells));
    }
    table::table("Results", &headers, &rows)
}

fn value_and_change(text: &FormattedCell<'_>) -> Cell {
    // Columns of their own for the changes would not fit the page.
    let change = html! {
        @if !text.change.is_empty() {
            div.change.(change_status(text).css_class()) { (text.change) " " small { (text.change_interval) } }
        }
    };
    let value = Cell::new(text.cell.estimate.unwrap_or(0.0), text.value()).with_below(change);
    match text.markers.as_str() {
        "" => value,
        _ => value.with_status(Status::Warning),
    }
}
