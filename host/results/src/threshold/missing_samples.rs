//! Accounts for requests and objects without a latency sample, so that missing data cannot make a threshold pass.

use kperf_engine::phase_result::counter;
use kperf_report::{Distribution, Phase, Report, Series};

use super::{Statistic, Subject, ThresholdSpec, workflows};
use crate::workflow_results;

impl ThresholdSpec {
    /// Returns the reason why the threshold cannot pass, if it needs the outcomes of iterations that did not finish.
    pub(super) fn unfinished_iterations_reason(&self, report: &Report) -> Option<String> {
        match (&self.subject, self.statistic) {
            (_, Statistic::Count | Statistic::Missing) => None,
            (Subject::Named(selector), _) => {
                workflows::unfinished_iterations_reason(selector, report)
            }
            (Subject::Latency(..) | Subject::Errors(_), _) => None,
        }
    }

    /// Returns the reason why the threshold cannot pass, if too many requests or objects have no latency sample.
    pub(super) fn missing_samples_reason(&self, report: &Report) -> Option<String> {
        if let Some(reason) = self.unfinished_iterations_reason(report) {
            return Some(reason);
        }
        // A threshold on p99 ignores the slowest 1 %, so up to 1 % of the samples may be missing.
        let allowed_missing = match self.statistic {
            // Floating-point numbers are not exact: 1 - 0.9 is a little less than 0.1.
            Statistic::Quantile(q) => 1.0 - q + 1e-9,
            Statistic::Max => 0.0,
            Statistic::Min | Statistic::Mean => 0.5,
            Statistic::Count | Statistic::Missing | Statistic::Ratio | Statistic::Value => {
                return None;
            }
        };
        let (series, failed, succeeded): (Vec<&Series>, u64, u64) = match &self.subject {
            Subject::Latency(selector, _) => {
                let series = selector.series(report);
                let failed = series.iter().map(|series| series.failed).sum();
                let succeeded = series.iter().map(|series| series.succeeded).sum();
                (series, failed, succeeded)
            }
            Subject::Named(selector) if self.needs_api_calls() => {
                let mut calls = selector.distributions(report);
                let failing = calls.find(|calls| calls.missing > calls.times.count);
                let (failed, timed) =
                    failing.map_or((0, 0), |calls| (calls.missing, calls.times.count));
                (vec![&report.overall], failed, timed)
            }
            Subject::Named(selector) => {
                return workflows::missing_iterations_reason(selector, report, allowed_missing)
                    .or_else(|| missing_objects_reason(selector.distributions(report)));
            }
            Subject::Errors(_) => return None,
        };
        let (ratio, cause) = if failed > succeeded {
            let cause = if self.needs_api_calls() {
                "requests failed or were rejected"
            } else {
                "requests failed"
            };
            (
                failed as f64 / failed.saturating_add(succeeded) as f64,
                cause,
            )
        } else {
            let ratio = never_sent_ratio(report, &series);
            (ratio > allowed_missing).then_some((ratio, "scheduled requests were never sent"))?
        };
        Some(format!(
            "{:.0} % of the {cause} and are not included in the measured value",
            ratio * 100.0
        ))
    }
}

/// Returns a reason if most objects of a distribution have no measured latency. A few missing samples are normal: the
/// start and end of a very fast object are reported together.
fn missing_objects_reason<'a>(
    mut distributions: impl Iterator<Item = &'a Distribution>,
) -> Option<String> {
    let count = |distribution: &Distribution| distribution.times.count + distribution.missing;
    let incomplete =
        distributions.find(|distribution| distribution.missing > distribution.times.count)?;
    Some(format!(
        "the latency is missing for {} of {} objects",
        incomplete.missing,
        count(incomplete)
    ))
}

/// Fraction of the scheduled iterations that were never started because the server was too slow or unreachable, in the
/// phases with any of these series. Always below 1; a very small fraction counts as 0.
pub(super) fn never_sent_ratio(report: &Report, series: &[&Series]) -> f64 {
    /// Up to this fraction may be dropped at the end of a phase if the load generator's machine is busy, so it is not
    /// attributed to the server.
    const NEGLIGIBLE: f64 = 0.01;
    let phase_has_series = |phase: &Phase, wanted: &Series| {
        let mut phase_series = phase.series.iter();
        std::ptr::eq(wanted, &report.overall)
            || phase_series
                .any(|candidate| candidate.name == wanted.name && candidate.labels == wanted.labels)
    };
    let (dropped, sent) = report
        .phases
        .iter()
        .filter(|phase| series.iter().any(|wanted| phase_has_series(phase, wanted)))
        .fold((0, 0), |(dropped, sent), phase| {
            let never_sent = phase.counter(counter::DROPPED);
            (
                dropped + never_sent,
                sent + workflow_results::iterations(phase),
            )
        });
    let ratio = dropped as f64 / (dropped + sent).max(1) as f64;
    if ratio > NEGLIGIBLE && sent > 0 {
        ratio
    } else {
        0.0
    }
}
