//! The times in which a load received no successful response, within a phase and across phases.

use std::time::Duration;

use kperf_engine::phase_result::{PhaseResult, counter};
use kperf_report::Metric;

use crate::names::metric;

/// Returns the maximum time of a phase without a successful response.
pub(super) fn max_gap(result: &PhaseResult) -> Option<Duration> {
    // A gap of the whole load is a gap of every shard.
    let gap = result.shards.iter().map(|shard| shard.max_gap).min()?;
    let sent = result.counters.get(counter::SENT).copied().unwrap_or(0);
    let watches = result.shards.iter().map(|shard| shard.held_watches);
    let started: u64 = watches.clone().map(|usage| usage.started).sum();
    let opened: u64 = watches.clone().map(|usage| usage.opened).sum();
    let follow_ups: u64 = result
        .series
        .iter()
        .filter_map(|series| series.counters.get(counter::FOLLOW_UP_STEPS))
        .sum();
    if opened == 0 || sent > started + follow_ups {
        return Some(gap);
    }
    // A held watch has only one response, so only the time in which it was not open counts. The downtime includes the
    // response times of its later attempts.
    let opening_ns = result
        .series
        .iter()
        .map(|series| series.response_time.max())
        .max()?;
    // A watch that was never accepted shows no outage of the others.
    let downtime: Duration = watches
        .map(|usage| usage.downtime.saturating_sub(usage.unopened_time))
        .sum();
    Some(gap.min(Duration::from_nanos(opening_ns).max(downtime.div_f64(opened as f64))))
}

/// The time since the last successful response of a load, at the end of its latest phase.
#[derive(Debug, Default)]
pub struct OpenGap(Option<Duration>);

impl OpenGap {
    /// Adds the load's next phase. Returns the whole length of the gap at its start, unless it is the first phase.
    pub fn advance(&mut self, result: &PhaseResult) -> Option<Metric> {
        let max_gap = max_gap(result)?;
        let shards = result.shards.iter();
        let first_success = shards.clone().filter_map(|shard| shard.first_success).min();
        let final_gap = shards.map(|shard| shard.final_gap).min()?.min(max_gap);
        let initial_gap = first_success.unwrap_or(max_gap).min(max_gap);
        let continued = self.0.map(|earlier| earlier + initial_gap);
        self.0 = match first_success {
            None => continued.or(Some(final_gap)),
            Some(_) => Some(final_gap),
        };
        continued.map(|gap| Metric::new(metric::CONTINUED_GAP, gap.as_secs_f64(), "seconds"))
    }
}
