//! The table of an experiment as tidy data: a row for each variant and column.

use run_result::experiment::{Cell, Column, Row, RunStatus, Table};
use serde_json::{Number, Value, json};

use crate::{Rows, text_cell, with_header};

const COLUMNS: &str = "metric,unit,estimate,ci_low,ci_high,bound,n,change,change_ci_low,change_ci_high,\
    change_absolute,verdict,exceeds_tolerance,failed_runs,invalid_runs,error_runs,missing_runs";

pub(crate) fn rows(table: &Table) -> Rows<'_> {
    let mut header = String::new();
    for factor in &table.factors {
        let is_taken = COLUMNS.split(',').any(|column| column == factor.name);
        let prefix = if is_taken { "vary." } else { "" };
        header.extend([&text_cell(&format!("{prefix}{}", factor.name)), ","]);
    }
    let rows = table.rows.iter().flat_map(|row| {
        (table.columns.iter().zip(&row.cells)).map(move |(column, cell)| record(row, column, cell))
    });
    with_header(header + COLUMNS, rows)
}

fn record(row: &Row, column: &Column, cell: &Cell) -> String {
    // A negative number is not a formula.
    let levels = row
        .levels
        .iter()
        .map(|level| match level.parse::<Number>() {
            Ok(_) => level.clone(),
            Err(_) => text_cell(level),
        });
    let (interval, change) = (json!(cell.interval), json!(cell.change));
    // An open end is empty.
    let change_high = change["interval"]["high"]
        .as_f64()
        .filter(|high| *high < f64::MAX);
    let values = [
        json!(column.expression),
        json!(column.unit),
        json!(cell.estimate),
        json!(interval["low"]),
        json!(interval["high"]),
        json!(cell.bound),
        json!(cell.values.iter().flatten().count()),
        json!(change["relative"]),
        json!(change["interval"]["low"]),
        json!(change_high),
        json!(change["absolute"]),
        json!(change["verdict"]),
        json!(change["exceeds_tolerance"]),
        json!(row.count(RunStatus::Failed)),
        json!(row.count(RunStatus::Invalid)),
        json!(row.count(RunStatus::Error)),
        json!(row.count(RunStatus::Missing)),
    ];
    let values = values.map(|value| match value {
        Value::Null => String::new(),
        Value::String(text) => text_cell(&text),
        other => other.to_string(),
    });
    Vec::from_iter(levels.chain(values)).join(",")
}
