//! Remembers which parts of a benchmark had inconclusive thresholds. A verdict has no inconclusive result.

use std::collections::BTreeMap;

use kperf_report::{Finding, Report, Threshold, ThresholdCause};
use parking_lot::Mutex;
use run_result::ThresholdStatus;

/// A plugin chooses the names of its parts.
const MAX_PARTS: usize = 4096;

enum PartResult {
    Failed,
    Inconclusive(Explanation),
}

/// Why a threshold of a part was inconclusive.
#[derive(Clone)]
pub(super) struct Explanation {
    pub(super) message: String,
    pub(super) is_generator_limited: bool,
}

/// The parts in which a threshold failed, or was inconclusive although it has a value.
#[derive(Default)]
pub(super) struct PartResults(Mutex<BTreeMap<String, PartResult>>);

impl PartResults {
    /// `report` has the results of the part's thresholds, and `explanations` has the finding of each result.
    pub(super) fn record(
        &self,
        part: &str,
        report: &Report,
        explanations: &[Option<Finding>],
        has_value: impl Fn(&Threshold) -> bool,
    ) {
        let mut parts = self.0.lock();
        if parts.len() >= MAX_PARTS {
            return;
        }
        for (threshold, explanation) in report.thresholds.iter().zip(explanations) {
            match (ThresholdStatus::of(threshold), explanation) {
                (ThresholdStatus::Failed, _) => {
                    parts.insert(part.to_owned(), PartResult::Failed);
                }
                (ThresholdStatus::NotEvaluated, Some(finding)) if has_value(threshold) => {
                    let result = PartResult::Inconclusive(Explanation {
                        message: finding.message.clone(),
                        is_generator_limited: threshold.cause()
                            == Some(ThresholdCause::GeneratorSaturated),
                    });
                    parts.entry(part.to_owned()).or_insert(result);
                }
                _ => {}
            }
        }
    }

    /// Returns the explanation if no threshold of the part has failed, but one was inconclusive.
    pub(super) fn inconclusive(&self, part: &str) -> Option<Explanation> {
        match self.0.lock().get(part)? {
            PartResult::Inconclusive(explanation) => Some(explanation.clone()),
            PartResult::Failed => None,
        }
    }

    /// Like [`Self::inconclusive`], for all parts together.
    pub(super) fn only_inconclusive(&self) -> Option<String> {
        let parts = self.0.lock();
        let explanations = parts.iter().map(|(part, result)| match result {
            PartResult::Inconclusive(Explanation { message, .. }) => {
                Some(format!("{part}: {message}"))
            }
            PartResult::Failed => None,
        });
        explanations.collect::<Option<Vec<_>>>()?.pop()
    }
}
