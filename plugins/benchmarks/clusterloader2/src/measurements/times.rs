//! Computes latencies between two milestones of tracked objects.

use kperf_sdk::benchmark::prelude::*;

/// Returns the latencies of objects that have both receive timestamps. Events that arrived together are skipped,
/// because the latency between them is unknown.
pub(super) fn between(stamps: &[Vec<u64>], from: usize, to: usize) -> Vec<u64> {
    let moments = both(stamps, from, to).filter(|(from, to)| from != to);
    moments.map(|(from, to)| to.saturating_sub(from)).collect()
}

/// Returns the latencies of objects that have both API timestamps. These have a resolution of one second and are often
/// equal.
pub(super) fn by_api(stamps: &[Vec<u64>], from: usize, to: usize) -> Vec<u64> {
    let moments = both(stamps, from, to);
    moments.map(|(from, to)| to.saturating_sub(from)).collect()
}

fn both(stamps: &[Vec<u64>], from: usize, to: usize) -> impl Iterator<Item = (u64, u64)> {
    let moment = |stamps: &[u64], at: usize| stamps.get(at).copied().filter(|ns| *ns > 0);
    let all = stamps.iter();
    all.filter_map(move |stamps| Some((moment(stamps, from)?, moment(stamps, to)?)))
}

/// Returns the receive time of a stamp's event. Returns 0 if the watch had been interrupted, because the receive time
/// then does not show when the change happened.
pub(super) fn exact(stamp: &Stamp) -> u64 {
    if stamp.exact { stamp.received_ns } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_objects_with_both_moments_count() {
        let stamps = [vec![5, 9, 20], vec![5, 0, 20], vec![7]];
        assert_eq!(between(&stamps, 0, 1), [4]);
        assert_eq!(between(&stamps, 0, 2), [15, 15]);
    }
}
