//! Decides when a search step has failed so clearly that further objects would only add to its backlog.

/// The throughput of a step is that of its last quarter, so the overload must cover this share of the objects.
const MIN_SLOW_RATIO: f64 = 0.25;

/// A threshold on a percentile of the time to readiness, such as `create_to_ready p99 < 2s`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadyThreshold {
    quantile: f64,
    pub(crate) limit_ns: u64,
}

impl ReadyThreshold {
    /// Returns `None` for any other threshold, and for one with labels, a window or an abort.
    pub(crate) fn parse(threshold: &str, ready_name: &str) -> Option<Self> {
        let applies = thresholds::is_on(threshold, ready_name)
            && thresholds::is_upper_bound(threshold)
            && !thresholds::has_options(threshold)
            && !threshold.contains('{');
        applies.then_some(Self {
            quantile: thresholds::quantile(threshold)?,
            limit_ns: (thresholds::latency_bound(threshold)? * 1e9) as u64,
        })
    }

    /// `slow` of the `arrived` objects have exceeded the limit. The threshold must also fail with all `planned` objects.
    pub(crate) fn has_clearly_failed(self, slow: u64, arrived: u64, planned: u64) -> bool {
        let allowed = (1.0 - self.quantile) * planned as f64;
        slow as f64 > allowed.max(MIN_SLOW_RATIO * arrived as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(threshold: &str) -> Option<ReadyThreshold> {
        ReadyThreshold::parse(threshold, "create_to_ready")
    }

    #[test]
    fn applies_only_to_plain_percentiles_of_readiness() {
        let threshold = parse("create_to_ready p99 < 2s").unwrap();
        assert_eq!(threshold.limit_ns, 2_000_000_000);
        for other in [
            "create_to_ready mean < 2s",
            "create_to_ready p99 > 2s",
            "create_to_ready p99 < 2s abort after 1m",
            "create_to_ready{class=small} p99 < 2s",
            "delete_to_gone p99 < 2s",
        ] {
            assert!(parse(other).is_none(), "{other}");
        }
    }

    #[test]
    fn needs_a_quarter_of_the_arrivals_and_a_certain_failure() {
        for (percentile, slow, planned, expected) in [
            ("p99", 25, 1000, false),
            ("p99", 26, 1000, true),
            ("p90", 26, 1000, false),
            ("p50", 50, 100, false),
            ("p50", 51, 100, true),
        ] {
            let threshold = parse(&format!("create_to_ready {percentile} < 2s")).unwrap();
            let has_failed = threshold.has_clearly_failed(slow, 100, planned);
            assert_eq!(has_failed, expected, "{percentile}, {slow} of {planned}");
        }
    }
}
