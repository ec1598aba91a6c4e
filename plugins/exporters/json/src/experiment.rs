//! Repeats the table of an experiment under the key `experiment`, because a report's document is only a string.

use kperf_sdk::report::Report;
use run_result::experiment::Table;
use serde::Serialize;
use serde_json::{Value, json};

#[derive(Serialize)]
pub(crate) struct ReportWithTable {
    #[serde(flatten)]
    report: Report,
    #[serde(skip_serializing_if = "Option::is_none")]
    experiment: Option<Value>,
}

impl ReportWithTable {
    pub(crate) fn new(report: Report) -> Self {
        let experiment = Table::from_report(&report).as_ref().map(with_named_cells);
        Self { report, experiment }
    }
}

/// Lets scripts select levels and cells by name instead of by position.
fn with_named_cells(table: &Table) -> Value {
    let mut value = json!(table);
    for (index, row) in table.rows.iter().enumerate() {
        let factors = table.factors.iter().map(|factor| &factor.name);
        let columns = table.columns.iter().map(|column| &column.expression);
        let named = &mut value["rows"][index];
        named["levels"] = factors.zip(row.levels.clone()).collect();
        named["cells"] = columns
            .zip(row.cells.iter().map(|cell| json!(cell)))
            .collect();
    }
    value
}
