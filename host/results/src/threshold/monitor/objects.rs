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

/// True if `slow` objects decide the quantile `q`: they are more than lie above its rank among all `planned` objects, or
/// significantly too many among the `started` objects.
fn decides_quantile(q: f64, slow: f64, started: f64, planned: f64) -> bool {
    let rank = (q * planned).ceil();
    slow > planned - rank || exceeds_significantly(slow, started, 1.0 - q)
}

impl ThresholdSpec {
    /// Returns the failure if the remaining objects cannot reverse it, or if it is significant.
    pub(super) fn early_failure(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        self.failure_by_latency(progress)
            .or_else(|| self.failure_by_unfinished(progress))
    }

    fn failure_by_unfinished(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        let unfinished = progress.unfinished as f64;
        let started = progress.times.len() as f64 + unfinished;
        let planned = started.max(progress.planned as f64);
        let is_decided = match self.statistic {
            Statistic::Quantile(q) => decides_quantile(q, unfinished, started, planned),
            _ => unfinished > 0.0,
        };
        if !is_decided {
            return None;
        }
        let objects = progress.to_window(progress.times.clone(), progress.unfinished);
        let result = objects.evaluate(self, None);
        (result.decision == Decision::Fail).then(|| result.to_threshold())
    }

    fn failure_by_latency(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        let times = without_pause(&progress.times, progress.pause);
        let result = progress.to_window(times.clone(), 0).evaluate(self, None);
        let value = result.value().filter(|_| !result.is_within_limit())?;
        let fails = |seconds: f64| !self.operator.holds(seconds, self.limit);
        let started = times.len() as f64;
        let planned = started.max(progress.planned as f64);
        let is_decided = match self.statistic {
            Statistic::Quantile(q) => {
                let slow = times
                    .counts()
                    .filter(|(bucket, _)| fails(bucket.lowest() as f64 / 1e9));
                let slow = slow.map(|(_, count)| count).sum::<u64>() as f64;
                decides_quantile(q, slow, started, planned)
            }
            Statistic::Mean => fails(value * started / planned) || started >= MIN_SAMPLES as f64,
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
