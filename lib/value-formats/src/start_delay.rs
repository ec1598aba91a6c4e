//! Bounds a latency from an object's creation that is measured from its first watch event.
//!
//! The object was created between its create request, or that of its owner, and that event. In a burst of creations,
//! the event may arrive so late that the samples are much too short.

use serde::{Deserialize, Serialize};

/// The resolution of an object's own timestamps.
pub const API_RESOLUTION_NS: u64 = 1_000_000_000;
const PERCENTILES: [usize; 5] = [50, 90, 95, 99, 100];

/// Returns the highest possible latency of an object. `api_ns` is the difference of its own timestamps.
pub fn upper_bound_ns(observed_ns: u64, since_request_ns: Option<u64>, api_ns: Option<u64>) -> u64 {
    let api_bound_ns = api_ns.map(|ns| ns.saturating_add(API_RESOLUTION_NS));
    let bounds_ns = since_request_ns.into_iter().chain(api_bound_ns);
    bounds_ns.min().unwrap_or(0).max(observed_ns)
}

/// By how much the statistics of a distribution may be too low.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartDelay {
    pub mean_ns: u64,
    /// For the quantiles up to p50, p90, p95, p99 and the maximum.
    quantiles_ns: [u64; PERCENTILES.len()],
}

impl StartDelay {
    /// Each sample has one upper bound. Returns `None` if the samples are exact.
    pub fn from_bounds(mut samples_ns: Vec<u64>, mut upper_bounds_ns: Vec<u64>) -> Option<Self> {
        samples_ns.sort_unstable();
        upper_bounds_ns.sort_unstable();
        let count = samples_ns.len();
        let ranked = upper_bounds_ns.iter().zip(&samples_ns);
        let delays_ns = ranked.map(|(upper_ns, sample_ns)| upper_ns.saturating_sub(*sample_ns));
        let total_ns = delays_ns.clone().fold(0, u64::saturating_add);
        (total_ns > 0).then(|| Self {
            mean_ns: total_ns.div_ceil(count as u64),
            quantiles_ns: PERCENTILES.map(|percent| {
                let rank = (count * percent).div_ceil(100);
                delays_ns.clone().take(rank).max().unwrap_or(0)
            }),
        })
    }

    pub fn quantile_ns(&self, quantile: f64) -> u64 {
        let mut bands = PERCENTILES.into_iter().zip(self.quantiles_ns);
        let band = bands.find(|(percent, _)| quantile <= *percent as f64 / 100.0);
        band.map_or(0, |(_, ns)| ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_late_event_does_not_affect_the_median() {
        let mut upper_bounds_ns = vec![51; 100];
        upper_bounds_ns[0] = 951;
        let delay = StartDelay::from_bounds(vec![50; 100], upper_bounds_ns).unwrap();
        assert_eq!(
            [0.5, 0.99, 0.999].map(|quantile| delay.quantile_ns(quantile)),
            [1, 1, 901]
        );
        assert_eq!(delay.mean_ns, 10);
        assert_eq!(StartDelay::from_bounds(vec![5], vec![5]), None);
    }

    #[test]
    fn bound_uses_the_request_and_the_timestamps() {
        let queued_ns = Some(9 * API_RESOLUTION_NS);
        assert_eq!(upper_bound_ns(50, queued_ns, Some(0)), API_RESOLUTION_NS);
        assert_eq!(upper_bound_ns(50, Some(60), Some(0)), 60);
        assert_eq!(upper_bound_ns(50, None, Some(0)), API_RESOLUTION_NS);
        assert_eq!(upper_bound_ns(50, None, queued_ns), 10 * API_RESOLUTION_NS);
    }
}
