//! Renders the objects with the highest latencies.

use kperf_report::Report;
use run_result::slowest_objects::{SHOWN, SlowObject};

use super::{
    layout::{Layout, Row, Table},
    number_format,
};

const MAX_PART_CHARS: usize = 24;

pub(super) fn write(report: &Report, out: &mut Layout) {
    let objects = SlowObject::from_report(report);
    let title = match objects.first().and_then(|object| object.part.as_deref()) {
        Some(part) => format!(
            "Slowest objects at {}",
            kperf_text::one_line(part, MAX_PART_CHARS)
        ),
        None => "Slowest objects".to_owned(),
    };
    let rows = objects.iter().take(out.limit(SHOWN)).map(|object| Row {
        remark: format!(
            "{}, from {}",
            object.distribution.replace('_', " "),
            object.start_time()
        ),
        ..Row::new(
            object.title(),
            [object.format_latency(number_format::value)],
        )
    });
    let table = Table::new(&title, &["latency"], rows);
    out.table(&table);
    out.end_block();
}
