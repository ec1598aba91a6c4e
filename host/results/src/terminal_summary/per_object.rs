//! Renders what one object costs its controller.

use kperf_report::Report;
use run_result::per_object::{PerObject, REQUESTS_TITLE};

use super::{
    layout::{Layout, Row, Table, Tone},
    number_format,
};

const MAX_ROWS: usize = 12;

pub(super) fn write(report: &Report, out: &mut Layout) {
    let costs = PerObject::from_report(report);
    let totals = costs.totals(number_format::value).into_iter();
    let totals = Vec::from_iter(totals.map(|cost| format!("{} {}", cost.text, cost.name)));
    if totals.is_empty() {
        return;
    }
    let step = costs.step().map(|step| format!(" at {step}"));
    out.heading("Per object");
    let line = totals.join(", ") + &step.unwrap_or_default();
    out.paragraph(&line, Tone::Plain);
    out.end_block();
    let requests = costs.requests(number_format::value).into_iter();
    let rows = requests.map(|cost| Row {
        remark: cost.errors,
        ..Row::new(cost.name, [cost.text])
    });
    let table = Table::new(REQUESTS_TITLE, &["per object"], rows);
    out.limited_table(table, MAX_ROWS);
}
