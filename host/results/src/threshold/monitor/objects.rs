//! Decides whether a threshold on the latency of a benchmark's objects has failed while some of them are unfinished.

use std::time::Duration;

use kperf_report::{Labels, Report, Threshold};

use super::verdict::{MIN_SAMPLES, exceeds_significantly};
use crate::{
    estimate::MIN_LAG,
    report_builder,
    threshold::{Statistic, ThresholdSpec},
};

/// The state of a distribution that is not complete yet.
#[derive(Debug)]
pub struct ObjectProgress<'a> {
    pub name: &'a str,
    /// One value for each object so far: its latency or, if it is unfinished, its age.
    pub values_ns: Vec<u64>,
    /// The final number of objects.
    pub planned: u64,
    /// The longest pause of the process that times the objects.
    pub pause: Duration,
}

impl ThresholdSpec {
    /// Returns the failure if the remaining objects cannot reverse it, or if it is significant.
    pub(super) fn early_failure(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        let ObjectProgress {
            name,
            values_ns,
            planned,
            pause,
        } = progress;
        let values_ns = without_pause(values_ns, *pause);
        let distribution =
            report_builder::distribution((*name).to_owned(), Labels::new(), values_ns.clone(), 0);
        let result = self.evaluate(&Report {
            distributions: vec![distribution],
            ..Report::default()
        });
        let value = result.value().filter(|_| !result.is_within_limit())?;
        let fails = |seconds: f64| !self.operator.holds(seconds, self.limit);
        let started = values_ns.len() as f64;
        let planned = started.max(*planned as f64);
        let is_decided = match self.statistic {
            Statistic::Quantile(q) => {
                let slow = values_ns
                    .iter()
                    .filter(|ns| fails(**ns as f64 / 1e9))
                    .count() as f64;
                slow > planned - (q * planned).ceil()
                    || exceeds_significantly(slow, started, 1.0 - q)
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
fn without_pause(values_ns: &[u64], pause: Duration) -> Vec<u64> {
    let delay = Some(2 * pause)
        .filter(|_| pause >= MIN_LAG)
        .unwrap_or_default();
    let delay_ns = u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX);
    let fastest = values_ns.iter().copied().min().unwrap_or(0);
    let lower_bound = |ns: &u64| ns.saturating_sub(delay_ns).max(fastest);
    values_ns.iter().map(lower_bound).collect()
}
