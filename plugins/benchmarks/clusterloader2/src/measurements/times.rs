//! Times between two moments of objects.

use kperf_sdk::benchmark::prelude::*;

/// Times of objects that have both moments. If both were received at once, the time between them is unknown.
pub(super) fn between(stamps: &[Vec<u64>], from: usize, to: usize) -> Vec<u64> {
    let moments = both(stamps, from, to).filter(|(from, to)| from != to);
    moments.map(|(from, to)| to.saturating_sub(from)).collect()
}

/// The same by the API's own times, which are whole seconds and often equal.
pub(super) fn by_api(stamps: &[Vec<u64>], from: usize, to: usize) -> Vec<u64> {
    let moments = both(stamps, from, to);
    moments.map(|(from, to)| to.saturating_sub(from)).collect()
}

fn both(stamps: &[Vec<u64>], from: usize, to: usize) -> impl Iterator<Item = (u64, u64)> {
    let moment = |stamps: &[u64], at: usize| stamps.get(at).copied().filter(|ns| *ns > 0);
    let all = stamps.iter();
    all.filter_map(move |stamps| Some((moment(stamps, from)?, moment(stamps, to)?)))
}

/// When the event of a stamp was received; 0 if the watch had been interrupted, as it then says nothing about the
/// moment itself.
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
