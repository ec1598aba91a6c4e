//! Detects stalls: periods in which requests were pending but the server sent almost no responses.

use kperf_sdk::report::{Interval, Report};

use crate::{intervals_by_load::split_bulks, rate_plan::RatePlan};

/// An interval with less than this fraction of the median response count is part of a stall.
const STALL_RATIO: f64 = 0.1;
/// Phases with a lower median response count per interval are skipped, because an empty interval could be random
/// variation.
const MIN_MEDIAN_RESPONSES: u64 = 10;
/// Maximum gap between intervals that count as adjacent.
const MAX_GAP_SECONDS: f64 = 0.1;
/// Shorter intervals are ignored.
const MIN_INTERVAL_SECONDS: f64 = 0.5;

/// A time range, in seconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Span {
    pub(crate) start: f64,
    pub(crate) end: f64,
}

impl Span {
    /// Returns the range of a phase or an interval of `report`.
    pub(crate) fn of(report: &Report, start_unix_us: u64, length_ns: u64) -> Self {
        let start = start_unix_us.saturating_sub(report.start_unix_us) as f64 / 1e6;
        let end = start + length_ns as f64 / 1e9;
        Self { start, end }
    }

    pub(crate) fn midpoint(&self) -> f64 {
        self.start.midpoint(self.end)
    }

    pub(crate) fn seconds(&self) -> f64 {
        self.end - self.start
    }
}

/// Estimates how many seconds of an interval were stalled, from its response count relative to the median.
fn idle_seconds(interval: &Interval, median: u64) -> f64 {
    let ratio = response_count(interval) as f64 / median.max(1) as f64;
    (1.0 - ratio.min(1.0)) * interval.length_ns as f64 / 1e9
}

/// Returns the maximum response time in an interval, in seconds.
fn max_latency_seconds(interval: &Interval) -> f64 {
    let series = interval.series.iter();
    let max_ns = series.map(|series| series.response_time.max_ns).max();
    max_ns.unwrap_or(0) as f64 / 1e9
}

fn response_count(interval: &Interval) -> u64 {
    let series = interval.series.iter();
    series.map(|series| series.succeeded + series.failed).sum()
}

/// Returns true if an interval had pending requests, but only a small fraction of the `expected` responses.
fn is_stalled(interval: &Interval, expected: u64) -> bool {
    let count = |name: &str| interval.counters.get(name).copied().unwrap_or(0);
    // `intended` counts the requests that were due in the interval.
    let has_pending_requests = count("intended") + count("in_flight") > 0;
    let seconds = interval.length_ns as f64 / 1e9;
    has_pending_requests
        && seconds >= MIN_INTERVAL_SECONDS
        && expected >= MIN_MEDIAN_RESPONSES
        && (response_count(interval) as f64) < STALL_RATIO * expected as f64
}

/// Joins adjacent stalled intervals into one stall, and estimates its start and its end from the neighbouring intervals.
pub(crate) fn detect(report: &Report) -> Vec<Span> {
    let mut stalls: Vec<Span> = Vec::new();
    // A bulk operation has no steady rate from which a stall would differ.
    let (_, intervals) = split_bulks(report);
    for phase_intervals in intervals.chunk_by(|interval, next| interval.phase == next.phase) {
        let mut counts: Vec<u64> = phase_intervals
            .iter()
            .copied()
            .map(response_count)
            .collect();
        counts.sort_unstable();
        let median = counts.get(counts.len() / 2).copied().unwrap_or(0);
        if median < MIN_MEDIAN_RESPONSES {
            continue;
        }
        let name = phase_intervals.first().map(|interval| &interval.phase);
        let plan = report
            .phases
            .iter()
            .find(|phase| Some(&phase.name) == name)
            .and_then(RatePlan::from_phase);
        // The low rates of a ramp are not stalls.
        let expected = |interval: &Interval| {
            let planned = plan
                .as_ref()
                .map(|plan| plan.count_in(plan.span_of(interval)) as u64);
            median.min(planned.unwrap_or(median))
        };
        // Skip the start of the phase, before the first responses have arrived.
        let active_intervals = phase_intervals
            .iter()
            .enumerate()
            .skip_while(|(_, interval)| response_count(interval) == 0);
        for (index, interval) in active_intervals {
            if !is_stalled(interval, expected(interval)) {
                continue;
            }
            let Span { start, end } = Span::of(report, interval.start_unix_us, interval.length_ns);
            match stalls.last_mut() {
                Some(last) if start - last.end < MAX_GAP_SECONDS => last.end = end,
                _ => {
                    // The stall started during the previous interval.
                    let previous = index
                        .checked_sub(1)
                        .and_then(|index| phase_intervals.get(index));
                    let lead_seconds =
                        previous.map_or(0.0, |interval| idle_seconds(interval, expected(interval)));
                    let start = start - lead_seconds;
                    stalls.push(Span { start, end });
                }
            }
            // The stall ended during the next interval. The maximum response time in that interval belongs to a request
            // that waited for the whole stall.
            if let (Some(stall), Some(next)) = (stalls.last_mut(), phase_intervals.get(index + 1)) {
                let latest = end + next.length_ns as f64 / 1e9;
                stall.end = (stall.start + max_latency_seconds(next))
                    .max(end)
                    .min(latest);
            }
        }
    }
    stalls
}
