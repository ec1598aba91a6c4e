//! Evaluates a window on the intervals of a stored or merged report. These have counts, but no histograms.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
    time::{Duration, UNIX_EPOCH},
};

use kperf_engine::{
    histogram::TimeHistogram,
    phase_result::{Counters, Interval, Series, counter},
};
use kperf_report::{self as report, Report, Threshold};
use run_result::rates::{is_concurrent, measured};

use self::workflows::{StoredWorkflows, UncountedFailures};
use super::Monitor;
use crate::{
    descriptor::host_metrics::{self, Source},
    interval_state,
    threshold::{SeriesKind, ThresholdSpec},
};

mod workflows;

/// Larger counts are not plausible. The limit keeps the sums over an edited report from overflowing.
const MAX_COUNT: u64 = 1 << 40;
/// The load of a stored report has already ended.
const CAN_ABORT: bool = false;

/// Evaluates a threshold with options, and adds its findings to the report.
pub(crate) fn evaluate_stored_intervals(report: &mut Report, spec: &ThresholdSpec) -> Threshold {
    let lack = interval_problem(report, spec)
        .map(|lack| format!("{lack}; remove the window, or pass the threshold to the run"));
    if let Some(problem) = spec.stored_window_problem().map(str::to_owned).or(lack) {
        return not_evaluated(report, spec, problem);
    }
    // Iterations may have failed at an unknown time, so both extremes must agree. Only the second replay keeps its findings.
    let earlier_findings = report.findings.len();
    let with_early_failures = replay(report, spec, UncountedFailures::Earliest);
    report.findings.truncate(earlier_findings);
    let result = replay(report, spec, UncountedFailures::Latest);
    let decision = |result: &Threshold| (result.passed, result.measured.is_some());
    if decision(&result) == decision(&with_early_failures) {
        return result;
    }
    report.findings.truncate(earlier_findings);
    let reason = "the intervals of the report do not show whether iterations failed during the ramp-up; repeat the run";
    not_evaluated(report, spec, reason.to_owned())
}

/// Returns the reason why the report's intervals cannot fill the windows of the threshold.
fn interval_problem(report: &Report, spec: &ThresholdSpec) -> Option<&'static str> {
    let window = spec.options.window.unwrap_or(Duration::MAX);
    let median = planned_length(report);
    let has_concurrent_loads = has_concurrent_loads(report);
    let resolutions = resolutions(report);
    let is_longer = |length: &Duration| length.saturating_sub(*length / 10) > window;
    let differs = |a: Duration, b: Duration| a.abs_diff(b) > a.min(b) / 2;
    match median {
        None => Some(
            "the report has no intervals, as after a merge of runs that did not start together",
        ),
        Some(_) if has_requests_without_intervals(report, spec) => {
            Some("the report has no intervals for some of the requests")
        }
        Some(length) if is_longer(&length) || resolutions.iter().any(is_longer) => {
            Some("the intervals of the report are longer than the window")
        }
        Some(length)
            if has_concurrent_loads && resolutions.iter().any(|own| differs(*own, length)) =>
        {
            Some("the intervals of the concurrent loads were stored at different resolutions")
        }
        Some(_) => None,
    }
}

fn not_evaluated(report: &Report, spec: &ThresholdSpec, reason: String) -> Threshold {
    Threshold {
        measured: None,
        passed: false,
        reason,
        cause: None,
        ..spec.evaluate(&spec.scope(report)).to_threshold()
    }
}

