//! Parses tolerances, and assigns them to measures.

use std::{collections::BTreeSet, iter::zip};

use kperf_report::Finding;

use super::{Measure, abbreviate_list};
use crate::names::code;

/// The largest regression that is accepted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tolerance {
    /// `None` applies to all measures that have no tolerance of their own, except the error ratio.
    pub measure: Option<Measure>,
    /// The tolerated change: 0.1 is 10 % of the baseline. For the error ratio it is the absolute difference.
    pub fraction: f64,
}

impl std::str::FromStr for Tolerance {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (measure, percent) = match text.split_whitespace().collect::<Vec<_>>().as_slice() {
            [percent] => (None, (*percent).to_owned()),
            [measure, percent] => (Some(measure.parse()?), (*percent).to_owned()),
            _ => return Err("expected a tolerance such as `10%` or `p99 10%`".to_owned()),
        };
        let number = percent.strip_suffix('%').unwrap_or(&percent);
        match number.parse::<f64>() {
            Ok(number) if number.is_finite() && number >= 0.0 => Ok(Self {
                measure,
                fraction: number / 100.0,
            }),
            _ => Err(format!("`{percent}` is not a non-negative percentage")),
        }
    }
}

/// Returns the tolerance for a measure. A tolerance for the specific measure takes precedence over the general
/// tolerance. The general tolerance does not apply to the error ratio: accepting 10 % higher latency does not mean
/// accepting that 10 % of the requests fail.
pub(crate) fn tolerance(tolerances: &[Tolerance], measure: Measure) -> Option<f64> {
    let last = |key: Option<Measure>| {
        tolerances
            .iter()
            .rev()
            .find(|tolerance| tolerance.measure == key)
    };
    let general = || last(None).filter(|_| measure != Measure::ErrorRatio);
    let tolerance = last(Some(measure)).or_else(general)?;
    Some(tolerance.fraction)
}

pub(crate) fn tolerates_failures(tolerances: &[Tolerance]) -> bool {
    tolerance(tolerances, Measure::ErrorRatio).is_some_and(|fraction| fraction > 0.0)
}

/// Returns a warning for each tolerance that applies to none of the `measures`. `titles` are the names of a table's
/// columns, in the same order.
pub(crate) fn unused_tolerance_findings(
    tolerances: &[Tolerance],
    measures: &[Measure],
    titles: &[&str],
) -> Vec<Finding> {
    let is_used = |tolerance: &Tolerance| match tolerance.measure {
        Some(measure) => measures.contains(&measure),
        None => measures
            .iter()
            .any(|measure| *measure != Measure::ErrorRatio),
    };
    let hint = if titles.is_empty() {
        let names = BTreeSet::from_iter(measures.iter().map(|measure| format!("`{measure}`")));
        format!(
            "the compared measures are {}",
            Vec::from_iter(names).join(", ")
        )
    } else {
        let columns =
            zip(titles, measures).map(|(title, measure)| format!("`{measure}` for {title}"));
        format!(
            "the measures of the columns are {}",
            abbreviate_list(columns.collect())
        )
    };
    tolerances
        .iter()
        .filter(|tolerance| !measures.is_empty() && !is_used(tolerance))
        .map(|tolerance| {
            let name = tolerance.measure.map_or_else(
                || "without a measure".to_owned(),
                |measure| format!("for `{measure}`"),
            );
            let message = format!("the tolerance {name} has no effect; {hint}");
            Finding::warning(code::COMPARE_UNUSED_TOLERANCE, message)
        })
        .collect()
}
