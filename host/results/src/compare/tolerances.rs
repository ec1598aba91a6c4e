//! Parses tolerances, and assigns them to measures.

use std::{collections::BTreeSet, iter::zip};

use kperf_report::Finding;

use super::{Measure, Obstacle, abbreviate_list};
use crate::names::code;

/// The tolerance of the error ratio in a gate, unless a tolerance names it: one percentage point.
const DEFAULT_ERROR_TOLERANCE: f64 = 0.01;
/// Percentiles from this quantile upwards vary too much between runs for a general tolerance.
const MIN_TAIL_QUANTILE: f64 = 0.9;
/// A pass has to rule out only a doubling of a tail percentile, unless a tolerance names it.
const TAIL_MARGIN: f64 = 1.0;

/// The largest regression that is accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Tolerance {
    /// `None` applies to all measures that have no tolerance of their own, except the error ratio.
    pub measure: Option<Measure>,
    /// The tolerated change: 0.1 is 10 % of the baseline. For the error ratio it is the absolute difference.
    pub fraction: f64,
    /// Whether the percentage was written without `%`.
    pub is_bare_number: bool,
}

impl Tolerance {
    /// Returns a warning for each tolerance that looks like a ratio, or that a later tolerance replaces.
    fn warnings(tolerances: &[Self]) -> Vec<String> {
        let mut warnings = Vec::from_iter(tolerances.iter().filter_map(Self::ratio_warning));
        for (index, tolerance) in tolerances.iter().enumerate() {
            let replaces = |later: &Self| {
                later.measure == tolerance.measure && later.fraction != tolerance.fraction
            };
            if tolerances.iter().skip(index + 1).any(replaces) {
                warnings.push(format!(
                    "there are several tolerances {}, and only the last applies; remove the others",
                    tolerance.scope()
                ));
            }
        }
        warnings.dedup();
        warnings
    }

    fn scope(&self) -> String {
        self.measure.map_or_else(
            || "without a measure".to_owned(),
            |measure| format!("for `{measure}`"),
        )
    }

    /// Returns a warning for a percentage that looks like a ratio, such as `0.05`.
    #[must_use]
    pub fn ratio_warning(&self) -> Option<String> {
        // Rounds to ten decimal places, which removes floating-point noise.
        let percent = |fraction: f64| (fraction * 1e12).round() / 1e10;
        let (written, meant) = (percent(self.fraction), percent(self.fraction * 100.0));
        (self.is_bare_number && written > 0.0 && written < 1.0).then(|| {
            format!("the tolerance {written} means {written}%, not {meant}%; write `{meant}%` or `{written}%`")
        })
    }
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
                is_bare_number: !percent.ends_with('%'),
            }),
            _ => Err(format!(
                "`{percent}` is not a non-negative percentage; write it like `10%` or `p99 10%`"
            )),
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
    let own = last(Some(measure)).or_else(|| last(Some(measure.parent()?)));
    match own {
        None if measure == Measure::ErrorRatio => {
            (!tolerances.is_empty()).then_some(DEFAULT_ERROR_TOLERANCE)
        }
        _ => Some(own.or_else(|| last(None))?.fraction),
    }
}

/// Returns the regression that a pass has to rule out, or `None` if the metric fails only when it is significantly
/// worse. A tolerance that names a resource, such as `cpu`, makes it a main measure.
pub(crate) fn pass_margin(
    tolerances: &[Tolerance],
    measure: Measure,
    is_main: bool,
) -> Option<f64> {
    let is_named = is_named(tolerances, measure);
    // Percentiles and error ratios also have secondary rows, such as those of request types, which stay secondary.
    let has_main_rows = measure.quantile().is_some() || measure == Measure::ErrorRatio;
    let needs_margin = is_main || is_named && !has_main_rows;
    let fraction = tolerance(tolerances, measure).filter(|_| needs_margin)?;
    let is_tail = measure.quantile() >= Some(MIN_TAIL_QUANTILE);
    Some(if is_tail && !is_named {
        fraction.max(TAIL_MARGIN)
    } else {
        fraction
    })
}

fn is_named(tolerances: &[Tolerance], measure: Measure) -> bool {
    let mut measures = tolerances.iter().map(|tolerance| tolerance.measure);
    measures.any(|named| named == Some(measure))
}

pub(crate) fn tolerates_failures(tolerances: &[Tolerance]) -> bool {
    is_named(tolerances, Measure::ErrorRatio)
        && tolerance(tolerances, Measure::ErrorRatio) > Some(0.0)
}

/// Returns `ruled out a regression above 10% in p50, throughput, above 100% in p99`. Each item has a margin, and the
/// measure and name of a metric.
pub(crate) fn describe_ruled_out<'a>(
    margins: impl Iterator<Item = (f64, Measure, &'a str)>,
) -> Option<String> {
    let groups = run_result::group_by(margins, |(fraction, measure, _)| {
        Some(format_margin(*fraction, *measure))
    });
    let parts = Vec::from_iter(groups.into_iter().map(|(margin, metrics)| {
        let names = BTreeSet::from_iter(metrics.iter().map(|(.., name)| (*name).to_owned()));
        format!("{margin} in {}", abbreviate_list(Vec::from_iter(names)))
    }));
    (!parts.is_empty()).then(|| format!("ruled out a regression above {}", parts.join(", above ")))
}

pub(super) fn format_margin(fraction: f64, measure: Measure) -> String {
    let percent = (fraction * 1e4).round() / 100.0;
    match measure {
        Measure::ErrorRatio => format!("{percent} pp"),
        _ => format!("{percent}%"),
    }
}

/// The tolerances that apply to none of the `measures`, unless there are no measures.
fn unused<'a>(
    tolerances: &'a [Tolerance],
    measures: &'a [Measure],
) -> impl Iterator<Item = &'a Tolerance> {
    tolerances.iter().filter(move |tolerance| {
        let applies_to = |measure: &Measure| match tolerance.measure {
            Some(named) => *measure == named || measure.parent() == Some(named),
            None => *measure != Measure::ErrorRatio,
        };
        !measures.is_empty() && !measures.iter().any(applies_to)
    })
}

pub(crate) fn unused_tolerance(tolerances: &[Tolerance], measures: &[Measure]) -> Option<Obstacle> {
    let tolerance = unused(tolerances, measures).next()?;
    Some(Obstacle::UnusedTolerance(tolerance.scope()))
}

/// Returns a warning for each tolerance that is probably a mistake, or applies to none of the `measures`. `titles` are the
/// names of a table's columns, in the same order.
pub(crate) fn unused_tolerance_findings(
    tolerances: &[Tolerance],
    measures: &[Measure],
    titles: &[&str],
) -> Vec<Finding> {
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
    unused(tolerances, measures)
        .map(|tolerance| format!("the tolerance {} has no effect; {hint}", tolerance.scope()))
        .chain(Tolerance::warnings(tolerances))
        .map(|message| Finding::warning(code::COMPARE_UNUSED_TOLERANCE, message))
        .collect()
}
