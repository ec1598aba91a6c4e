//! Reads the changes from the report of a comparison.

use kperf_report::{Outcome, Report};

use crate::{
    named,
    names::{code, metric},
};

/// The change of one metric. `change` and its confidence interval from `low` to `high` are relative to `before`.
#[derive(Clone, Debug)]
pub struct Change<'a> {
    pub name: String,
    /// The label `verdict`.
    pub verdict: &'a str,
    pub unit: &'a str,
    pub before: Option<f64>,
    pub after: Option<f64>,
    pub change: Option<f64>,
    pub low: Option<f64>,
    pub high: Option<f64>,
}

impl<'a> Change<'a> {
    pub fn from_report(report: &'a Report) -> impl Iterator<Item = Self> {
        // The metrics of a compared value are adjacent, and have the same labels.
        let groups = report.metrics.chunk_by(|a, b| a.labels == b.labels);
        groups.filter_map(|metrics| {
            let find = |name: &str| metrics.iter().find(|metric| metric.name == name);
            let value = |name| find(name).map(|metric| metric.value);
            let first = find(metric::BEFORE).or(find(metric::AFTER))?;
            let suffix = first.label("bound").map_or("", |_| " (lower bound)");
            Some(Self {
                name: [first.label("number")?, first.label("measure")?].join(" ") + suffix,
                verdict: first.label("verdict").unwrap_or_default(),
                unit: &first.unit,
                before: value(metric::BEFORE),
                after: value(metric::AFTER),
                change: value(metric::CHANGE),
                low: value(metric::CHANGE_LOW),
                high: value(metric::CHANGE_HIGH),
            })
        })
    }
}

/// Returns true for the report of a comparison or a history.
pub fn is_comparison(report: &Report) -> bool {
    named(report, metric::BEFORE).any(|metric| metric.label("verdict").is_some())
}

/// Returns true if a comparison had too few valid runs. Earlier releases mark its metrics without a regression as
/// `passed`, although the runs cannot rule out a regression.
pub fn is_inconclusive_comparison(report: &Report) -> bool {
    let mut findings = report.findings.iter();
    report.answer.outcome() == Some(Outcome::Inconclusive)
        && is_comparison(report)
        && !findings.any(|finding| finding.code == code::COMPARE_INCONCLUSIVE)
}
