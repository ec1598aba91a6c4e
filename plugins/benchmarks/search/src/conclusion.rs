//! Words the result of a search.

use kperf_sdk::benchmark::prelude::*;

use crate::{dimension::Dimension, steps::StepResult, sustained_rate::UnconfirmedPass};

/// The reason why a search stopped before it reached the requested precision.
#[derive(Clone, Debug)]
pub(crate) enum EarlyStop {
    /// The time or the steps ran out. The bounds found so far may still be a valid result.
    Exhausted(&'static str),
    /// A step could not be run.
    StepError(String),
}

impl EarlyStop {
    fn reason(&self) -> &str {
        match self {
            Self::Exhausted(reason) => reason,
            Self::StepError(reason) => reason,
        }
    }
}

/// Builds the conclusion of the search. `is_conclusive` is true if the two bounds are close enough to be a result.
pub(crate) fn conclude(
    Dimension {
        display_unit: unit,
        upper_bound_hint,
        ..
    }: Dimension,
    highest_passed: Option<(f64, StepResult)>,
    lowest_failed: Option<(f64, StepResult)>,
    diagnosis: Option<&run::Diagnosis>,
    early_stop: Option<EarlyStop>,
    unconfirmed: Option<UnconfirmedPass>,
    is_conclusive: bool,
) -> Verdict {
    let describe_failures = |step: &StepResult| step.failures.join(", ");
    let stop_note = early_stop
        .as_ref()
        .map(|early_stop| format!(". The search stopped early: {}", early_stop.reason()))
        .unwrap_or_default();
    let bottleneck = diagnosis.map_or_else(String::new, |diagnosis| {
        format!(
            ". Latency: {}. Bottleneck: {}",
            diagnosis.breakdown, diagnosis.explanation
        )
    });
    if let Some(pass) = unconfirmed.filter(|_| !is_conclusive) {
        return Verdict::failed(format!(
            "inconclusive: {} {unit} passed, but may have relied on a burst, because overloaded steps finished only {:.1} {unit}{bottleneck}{stop_note}",
            pass.rate, pass.sustained_rate
        ));
    }
    let Some((passed_rate, _)) = highest_passed else {
        return Verdict::failed(match lowest_failed {
            Some((rate, step)) => format!(
                "inconclusive: even the lowest step, {rate} {unit}, did not pass: {}{bottleneck}{stop_note}",
                describe_failures(&step)
            ),
            None => format!("inconclusive: no step has a result{stop_note}"),
        });
    };
    let Some((rate, step)) = lowest_failed else {
        return Verdict::failed(match early_stop {
            Some(_) => {
                format!("inconclusive: all thresholds passed up to {passed_rate} {unit}{stop_note}")
            }
            None => format!(
                "inconclusive: all thresholds passed up to {passed_rate} {unit}, {upper_bound_hint}"
            ),
        });
    };
    let is_generator_limited = diagnosis.is_some_and(|diagnosis| diagnosis.is_generator_limited);
    if !is_conclusive || step.is_inconclusive() && !is_generator_limited {
        return Verdict::failed(format!(
            "inconclusive: all thresholds passed up to {passed_rate} {unit}; at {rate} {unit}, {}{bottleneck}{stop_note}",
            describe_failures(&step)
        ));
    }
    if is_generator_limited {
        return Verdict::failed(format!(
            "inconclusive: the server sustains at least {passed_rate} {unit}, but the load generator was the bottleneck{bottleneck}"
        ));
    }
    Verdict::passed(format!(
        "capacity is between {passed_rate} and {rate} {unit}: at {rate} {unit}, {}{bottleneck}{stop_note}",
        describe_failures(&step)
    ))
}
