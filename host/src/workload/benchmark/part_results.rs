//! Remembers which parts of a benchmark had inconclusive thresholds. A plugin learns only whether a threshold has passed.

use std::collections::BTreeMap;

use kperf_report::{Finding, Report};
use kperf_results::names::code;
use parking_lot::Mutex;
use run_result::ThresholdStatus;

/// A plugin chooses the names of its parts.
const MAX_PARTS: usize = 4096;

enum PartResult {
    Failed,
    /// Holds the explanation.
    Inconclusive(Finding),
}

/// The parts in which a threshold failed, or was inconclusive although it has a value.
#[derive(Default)]
pub(super) struct PartResults(Mutex<BTreeMap<String, PartResult>>);

impl PartResults {
    /// `report` has the results of the part's thresholds.
    pub(super) fn record(&self, part: &str, report: &Report) {
        let worst = report
            .thresholds
            .iter()
            .map(|threshold| (ThresholdStatus::of(threshold, report), threshold))
            .filter(|(status, threshold)| {
                *status == ThresholdStatus::Failed || threshold.measured.is_some()
            })
            .min_by_key(|(status, _)| *status);
        let mut parts = self.0.lock();
        match worst {
            _ if parts.len() >= MAX_PARTS => {}
            Some((ThresholdStatus::Failed, _)) => {
                parts.insert(part.to_owned(), PartResult::Failed);
            }
            Some((ThresholdStatus::NotEvaluated, threshold)) => {
                let mut findings = report.findings.iter();
                let explanation = findings.find(|finding| {
                    finding.code == code::THRESHOLD_INCONCLUSIVE
                        && finding.message.contains(&threshold.expression)
                });
                // A window has no such finding.
                let explanation = explanation.cloned().unwrap_or_else(|| {
                    let (expression, reason) = (&threshold.expression, &threshold.reason);
                    let message = format!("threshold `{expression}` is inconclusive: {reason}");
                    Finding::warning(code::THRESHOLD_INCONCLUSIVE, message)
                });
                let result = PartResult::Inconclusive(explanation);
                parts.entry(part.to_owned()).or_insert(result);
            }
            _ => {}
        }
    }

    /// Returns the explanation if no threshold of the part has failed, but one was inconclusive.
    pub(super) fn inconclusive(&self, part: &str) -> Option<Finding> {
        match self.0.lock().get(part)? {
            PartResult::Inconclusive(explanation) => Some(explanation.clone()),
            PartResult::Failed => None,
        }
    }

    /// Like [`Self::inconclusive`], for all parts together.
    pub(super) fn only_inconclusive(&self) -> Option<Finding> {
        let parts = self.0.lock();
        let explanations = parts.iter().map(|(part, result)| match result {
            PartResult::Inconclusive(explanation) => Some((part, explanation)),
            PartResult::Failed => None,
        });
        let (part, explanation) = explanations.collect::<Option<Vec<_>>>()?.pop()?;
        Some(Finding {
            message: format!("{part}: {}", explanation.message),
            ..explanation.clone()
        })
    }
}
