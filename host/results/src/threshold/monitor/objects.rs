//! Decides whether a threshold on the latency of a benchmark's objects has failed while some of them are unfinished.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::histogram::{Bucket, TimeHistogram};
use kperf_formats::missing_samples::MissingSamples;
use kperf_report::{Labels, Threshold};

use super::{
    ObjectWindow,
    verdict::{MIN_SAMPLES, exceeds_significantly},
};
use crate::{
    estimate::{Decision, MIN_LAG},
    threshold::{Statistic, ThresholdSpec},
};

/// The state of a distribution that is not complete yet.
#[derive(Debug)]
pub struct ObjectProgress<'a> {
    pub name: &'a str,
    pub labels: &'a Labels,
    /// One value for each object so far: its latency or, if it is unfinished, its age.
    pub times: TimeHistogram,
    /// The further objects that have failed or timed out.
    pub unfinished: u64,
    /// The final number of objects.
    pub planned: u64,
    /// The longest pause of the process that times the objects.
    pub pause: Duration,
}

impl ObjectProgress<'_> {
    /// Returns a window with all objects so far.
    fn to_window(&self, times: TimeHistogram, unfinished: u64) -> ObjectWindow {
        ObjectWindow {
            times,
            missing: unfinished,
            description: MissingSamples {
                distribution: self.name.to_owned(),
                labels: self.labels.clone(),
                unfinished,
                ..MissingSamples::default()
            },
            ..ObjectWindow::default()
        }
    }
}

/// The objects on which an early failure is based.
#[derive(Clone, Copy)]
struct ObjectCounts {
    started: f64,
    /// The final number, which includes `started`.
    planned: f64,
}

impl ObjectCounts {
    fn new(started: u64, planned: u64) -> Self {
        Self {
            started: started as f64,
            planned: planned.max(started) as f64,
        }
    }

    /// True if `slow` objects above the limit decide that the quantile `q` fails, either certainly or significantly.
    ///
    /// The quantile is the latency at the rank `ceil(q × planned)`, so only the objects above that rank may exceed the limit. For
    /// example, the p99 of 1,000 objects is the 990th latency. Ten slow objects are tolerated, but with eleven the threshold
    /// fails, however fast the remaining objects are.
    fn quantile_fails(self, q: f64, slow: f64) -> bool {
        let rank = (q * self.planned).ceil();
        let tolerated = self.planned - rank;
        slow > tolerated || exceeds_significantly(slow, self.started, 1.0 - q)
    }
}

impl ThresholdSpec {
    /// Returns the failure if the remaining objects cannot reverse it, or if it is significant.
    pub(super) fn early_failure(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        self.failure_by_latency(progress)
            .or_else(|| self.failure_by_unfinished(progress))
    }

    /// An object that has failed or timed out exceeds any limit.
    fn failure_by_unfinished(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        let unfinished = progress.unfinished;
        let counts = ObjectCounts::new(progress.times.len() + unfinished, progress.planned);
        let is_decided = match self.statistic {
            Statistic::Quantile(q) => counts.quantile_fails(q, unfinished as f64),
            _ => unfinished > 0,
        };
        if !is_decided {
            return None;
        }
        let objects = progress.to_window(progress.times.clone(), progress.unfinished);
        let result = objects.evaluate(self, None);
        (result.decision == Decision::Fail).then(|| result.to_threshold())
    }

    /// Uses only lower bounds: the age of each pending object, and no time that a pause of the process can explain.
    fn failure_by_latency(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        let times = without_pause(&progress.times, progress.pause);
        let result = progress.to_window(times.clone(), 0).evaluate(self, None);
        let value = result.value().filter(|_| !result.is_within_limit())?;
        let fails = |seconds: f64| !self.operator.holds(seconds, self.limit);
        let counts = ObjectCounts::new(times.len(), progress.planned);
        let ObjectCounts { started, planned } = counts;
        let is_decided = match self.statistic {
            Statistic::Quantile(q) => {
                let slow: u64 = times
                    .counts()
                    .filter(|(bucket, _)| fails(bucket.lowest() as f64 / 1e9))
                    .map(|(_, count)| count)
                    .sum();
                counts.quantile_fails(q, slow as f64)
            }
            Statistic::Mean => {
                // At best, the remaining objects have a latency of 0.
                let lowest_final_mean = value * started / planned;
                fails(lowest_final_mean) || started >= MIN_SAMPLES as f64
            }
            _ => true,
        };
        is_decided.then(|| Threshold {
            reason: format!(
                "measured at least {} for the first {started} of {planned} objects, including unfinished objects",
                kperf_text::seconds(value)
            ),
            ..result.to_threshold()
        })
    }
}

/// Returns the lower bounds of the latencies. A pause may delay both the start and the end of an object's work, but it
/// explains no latency below that of the fastest object.
pub(super) fn without_pause(times: &TimeHistogram, pause: Duration) -> TimeHistogram {
    let delay = if pause >= MIN_LAG {
        2 * pause
    } else {
        Duration::ZERO
    };
    let delay_ns = u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX);
    let lower_bound = |bucket: Bucket| bucket.lowest().saturating_sub(delay_ns).max(times.min());
    let mut counts = BTreeMap::new();
    for (bucket, count) in times.counts() {
        *counts
            .entry(Bucket::from_ns(lower_bound(bucket)))
            .or_default() += count;
    }
    TimeHistogram::from_counts(counts)
}
