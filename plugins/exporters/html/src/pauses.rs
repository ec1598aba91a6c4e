//! Detects stalls: periods in which requests were pending but the server sent almost no responses.

use kperf_sdk::report::{Interval, Report};

/// An interval with less than this fraction of the median response count is part of a stall.
const FEW: f64 = 0.1;
/// Phases with a lower median response count per interval are skipped, because an empty interval could be random
/// variation.
const LEAST_USUAL: u64 = 10;
/// Maximum gap between intervals that count as adjacent.
const NEXT_SECONDS: f64 = 0.1;
/// Shorter intervals are ignored.
const LEAST_SECONDS: f64 = 0.5;

/// A time range, in seconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Span {
    pub(crate) begin: f64,
    pub(crate) end: f64,
}

impl Span {
    pub(crate) fn seconds(&self) -> f64 {
        self.end - self.begin
    }
}

/// Estimates how many seconds of an interval were stalled, from its response count relative to the median.
fn idle_seconds(interval: &Interval, usual: u64) -> f64 {
    let share = answers(interval) as f64 / usual.max(1) as f64;
    (1.0 - share.min(1.0)) * interval.length_ns as f64 / 1e9
}

/// Returns the maximum response time in an interval, in seconds.
fn longest(interval: &Interval) -> f64 {
    let series = interval.series.iter();
    let longest_ns = series.map(|one| one.response_time.max_ns).max();
    longest_ns.unwrap_or(0) as f64 / 1e9
}

fn answers(interval: &Interval) -> u64 {
    let series = interval.series.iter();
    series.map(|one| one.succeeded + one.failed).sum()
}

pub(crate) fn of(report: &Report) -> Vec<Span> {
    let mut pauses: Vec<Span> = Vec::new();
    for phase in report
        .intervals
        .chunk_by(|one, next| one.phase == next.phase)
    {
        let mut counts: Vec<u64> = phase.iter().map(answers).collect();
        counts.sort_unstable();
        let usual = counts.get(counts.len() / 2).copied().unwrap_or(0);
        if usual < LEAST_USUAL {
            continue;
        }
        // Skip the start of the phase, before the first responses have arrived.
        let mut numbered = phase.iter().enumerate();
        let answered = numbered.by_ref().skip_while(|(_, one)| answers(one) == 0);
        for (number, interval) in answered {
            let count = |name: &str| interval.counters.get(name).copied().unwrap_or(0);
            let seconds = interval.length_ns as f64 / 1e9;
            let some_wait = count("intended") + count("in_flight") > 0;
            let is_pause = some_wait && (answers(interval) as f64) < FEW * usual as f64;
            if !is_pause || seconds < LEAST_SECONDS {
                continue;
            }
            let begin = interval.start_unix_us.saturating_sub(report.start_unix_us) as f64 / 1e6;
            let end = begin + seconds;
            match pauses.last_mut() {
                Some(last) if begin - last.end < NEXT_SECONDS => last.end = end,
                _ => {
                    // The stall started during the previous interval.
                    let before = number.checked_sub(1).and_then(|number| phase.get(number));
                    let earlier = before.map_or(0.0, |one| idle_seconds(one, usual));
                    let begin = begin - earlier;
                    pauses.push(Span { begin, end });
                }
            }
            // The stall ended during the next interval. The maximum response time in that interval belongs to a request
            // that waited for the whole stall.
            if let (Some(pause), Some(next)) = (pauses.last_mut(), phase.get(number + 1)) {
                let latest = end + next.length_ns as f64 / 1e9;
                pause.end = (pause.begin + longest(next)).max(end).min(latest);
            }
        }
    }
    pauses
}
