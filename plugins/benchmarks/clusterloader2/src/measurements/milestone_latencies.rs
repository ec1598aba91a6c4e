//! Computes latencies between two milestones of tracked objects.

use kperf_sdk::benchmark::prelude::*;

/// Returns the latencies of objects that have both receive timestamps. Events that arrived together are skipped,
/// because the latency between them is unknown.
pub(super) fn from_receive_times(stamps: &[Vec<u64>], from: usize, to: usize) -> Vec<u64> {
    let pairs = timestamp_pairs(stamps, from, to).filter(|(from, to)| from != to);
    pairs.map(|(from, to)| to.saturating_sub(from)).collect()
}

/// Returns the latencies of objects that have both API timestamps. These have a resolution of one second and are often
/// equal.
pub(super) fn from_api_timestamps(stamps: &[Vec<u64>], from: usize, to: usize) -> Vec<u64> {
    let pairs = timestamp_pairs(stamps, from, to);
    pairs.map(|(from, to)| to.saturating_sub(from)).collect()
}

fn timestamp_pairs(
    stamps: &[Vec<u64>],
    from: usize,
    to: usize,
) -> impl Iterator<Item = (u64, u64)> {
    let timestamp = |stamps: &[u64], index: usize| stamps.get(index).copied().filter(|ns| *ns > 0);
    stamps
        .iter()
        .filter_map(move |stamps| Some((timestamp(stamps, from)?, timestamp(stamps, to)?)))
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
        assert_eq!(from_receive_times(&stamps, 0, 1), [4]);
        assert_eq!(from_receive_times(&stamps, 0, 2), [15, 15]);
    }
}
