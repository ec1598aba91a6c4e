//! The codes of thresholds whose status does not follow from their value. A threshold has no field for a code, so a
//! document holds it.

use kperf_report::{Document, Report, Threshold, labels};

use crate::GENERATOR_SATURATED;

/// The reason why the value of a threshold decides nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidMeasurement {
    GeneratorSaturated,
    GeneratorFailed,
    /// Work without a sample could change the result.
    MissingSamples,
    /// No work succeeded, so a latency threshold fails although it has no value.
    NoSuccess,
}

impl InvalidMeasurement {
    /// The text of this document is the code. Its label `index` is the position of the threshold in the report.
    pub const DOCUMENT: &str = "threshold-code";
    const ALL: [Self; 4] = [
        Self::GeneratorSaturated,
        Self::GeneratorFailed,
        Self::MissingSamples,
        Self::NoSuccess,
    ];

    pub fn of(threshold: &Threshold, report: &Report) -> Option<Self> {
        let mut documents = report.documents.iter();
        let code = documents.find_map(|document| {
            let index: usize = document.labels.get("index")?.parse().ok()?;
            let is_match =
                document.name == Self::DOCUMENT && report.thresholds.get(index)? == threshold;
            is_match.then_some(&document.text)
        });
        if let Some(code) = code {
            return Self::ALL.into_iter().find(|cause| cause.code() == code);
        }
        // Until its run is concluded, a threshold has only the reason that this program gave it.
        let mut causes = Self::ALL.into_iter();
        causes.find(|cause| cause.reason() == threshold.reason)
    }

    /// Stores the codes of the report's thresholds, which must be final.
    pub fn record(report: &mut Report) {
        report
            .documents
            .retain(|document| document.name != Self::DOCUMENT);
        for (index, threshold) in report.thresholds.iter().enumerate() {
            if let Some(cause) = Self::of(threshold, report) {
                report.documents.push(cause.to_document(index));
            }
        }
    }

    /// `index` is the position of the threshold in the report.
    pub fn to_document(self, index: usize) -> Document {
        Document {
            name: Self::DOCUMENT.to_owned(),
            labels: labels([("index", index.to_string())]),
            text: self.code().to_owned(),
        }
    }

    /// Gives the thresholds of a stored report this program's reasons, before they are copied to another report.
    pub fn restore_reasons(report: &mut Report) {
        for index in 0..report.thresholds.len() {
            if let Some(cause) = Self::of(&report.thresholds[index], report) {
                report.thresholds[index].reason = cause.reason().to_owned();
            }
        }
    }

    pub fn reason(self) -> &'static str {
        match self {
            Self::GeneratorSaturated => GENERATOR_SATURATED,
            Self::GeneratorFailed => "a generator plugin failed",
            Self::MissingSamples => "missing samples could change the result",
            Self::NoSuccess => "all of the work failed or did not finish, so there are no samples",
        }
    }

    fn code(self) -> &'static str {
        match self {
            Self::GeneratorSaturated => "generator-saturated",
            Self::GeneratorFailed => "generator-failed",
            Self::MissingSamples => "missing-samples",
            Self::NoSuccess => "no-success",
        }
    }
}
