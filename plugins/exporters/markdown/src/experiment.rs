//! Writes the table of an experiment, and the details needed to repeat the experiment.

use kperf_sdk::report::Report;
use run_result::experiment::{
    Table,
    formatting::{FormattedCell, FormattedTable},
};

use crate::{
    conclusion,
    document::{
        Column::{Number, Text},
        Document,
    },
    inline,
};

const MAX_COMMAND_BYTES: usize = 2_000;

pub(crate) fn write(report: &Report, table: &Table, document: &mut Document) {
    let formatted = FormattedTable::new(table, inline::value);
    // A long table would leave no space for the warnings.
    conclusion::write_warnings(report, document);
    if table.has_more_metrics_than_variants() {
        write_rows_by_metric(&formatted, document);
    } else {
        write_rows_by_variant(&formatted, document);
    }
    document.list("Named values", &named_levels(report, table));
    let legend = formatted.legend();
    let notes = [formatted.footnotes, legend].concat();
    document.list("Notes", &messages(&notes));
    document.list("Findings", &messages(&table.further_conclusions(report)));
    let facts = table
        .provenance
        .facts(report)
        .map(|(name, text)| format!("**{}:** {}", inline::message(name), inline::code(&text)));
    document.list("Environment", &Vec::from_iter(facts));
    if let Some(command) = &table.provenance.command {
        let command = kperf_text::one_line(command, MAX_COMMAND_BYTES);
        // Unlike a fenced block, an indented block cannot be ended by its content.
        document.block(&format!("### Command\n\n    {command}"));
    }
}

fn named_levels(report: &Report, table: &Table) -> Vec<String> {
    let items = table
        .named_levels(report)
        .into_iter()
        .map(|(level, settings)| {
            let settings = match settings[..] {
                [] => "the defaults".to_owned(),
                _ => Vec::from_iter(settings.into_iter().map(inline::code)).join(", "),
            };
            format!("{}: {settings}", inline::code(&level))
        });
    items.collect()
}

fn messages(texts: &[impl AsRef<str>]) -> Vec<String> {
    Vec::from_iter(texts.iter().map(|text| inline::message(text.as_ref())))
}

fn write_rows_by_variant(formatted: &FormattedTable<'_>, document: &mut Document) {
    let Table {
        factors, columns, ..
    } = formatted.table;
    let names = Vec::from_iter(factors.iter().map(|factor| inline::code(&factor.name)));
    let titles = Vec::from_iter(columns.iter().map(|column| inline::message(&column.title)));
    let mut headers = Vec::from_iter(names.iter().map(|name| Text(name)).chain([Number("n")]));
    let mut rows = Vec::new();
    for variant in &formatted.variants {
        let levels = variant.row.levels.iter().map(|level| inline::code(level));
        rows.push(Vec::from_iter(levels.chain([variant.run_count()])));
    }
    for (title, cells) in titles.iter().zip(&formatted.columns) {
        headers.extend([Number(title), Number("change")]);
        for (row, cell) in rows.iter_mut().zip(cells) {
            row.extend(value_and_change(cell));
        }
    }
    document.main_table("Results", &headers, &rows);
}

fn write_rows_by_metric(formatted: &FormattedTable<'_>, document: &mut Document) {
    let table = formatted.table;
    let variants = Vec::from_iter(formatted.variants.iter().map(|variant| {
        let name = inline::code(&table.variant_name(variant.row));
        variant.heading(&name)
    }));
    let mut headers = vec![Text("metric")];
    for variant in &variants {
        headers.extend([Number(variant), Number("change")]);
    }
    let mut rows = Vec::new();
    for (column, cells) in table.columns.iter().zip(&formatted.columns) {
        let mut row = vec![inline::message(&column.title)];
        row.extend(cells.iter().flat_map(value_and_change));
        rows.push(row);
    }
    document.main_table("Results", &headers, &rows);
}

fn value_and_change(cell: &FormattedCell<'_>) -> [String; 2] {
    let is_significant = cell.verdict().is_significant();
    let bold = if is_significant { "**" } else { "" };
    let change = format!("{bold}{}{bold} {}", cell.change, cell.change_interval);
    [cell.value(), change.trim_end().to_owned()]
}