/// Passes all intervals to a new monitor, and adds its findings to the report.
fn replay(report: &mut Report, spec: &ThresholdSpec, failures: UncountedFailures) -> Threshold {
    let window = spec.options.window.unwrap_or(Duration::MAX);
    let median = planned_length(report);
    // Requests that were in flight for a whole window, yet have a shorter latency, are held watches.
    let kind_of = |name: &str| {
        let is_fast = |series: &report::Series| {
            series.name == name && Duration::from_nanos(series.response_time.max_ns) < window
        };
        if report.series.iter().any(is_fast) {
            SeriesKind::Watch { is_held: true }
        } else {
            SeriesKind::Other
        }
    };
    let mut monitor = Monitor::new(slice::from_ref(spec), median.unwrap_or_default());
    let mut workflows = StoredWorkflows::new(report, failures);
    if has_concurrent_loads(report) {
        replay_concurrent_loads(report, &mut monitor, &mut workflows, &kind_of);
    } else {
        for stored in &report.intervals {
            monitor.observe(
                &interval(stored, report, &mut workflows),
                &kind_of,
                CAN_ABORT,
            );
        }
    }
    let earlier = report.thresholds.len();
    monitor.finish(report);
    let result = report.thresholds.split_off(earlier).pop();
    result.unwrap_or_else(|| spec.evaluate(&spec.scope(report)).to_threshold())
}

/// Returns the usual length of an interval or, if all phases were shorter, the maximum.
pub(crate) fn planned_length(report: &Report) -> Option<Duration> {
    let lengths = report.intervals.iter().map(|stored| stored.length_ns);
    median_length(report.intervals.iter()).or(lengths.max().map(Duration::from_nanos))
}

/// Ignores the last intervals of the phases, which are the majority in a run with many short bulks.
fn median_length<'a>(intervals: impl Iterator<Item = &'a report::Interval>) -> Option<Duration> {
    let mut lengths: Vec<u64> = intervals
        .filter(|stored| !is_drained(stored))
        .map(|stored| stored.length_ns)
        .collect();
    lengths.sort_unstable();
    lengths
        .get(lengths.len() / 2)
        .copied()
        .map(Duration::from_nanos)
}

/// True if the load has sent its last request, and has no request in flight.
fn is_drained(stored: &report::Interval) -> bool {
    let in_flight = stored.counters.get(interval_state::IN_FLIGHT);
    interval_state::has_stopped_sending(stored) && in_flight.is_none_or(|count| *count == 0)
}

/// The loads of a benchmark are not marked as concurrent, but may overlap.
fn has_concurrent_loads(report: &Report) -> bool {
    run_result::is_benchmark(report) || report.phases.iter().any(is_concurrent)
}

/// Large runner groups have no intervals.
fn has_requests_without_intervals(report: &Report, spec: &ThresholdSpec) -> bool {
    let with_intervals = BTreeSet::from_iter(report.intervals.iter().map(|stored| &stored.phase));
    let is_selected = |series: &report::Series| {
        series.sent > 0 && spec.selected_name().is_none_or(|name| name == series.name)
    };
    measured::phases(&report.phases)
        .filter(|phase| {
            phase.counter(interval_state::WITHOUT_INTERVALS) > 0
                || !with_intervals.contains(&phase.name)
        })
        .filter(|phase| spec.load().is_none_or(|load| load == phase.name))
        .any(|phase| phase.series.iter().any(is_selected))
}

/// Returns the length of each phase's intervals. Each load of a long run is downsampled separately, by a power of two.
fn resolutions(report: &Report) -> Vec<Duration> {
    report
        .phases
        .iter()
        .filter_map(|phase| {
            let intervals = report
                .intervals
                .iter()
                .filter(|stored| stored.phase == phase.name);
            // The last interval is shorter.
            median_length(intervals.rev().skip(1))
        })
        .collect()
}

