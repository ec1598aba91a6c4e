//! Accumulates the values of one quantity in constant memory. Times are seconds since the start of the period.
//!
//! A quantity is the CPU usage, the memory or a selected metric of an observed component. The period lasts from 0 to `end`.
//! A reading can have a timestamp outside the period, because kubelets take their values on their own schedule.

use run_result::time_series::{MIN_RATE_SECONDS, Point, TimeSeries};

use super::gaps::MAX_GAP_RATIO;

/// A rate covers further scrapes until a delayed response can distort it by no more than this share.
const MAX_RATE_ERROR: f64 = 0.2;
/// A peak may lack a rise of up to this share after the last sample.
const MAX_PEAK_ERROR: f64 = 0.02;

/// The samples of a gauge, or the rates of a counter.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples {
    pub(super) series: TimeSeries,
    /// The time and the value of the previous sample, or `None` after a gap.
    pub(super) latest: Option<(f64, f64)>,
    pub(super) peak: Option<f64>,
    /// The change per second between the two latest samples.
    slope: f64,
    /// A running mean has no rounding error for a constant gauge.
    mean: f64,
    /// The time that `mean` covers.
    seconds: f64,
}

impl Samples {
    /// Adds the sample taken at `at`. It covers the time since the previous sample, or since `since` if it follows a gap.
    pub(super) fn add(&mut self, since: f64, at: f64, value: f64) {
        let earliest = self.series.points.last().map_or(0.0, |point| point.end);
        let (start, previous) = self.latest.unwrap_or((since.max(earliest), value));
        let end = at.max(start);
        if end > start {
            self.slope = (value - previous) / (end - start);
            self.seconds += end - start;
            self.mean += (previous.midpoint(value) - self.mean) * ((end - start) / self.seconds);
        }
        // A rate across a gap would hide the gap, and is too low after a restart. It is plotted only as a new peak.
        let spans_gap = self.latest.is_none() && since <= earliest && earliest < at;
        if !spans_gap || self.series.points.is_empty() || self.peak < Some(value) {
            self.series.push(Point::new(start, end, value));
        }
        self.latest = Some((end, value));
        self.raise_peak(value);
    }

    /// Returns the value at a later time if the latest rise continues, and if it then clearly exceeds the peak.
    pub(super) fn extrapolated_peak(&self, at: f64) -> Option<f64> {
        let (since, latest) = self.latest?;
        let value = latest + self.slope * (at - since).max(0.0);
        (value > self.peak? * (1.0 + MAX_PEAK_ERROR)).then_some(value)
    }

    pub(super) fn raise_peak(&mut self, value: f64) {
        self.peak = Some(self.peak.map_or(value, |peak| peak.max(value)));
    }

    /// Returns `[mean, peak]`. The mean of a counter comes from its `increase`. That of a gauge is weighted by time, without the gaps.
    pub(super) fn mean_and_peak(&self, increase: Option<Increase>) -> [Option<f64>; 2] {
        let of_samples = (self.seconds > 0.0).then_some(self.mean);
        let mean = increase.map(Increase::rate).or(of_samples);
        // The peak is at least the mean. This gives a peak to a period that is too short for any sampled rate.
        let min_peak = mean.filter(|_| !increase.is_some_and(|increase| increase.has_excess));
        [mean, self.peak.into_iter().chain(min_peak).reduce(f64::max)]
    }
}

/// An increase of a counter, with the time that it covers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Increase {
    pub(super) since: f64,
    pub(super) at: f64,
    pub(super) value: f64,
    /// True if a significant part of the value may have occurred outside that time.
    pub(super) has_excess: bool,
}

impl Increase {
    pub(super) fn new(since: f64, at: f64, value: f64) -> Self {
        Self {
            since,
            at,
            value,
            has_excess: false,
        }
    }

    pub(super) fn sum(increases: impl IntoIterator<Item = Self>) -> Option<Self> {
        increases.into_iter().reduce(|a, b| Self {
            since: a.since.min(b.since),
            at: a.at.max(b.at),
            value: a.value + b.value,
            has_excess: a.has_excess || b.has_excess,
        })
    }

    fn add_to(self, sum: &mut Option<Self>) {
        *sum = Self::sum(sum.iter().copied().chain([self]));
    }

    pub(super) fn rate(self) -> f64 {
        self.value / (self.at - self.since)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Counter {
    /// The sum of the increases that lie entirely within the period.
    pub(super) inside: Option<Increase>,
    /// The increases that cross the start or the end of the period.
    crossing: Vec<Increase>,
    /// The increases that are too short for a rate.
    pending: Option<Increase>,
    /// The latency of the scrape at the start of `pending`.
    start_latency: f64,
    /// A lower bound of the peak rate, from the increases whose scrapes were too unevenly delayed for an exact rate.
    pub(super) min_peak: f64,
}

impl Counter {
    /// Returns a counter that did not increase between `since` and `at`.
    pub(super) fn idle(since: f64, at: f64, end: f64) -> Self {
        let mut counter = Self::default();
        counter.add(Increase::new(since, at, 0.0), 0.0, end);
        counter
    }

    /// Returns the increase since the previous rate, once it is long enough for the next. An increase that crosses the
    /// start or the end has no rate. `latency` is the duration of the scrape, by which `increase.at` may be too late.
    pub(super) fn add(&mut self, increase: Increase, latency: f64, end: f64) -> Option<Increase> {
        let has_no_time_in_period = increase.at.min(end) <= increase.since.max(0.0);
        if has_no_time_in_period {
            self.start_latency = latency;
            return None;
        }
        if increase.since < 0.0 || increase.at > end {
            self.crossing.push(increase);
            return None;
        }
        increase.add_to(&mut self.inside);
        increase.add_to(&mut self.pending);
        let Increase {
            since, at, value, ..
        } = self.pending?;
        let (seconds, delay) = (at - since, latency - self.start_latency);
        if seconds < MIN_RATE_SECONDS {
            return None;
        }
        if delay.abs() > seconds * MAX_RATE_ERROR {
            // If the earlier scrape was the slower one, the true interval may be longer than `seconds` by the difference.
            self.min_peak = self.min_peak.max(value / (seconds - delay.min(0.0)));
            return None;
        }
        self.start_latency = latency;
        self.pending.take()
    }

    /// Returns the increase within the period.
    ///
    /// A crossing increase is assumed to have had the rate inside the period. If it was much faster, it is unknown whether
    /// the work caused it, so it counts in full, as an upper bound.
    pub(super) fn total(&self, end: f64) -> Option<Increase> {
        let parts = self.crossing.iter().map(|crossing| {
            let (since, at) = (crossing.since.max(0.0), crossing.at.min(end));
            let prorated = crossing.rate() * (at - since);
            let (value, has_excess) = match self.inside {
                Some(inside) => {
                    let expected = inside.rate() * (at - since);
                    if prorated - expected > (inside.value + expected) * MAX_GAP_RATIO {
                        (crossing.value, true)
                    } else {
                        (expected.min(crossing.value), false)
                    }
                }
                None => (prorated, true),
            };
            Increase {
                since,
                at,
                value,
                has_excess,
            }
        });
        Increase::sum(parts.chain(self.inside))
    }
}
