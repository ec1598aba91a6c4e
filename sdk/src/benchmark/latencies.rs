//! Builds the latency samples of objects from their timestamps.

use super::tracking::{
    LatencySample, LatencySamples, LatencyThreshold, ObjectRecord, Statistic, Timestamp, Tracker,
};

impl Tracker {
    /// Returns the [records](Self::records) of all objects, including deleted objects, in the order first seen.
    pub fn all_records(&self) -> impl Iterator<Item = ObjectRecord> {
        let mut offset = 0;
        let pages = std::iter::from_fn(move || {
            let page = self.records(offset);
            offset += page.len() as u64;
            (!page.is_empty()).then_some(page)
        });
        pages.flatten()
    }
}

impl ObjectRecord {
    /// Returns the object's place on the time axis of [`report_latencies_by_arrival`](super::tracking::report_latencies_by_arrival):
    /// when the run requested it, or else when it reached its first milestone.
    pub fn arrival_ns(&self) -> u64 {
        let reached = self.timestamps.iter().filter(|stamp| stamp.is_reached());
        match self.sent_ns {
            0 => reached.map(|stamp| stamp.received_ns).min().unwrap_or(0),
            sent_ns => sent_ns,
        }
    }
}

impl Timestamp {
    /// Creates the timestamp of an event that the benchmark has timed itself, in nanoseconds from the start of the run. 0
    /// stands for an event that has not happened.
    pub fn at(ns: u64) -> Self {
        Self {
            received_ns: ns,
            burst_ns: ns,
            api_unix_us: 0,
            exact: ns > 0,
        }
    }

    /// Returns whether the object has reached the milestone.
    pub fn is_reached(&self) -> bool {
        self.received_ns > 0
    }

    /// Returns the nanoseconds since an earlier event, or 0 if this event came first. Returns `None` if an event is missing
    /// or inexact, or if both arrived together.
    pub fn elapsed_since(&self, start: &Self) -> Option<u64> {
        let is_timed = |stamp: &Self| stamp.is_reached() && stamp.exact;
        (is_timed(start) && is_timed(self) && self.burst_ns != start.burst_ns)
            .then(|| self.received_ns.saturating_sub(start.received_ns))
    }
}

impl LatencySample {
    /// Returns the latency between two events, or the reason why it is unknown. An object that has not reached `end` is
    /// pending at `now_ns`.
    pub fn between(start: &Timestamp, end: &Timestamp, now_ns: u64) -> Self {
        match end.elapsed_since(start) {
            Some(ns) => Self::Exact(ns),
            None if end.is_reached() => Self::Untimed(None),
            None if start.is_reached() => Self::Pending(now_ns.saturating_sub(start.received_ns)),
            None => Self::Pending(0),
        }
    }

    /// Returns the latency in nanoseconds, if the object has one.
    pub fn value_ns(&self) -> Option<u64> {
        match self {
            Self::Exact(ns) => Some(*ns),
            Self::Bounded(latency) => Some(latency.value_ns),
            Self::Untimed(_) | Self::Pending(_) | Self::Unfinished => None,
        }
    }
}

impl LatencySamples {
    /// Adds [unfinished](LatencySample::Unfinished) objects until there are `total` objects.
    #[must_use]
    pub fn padded_to(mut self, total: u64) -> Self {
        let missing = (self.objects.len() as u64..total).map(|_| LatencySample::Unfinished);
        self.objects.extend(missing);
        self
    }
}

impl FromIterator<LatencySample> for LatencySamples {
    fn from_iter<I: IntoIterator<Item = LatencySample>>(objects: I) -> Self {
        Self {
            objects: Vec::from_iter(objects),
            uncreated: 0,
            failed: 0,
            creations: None,
        }
    }
}

/// Collects exact latencies, in nanoseconds.
impl FromIterator<u64> for LatencySamples {
    fn from_iter<I: IntoIterator<Item = u64>>(latencies_ns: I) -> Self {
        latencies_ns.into_iter().map(LatencySample::Exact).collect()
    }
}

impl LatencyThreshold {
    /// Creates a threshold on a percentile, from 0 to 100.
    pub fn percentile(name: impl Into<String>, percent: f64, limit_ns: u64) -> Self {
        Self {
            name: name.into(),
            statistic: Statistic::Percentile(percent),
            limit_ns,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_names_the_reason_for_a_missing_latency() {
        let start = Timestamp::at(10);
        let same_burst = Timestamp {
            burst_ns: 10,
            ..Timestamp::at(50)
        };
        let after_reconnect = Timestamp {
            exact: false,
            ..Timestamp::at(50)
        };
        for (end, expected) in [
            (Timestamp::at(50), LatencySample::Exact(40)),
            (Timestamp::at(5), LatencySample::Exact(0)),
            (same_burst, LatencySample::Untimed(None)),
            (after_reconnect, LatencySample::Untimed(None)),
            (Timestamp::at(0), LatencySample::Pending(90)),
        ] {
            assert_eq!(LatencySample::between(&start, &end, 100), expected);
        }
    }
}
