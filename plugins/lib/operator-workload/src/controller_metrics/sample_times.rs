//! Decides whether the scrapes were frequent enough to show the peak of a gauge.

/// Tolerates one failed scrape at the default interval.
const MAX_DELAY_MS: u64 = 1800;

pub(super) struct SampleTimes {
    first_ns: u64,
    last_ns: u64,
    longest_gap_ns: u64,
}

impl SampleTimes {
    pub(super) fn new(first_ns: u64) -> Self {
        Self {
            first_ns,
            last_ns: first_ns,
            longest_gap_ns: 0,
        }
    }

    pub(super) fn add(&mut self, time_ns: u64) {
        self.longest_gap_ns = self
            .longest_gap_ns
            .max(time_ns.saturating_sub(self.last_ns));
        self.last_ns = time_ns;
    }

    /// Returns whether a sample was late, or the interval was too long for the measurement.
    pub(super) fn has_gap(&self, interval_ms: u64) -> bool {
        let duration_ms = self.last_ns.saturating_sub(self.first_ns) / 1_000_000;
        let expected_ms = if interval_ms < duration_ms {
            interval_ms
        } else {
            0
        };
        self.longest_gap_ns / 1_000_000 > expected_ms + MAX_DELAY_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_late_samples_and_long_intervals() {
        for (interval_ms, samples_ms, has_gap) in [
            (1000, &[100, 300][..], false),
            (1000, &[100, 2100, 2500], false),
            (1000, &[100, 3100, 3500], true),
            (60_000, &[100, 5000], true),
            (60_000, &[100, 60_100, 70_000], false),
        ] {
            let mut times = SampleTimes::new(0);
            samples_ms.iter().for_each(|ms| times.add(ms * 1_000_000));
            assert_eq!(times.has_gap(interval_ms), has_gap, "{samples_ms:?}");
        }
    }
}
