//! The duration of a run's measured work.

use kperf_report::{Phase, Report};
use run_result::{
    is_benchmark,
    rates::{measured, total_length_ns},
};

use crate::descriptor::{MetricRole, with_role};

/// Excludes the start of the plugin, the set-up and the cleanup. Includes the waits between and after the measured phases,
/// because a benchmark waits for its objects there.
pub(super) fn measured_seconds(report: &Report) -> f64 {
    let seconds = |ns: u64| ns as f64 / 1e9;
    let unmeasured = report
        .phases
        .iter()
        .filter(|phase| measured::is_setup(phase));
    if !is_benchmark(report) {
        return seconds(report.length_ns.saturating_sub(total_length_ns(unmeasured)));
    }
    let offset =
        |phase: &Phase| phase.start_unix_us.saturating_sub(report.start_unix_us) as f64 / 1e6;
    let starts = || measured::phases(&report.phases).map(offset);
    let last_start = starts().reduce(f64::max).unwrap_or(f64::INFINITY);
    let cleanup = unmeasured
        .clone()
        .map(offset)
        .filter(|start| *start > last_start);
    let end = cleanup.fold(seconds(report.length_ns), f64::min);

    // A benchmark may clean up between its jobs, and wait for all objects after the last job.
    let values = |role| with_role(report, role).map(|metric| metric.value);
    let jobs = values(MetricRole::WorkStart).zip(values(MetricRole::WorkDuration));
    if let Some(last_end) = jobs
        .map(|(start, elapsed)| start + elapsed)
        .reduce(f64::max)
    {
        return values(MetricRole::WorkDuration).sum::<f64>() + (end - last_end).max(0.0);
    }
    let setup_ends = unmeasured.map(|phase| offset(phase) + seconds(phase.length_ns));
    let start = starts().reduce(f64::min).or(setup_ends.reduce(f64::max));
    (end - start.unwrap_or(0.0)).max(0.0)
}
