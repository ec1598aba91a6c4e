//! Computes latencies between two milestones of tracked objects.

use kperf_sdk::benchmark::prelude::*;
use workload::receive_time::{ReceiveTime, latency_ns};

/// Returns the latencies of objects that have both receive timestamps. Events that arrived together are skipped,
/// because the latency between them is unknown.
pub(super) fn from_receive_times(
    objects: &[Vec<Option<ReceiveTime>>],
    from: usize,
    to: usize,
) -> Vec<u64> {
    objects
        .iter()
        .filter_map(|times| latency_ns(times, from, to))
        .collect()
}

/// Returns the latencies of objects that have both API timestamps. These have a resolution of one second and are often
/// equal.
pub(super) fn from_api_timestamps(stamps: &[Vec<u64>], from: usize, to: usize) -> Vec<u64> {
    let timestamp = |stamps: &[u64], index: usize| stamps.get(index).copied().filter(|ns| *ns > 0);
    stamps
        .iter()
        .filter_map(|stamps| Some(timestamp(stamps, to)?.saturating_sub(timestamp(stamps, from)?)))
        .collect()
}

/// Returns the receive time of a stamp's event. Returns 0 if the watch had been interrupted, because the receive time
/// then does not show when the change happened.
pub(super) fn exact_receive_ns(stamp: &Stamp) -> u64 {
    if stamp.exact { stamp.received_ns } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_objects_with_missing_timestamps() {
        let stamps = [vec![5, 9, 20], vec![5, 0, 20], vec![7]];
        assert_eq!(from_api_timestamps(&stamps, 0, 1), [4]);
        assert_eq!(from_api_timestamps(&stamps, 0, 2), [15, 15]);
    }
}
