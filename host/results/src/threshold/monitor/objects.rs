//! Decides whether a threshold on the latency of a benchmark's objects has failed while some of them are unfinished.

use kperf_report::{Labels, Report, Threshold};

use super::verdict::{MIN_SAMPLES, exceeds_significantly};
use crate::{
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
}

impl ThresholdSpec {
    /// Returns the failure if the remaining objects cannot reverse it, or if it is significant.
    pub(super) fn early_failure(&self, progress: &ObjectProgress<'_>) -> Option<Threshold> {
        let ObjectProgress {
            name,
            values_ns,
            planned,
        } = progress;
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
