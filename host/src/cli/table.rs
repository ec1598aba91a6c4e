//! Prints command output on stdout, as a human-readable table or as JSON or YAML.

use clap::ValueEnum;
use kperf_input::yaml_value;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_text::TextBuilder;
use serde_json::Value;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ListFormat {
    /// Human-readable table.
    #[default]
    #[value(alias = "text")]
    Table,
    /// Machine-readable JSON.
    Json,
    /// Machine-readable YAML.
    Yaml,
}

/// Prints `text` for the table format, or `data` for JSON and YAML.
pub fn print(format: ListFormat, data: &Value, text: &str) -> Result<(), ExitError> {
    match format {
        ListFormat::Table => terminal::print(text, false),
        ListFormat::Json => terminal::write_data(format!("{data:#}\n")),
        ListFormat::Yaml => {
            terminal::write_data(&yaml_value::to_string(data).or_exit(Exit::Failure)?)
        }
    }
}

/// Renders rows as aligned columns, each as wide as its widest cell.
pub fn table(columns: &[&str], rows: &[Vec<String>]) -> String {
    let mut widths: Vec<usize> = columns
        .iter()
        .map(|column| column.chars().count())
        .collect();
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let header = columns.iter().map(|column| (*column).to_owned()).collect();
    let mut text = TextBuilder::default();
    for row in std::iter::once(&header).chain(rows) {
        let cells: Vec<String> = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:width$}"))
            .collect();
        writeln!(text, "{}", cells.join("   "));
    }
    text.into_text()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pads_columns_to_widest_cell() {
        let rows = [
            vec!["example".to_owned(), "200 / 200".to_owned()],
            vec!["b".to_owned(), "1 / 1".to_owned()],
        ];
        assert_eq!(
            table(&["NAME", "NODES"], &rows),
            "NAME      NODES\nexample   200 / 200\nb         1 / 1\n"
        );
        assert_eq!(table(&["NAME"], &[]), "NAME\n");
    }
}
