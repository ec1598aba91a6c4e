//! Evaluates the thresholds of a measured load, which apply to the period of the incident.

use kperf_sdk::benchmark::prelude::*;
use kperf_text::{Amount, line, seconds};
use thresholds::{describe_failure, is_on, parse_bound};

use crate::{config::MeasuredLoad, names::code, period_boundary::exceeds_limit};

pub(crate) struct LoadThreshold {
    pub(crate) subject: String,
    pub(crate) status: ThresholdStatus,
    pub(crate) message: String,
}

/// The subject names a JUnit test case, so it must not change.
fn subject(load: &MeasuredLoad, expression: &str) -> String {
    format!("{}: {expression}", load.name)
}

pub(crate) fn announce(load: &MeasuredLoad) {
    for expression in &load.thresholds {
        run::announce_threshold(&subject(load, expression));
    }
}

/// `outage` has the lower and upper bound of a gap without responses that outlasted the phase, in seconds. The host
/// evaluates only the part of that gap within the phase.
pub(crate) fn evaluate(
    load: &MeasuredLoad,
    phase: &str,
    outage: Option<(f64, f64)>,
) -> Result<Vec<LoadThreshold>, Failure> {
    // The extra expression only fetches the error ratio for the failure messages. Its evaluation is removed again.
    let expressions = [&load.thresholds[..], &["errors ratio".to_owned()]].concat();
    let mut evaluations = run::evaluate(phase, &expressions, None)?;
    let error_ratio = evaluations.pop().and_then(|errors| errors.measured);
    let results = load
        .thresholds
        .iter()
        .zip(evaluations)
        .map(|(expression, evaluation)| {
            let subject = subject(load, expression);
            if let Some(explanation) = &evaluation.explanation {
                findings::warning(
                    code::BENCHMARK_THRESHOLD_INCONCLUSIVE,
                    &format!("{phase}: {explanation}"),
                );
            }
            let (status, problem) = match (evaluation.status, outage) {
                (ThresholdStatus::Passed, Some(outage @ (_, max_gap)))
                    if exceeds_limit(max_gap, expression) =>
                {
                    describe_outage(expression, outage)
                }
                (ThresholdStatus::Passed, _) => {
                    let gap = outage
                        .filter(|_| is_on(expression, "longest_gap"))
                        .map(|(_, gap)| gap);
                    let value = gap.or(evaluation.measured).map_or(String::new(), |value| {
                        let value =
                            Amount::distinct_from(value, parse_bound(expression), &evaluation.unit);
                        format!(" (measured {value})")
                    });
                    let message = format!("{subject} passed during the incident{value}");
                    return LoadThreshold {
                        subject,
                        status: ThresholdStatus::Passed,
                        message,
                    };
                }
                (ThresholdStatus::Failed, _) => (
                    ThresholdStatus::Failed,
                    describe_failure(expression, &evaluation, error_ratio.unwrap_or(0.0)),
                ),
                (status, _) => (
                    status,
                    format!("threshold `{expression}` was not evaluated"),
                ),
            };
            let message = format!("{}: {problem}", line(phase));
            LoadThreshold {
                subject,
                status,
                message,
            }
        });
    Ok(results.collect())
}

fn describe_outage(expression: &str, (min_gap, gap): (f64, f64)) -> (ThresholdStatus, String) {
    let (status, result) = match exceeds_limit(min_gap, expression) {
        true => (ThresholdStatus::Failed, "failed"),
        false => (ThresholdStatus::Inconclusive, "is inconclusive"),
    };
    let length = match min_gap < gap {
        true => format!("{} to {}", seconds(min_gap), seconds(gap)),
        false => seconds(gap),
    };
    (
        status,
        format!(
            "threshold `{expression}` {result}: the outage outlasted the period, and took {length}"
        ),
    )
}