/// Passes the intervals to the monitor as the run did: each phase is a load, and an interval arrives when it ends.
fn replay_concurrent_loads(
    report: &Report,
    monitor: &mut Monitor,
    workflows: &mut StoredWorkflows,
    kind_of: &dyn Fn(&str) -> SeriesKind,
) {
    let end_us = |stored: &report::Interval| {
        stored
            .start_unix_us
            .saturating_add(stored.length_ns / 1_000)
    };
    let mut intervals = Vec::from_iter(&report.intervals);
    intervals.sort_by_key(|stored| stored.start_unix_us);
    let mut unstarted = intervals.clone().into_iter().peekable();
    intervals.sort_by_key(|stored| end_us(stored));
    let last_indices: BTreeMap<&String, usize> = intervals
        .iter()
        .map(|stored| &stored.phase)
        .zip(0..)
        .collect();
    let mut loads = BTreeMap::new();
    for (index, stored) in intervals.iter().enumerate() {
        while let Some(started) = unstarted.next_if(|next| next.start_unix_us < end_us(stored)) {
            loads
                .entry(&started.phase)
                .or_insert_with(|| monitor.start_load());
        }
        let load = *loads
            .entry(&stored.phase)
            .or_insert_with(|| monitor.start_load());
        let interval = interval(stored, report, workflows);
        monitor.observe_load(load, &interval, kind_of, CAN_ABORT);
        // Another bulk of the same name may follow much later.
        if is_drained(stored) || index == last_indices[&stored.phase] {
            loads.remove(&stored.phase);
            monitor.end_load(load, kind_of, CAN_ABORT);
        }
    }
}

/// Converts the intervals of a report to those of the engine.
pub(crate) fn restore_intervals(report: &Report) -> Vec<Interval> {
    let mut workflows = StoredWorkflows::new(report, UncountedFailures::Latest);
    let intervals = report.intervals.iter();
    intervals
        .map(|stored| interval(stored, report, &mut workflows))
        .collect()
}

fn interval(
    stored: &report::Interval,
    report: &Report,
    workflows: &mut StoredWorkflows,
) -> Interval {
    let series = stored.series.iter().map(|series| Series {
        sent: series.sent.min(MAX_COUNT),
        succeeded: series.succeeded.min(MAX_COUNT),
        failed: series.failed.min(MAX_COUNT),
        received_bytes: series.received_bytes.min(MAX_COUNT),
        errors: series
            .errors
            .iter()
            .map(|(class, count)| (class.clone(), MAX_COUNT.min(*count)))
            .collect(),
        counters: parse_counters(&series.counters),
        service_time: with_min_and_mean(&series.service_time),
        ..Series::empty(&series.name)
    });
    let in_flight = stored.counters.get(interval_state::IN_FLIGHT);
    let mut interval = Interval {
        phase: stored.phase.clone(),
        index: stored.index,
        start: UNIX_EPOCH + Duration::from_micros(stored.start_unix_us),
        length: Duration::from_nanos(stored.length_ns),
        sending: interval_state::sending_time(stored),
        state: interval_state::from_counts(&stored.counters),
        series: series.collect(),
        workflows: Vec::new(),
        counters: parse_counters(&stored.counters),
        in_flight: in_flight.copied().unwrap_or(0),
        max_send_lag: Duration::ZERO,
    };
    if report
        .phases
        .iter()
        .any(|phase| phase.is_bulk() && phase.name == stored.phase)
    {
        interval_state::set_bulk_arrivals(&mut interval, !is_drained(stored));
    }
    interval.workflows = workflows.advance(stored, &interval);
    interval
}

/// Returns two samples with the minimum and the mean of `times`. The windows of a rate need only these statistics.
fn with_min_and_mean(times: &report::Histogram) -> TimeHistogram {
    let mirrored_ns = (2.0 * times.mean_ns - times.min_ns as f64) as u64;
    [times.min_ns, mirrored_ns]
        .into_iter()
        .filter(|_| times.count > 0)
        .collect()
}

/// Converts stored counters to those of the engine. Drops unknown names.
pub fn parse_counters(stored: &report::Counts) -> Counters {
    let known = stored.iter().filter_map(|(name, count)| {
        let status = counter::by_status(name);
        let name =
            status.or_else(|| host_metrics::names(Source::Load).find(|known| known == name))?;
        Some((name, MAX_COUNT.min(*count)))
    });
    known.collect()
}
