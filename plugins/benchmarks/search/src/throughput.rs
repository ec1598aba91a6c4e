//! The throughput of a step, both overall and at its end.

/// With fewer objects, the rate at the end is mostly noise.
const MIN_OBJECTS: usize = 16;
/// The overload that caused an abort began when the latency reached the last latency divided by this number.
const OVERLOAD_LATENCY_DIVISOR: u64 = 4;

/// The work that a step finished, in the unit of its rate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Throughput {
    /// The number of requests or objects that succeeded during the arrivals. A heavy overload takes much longer to drain, which
    /// would multiply any error of the rate in [`Self::excess_over`].
    pub(crate) count: f64,
    /// The duration of the arrivals.
    pub(crate) seconds: f64,
    /// The rate at which they succeeded at the end of the step.
    pub(crate) final_rate: f64,
}

impl Throughput {
    /// `times_ns` has the timestamps of each object's request and of its watch event. These objects are the fraction `share`
    /// of the step's arrivals.
    ///
    /// The final rate is that of their last quarter, but at most their mean rate. A controller that reconciles an object several
    /// times finishes faster once the arrivals stop, because it has already done a part of the work.
    ///
    /// An abort can follow soon after the end of a burst, so the final rate then covers only the overload that caused the abort.
    pub(crate) fn from_objects(
        times_ns: &[(u64, u64)],
        share: f64,
        is_aborted: bool,
    ) -> Option<Self> {
        if times_ns.len() < MIN_OBJECTS {
            return None;
        }
        // In the order of the events, a variable latency would look like a falling rate.
        let mut by_request = times_ns.to_vec();
        by_request.sort_unstable();
        let finished = Vec::from_iter(by_request.iter().map(|(_, at_ns)| *at_ns as f64 / 1e9));
        let eighth = finished.len() / 8;
        let group = match is_aborted {
            true => (count_overloaded(&by_request) / 2).clamp(1, eighth),
            false => eighth,
        };
        let mean = |times: &[f64]| times.iter().sum::<f64>() / group as f64;
        let mut from_end = finished.rchunks(group).map(mean);
        let (last, previous) = (from_end.next()?, from_end.next()?);
        let first = mean(finished.get(..group)?);
        let final_interval = (last - previous) / group as f64;
        let mean_interval = (last - first) / (finished.len() - group) as f64;
        let interval = final_interval.max(mean_interval);
        let seconds = (by_request.last()?.0 - by_request.first()?.0) as f64 / 1e9;
        // The period starts at the first event, so that a constant latency hides no burst.
        let end = finished.first()? + seconds;
        let count = finished.iter().skip(1).filter(|time| **time <= end).count();
        (interval > 0.0).then_some(Self {
            count: count as f64 / share,
            seconds,
            final_rate: 1.0 / interval / share,
        })
    }

    /// Returns how much more work the step finished than a system with a constant `rate` could have.
    pub(crate) fn excess_over(self, rate: f64) -> f64 {
        self.count - rate * self.seconds
    }
}

/// Returns how many of the last objects all had a high latency. `by_request` is in the order of the requests.
fn count_overloaded(by_request: &[(u64, u64)]) -> usize {
    let latencies =
        (by_request.iter().rev()).map(|(sent_ns, at_ns)| at_ns.saturating_sub(*sent_ns));
    let min_ns = latencies.clone().next().unwrap_or(0) / OVERLOAD_LATENCY_DIVISOR;
    latencies.take_while(|ns| *ns >= min_ns).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_rate_excludes_a_burst_and_a_fast_drain() {
        // 80 objects arrive at 10 per second. The intervals between their events differ in the two halves.
        for (case, [early_ms, late_ms], expected) in [
            ("keeps up", [100, 100], 10.0),
            ("plain queue", [200, 200], 5.0),
            ("burst", [100, 200], 5.0),
            ("fast drain", [350, 50], 5.0),
        ] {
            let times_ns = Vec::from_iter((0..80).map(|index: u64| {
                let done_ms = index.min(40) * early_ms + index.saturating_sub(40) * late_ms;
                (index * 100_000_000, done_ms * 1_000_000)
            }));
            let throughput = Throughput::from_objects(&times_ns, 1.0, false).unwrap();
            assert_eq!(throughput.final_rate.round(), expected, "{case}");
        }
    }
}
