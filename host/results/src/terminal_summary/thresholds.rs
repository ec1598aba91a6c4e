//! Renders the thresholds: one row for each, with its status and the measured value.

use kperf_report::{Report, Threshold};
use kperf_text::Amount;
use run_result::{ThresholdStatus, comparison::threshold_title};

use super::{
    layout::{Layout, Row, Table, Tone},
    number_format,
};

const MAX_ROWS: usize = 20;

/// Lists the failed thresholds first.
pub(super) fn write(report: &Report, out: &mut Layout) {
    let mut thresholds: Vec<_> = report
        .thresholds
        .iter()
        .map(|threshold| (threshold, ThresholdStatus::of(threshold, report)))
        .collect();
    thresholds.sort_by_key(|(_, status)| *status);
    let rows = thresholds
        .into_iter()
        .map(|(threshold, status)| row(threshold, status, report));
    let table = Table::new("Thresholds", &[], rows);
    out.limited_table(table, MAX_ROWS);
}

fn row(threshold: &Threshold, status: ThresholdStatus, report: &Report) -> Row {
    let tone = match status {
        ThresholdStatus::Failed => Tone::Bad,
        ThresholdStatus::NotEvaluated => Tone::Caution,
        ThresholdStatus::Passed => Tone::Good,
    };
    let measured = threshold.measured.map(|measured| {
        number_format::amount(&Amount::distinct_from(
            measured,
            threshold.limit,
            &threshold.unit,
        ))
    });
    Row {
        status: Some((status.label(), tone)),
        name: threshold_title(threshold, report),
        remark: measured.unwrap_or_else(|| run_result::missing_value(threshold).to_owned()),
        detail: threshold.reason.clone(),
        ..Row::default()
    }
}
