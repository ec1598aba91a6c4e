//! Renders the thresholds: one row for each, with its status and the measured value.

use kperf_report::Report;
use kperf_text::Amount;
use run_result::{ThresholdRow, ThresholdStatus};

use super::{
    layout::{Layout, Row, Table, Tone},
    number_format,
};

const MAX_ROWS: usize = 20;

pub(super) fn write(report: &Report, out: &mut Layout) {
    let rows = ThresholdRow::by_status(report).into_iter().map(row);
    out.limited_table(Table::new("Thresholds", &[], rows), MAX_ROWS);
}

pub(super) fn row(threshold: ThresholdRow<'_>) -> Row {
    let tone = match threshold.status {
        ThresholdStatus::Failed => Tone::Bad,
        ThresholdStatus::NotEvaluated => Tone::Caution,
        ThresholdStatus::Passed => Tone::Good,
    };
    let format = |value, limit, unit: &str| {
        number_format::amount(&Amount::distinct_from(value, limit, unit))
    };
    // The finding of a benchmark's own threshold often starts with its title.
    let detail = threshold
        .reason
        .strip_prefix(&threshold.title)
        .and_then(|rest| rest.trim_start_matches(':').strip_prefix(' '));
    Row {
        status: Some((threshold.status.label(), tone)),
        remark: threshold.value(format),
        detail: detail.unwrap_or(threshold.reason).to_owned(),
        name: threshold.title,
        ..Row::default()
    }
}
