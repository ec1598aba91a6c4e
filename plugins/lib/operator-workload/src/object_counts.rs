//! Reports how many objects of a stage were written, had reached its goal, and were pending over time.

use kperf_sdk::{benchmark::prelude::*, report::labels};
use run_result::time_series::{DOCUMENT_NAME, Point, TimeSeries, Timeline};

use crate::stage::{Write, WrittenObject};

const STEPS: u64 = 60;

/// `start_unix_us` is the origin of the run's clock.
pub(crate) fn report(write: Write, objects: &[WrittenObject], start_unix_us: u64) {
    let sent = Vec::from_iter(objects.iter().map(|object| object.sent_ns));
    let stamps = objects.iter().filter_map(WrittenObject::stamp);
    let reached = Vec::from_iter(stamps.map(|stamp| stamp.received_ns));
    let Some(&first_ns) = sent.iter().min() else {
        return;
    };
    let step_ns = run::now_ns().saturating_sub(first_ns) / STEPS + 1;
    let states = [&format!("{}d", write.verb()), write.goal(), "pending"];
    let mut timeline = Timeline::default();
    timeline.series.extend(states.map(|state| TimeSeries {
        name: "objects".to_owned(),
        labels: labels([("state", state)]),
        unit: "count".to_owned(),
        ..TimeSeries::default()
    }));
    for at_ns in (0..=STEPS).map(|step| first_ns + step * step_ns) {
        let count = |times: &[u64]| times.iter().filter(|ns| **ns < at_ns).count();
        let (sent, reached) = (count(&sent), count(&reached));
        let counts = [sent, reached, sent.saturating_sub(reached)];
        let end = start_unix_us as f64 / 1e6 + at_ns as f64 / 1e9;
        for (series, count) in timeline.series.iter_mut().zip(counts) {
            let start = series.points.last().map_or(end, |point| point.end);
            series.push(Point::new(start, end, count as f64));
        }
    }
    let text = serde_json::to_string(&timeline).unwrap_or_default();
    run::report_document(DOCUMENT_NAME, &[], &text);
}
