//! Ends a search whose load is limited by a quota, a policy or RBAC. Such a limit does not depend on the rate.

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;
use thresholds::{Evaluation, evaluate, is_on, is_on_ratio, parse_bound, quantile};

/// HTTP 403 must explain this fraction of a step's errors.
const MIN_FORBIDDEN_RATIO: f64 = 0.9;
const ERROR_METRICS: [&str; 4] = [
    "errors",
    "status_403",
    "workflow_error_ratio",
    "workflow_failed",
];

#[derive(Default)]
pub(crate) struct ForbiddenCheck {
    was_forbidden: Cell<bool>,
}

impl ForbiddenCheck {
    /// Fails if HTTP 403 has failed both this step and the previous step. A single failure may be transient.
    pub(crate) fn after_step(
        &self,
        step: &str,
        outcome: &load::Outcome,
        evaluation: &Evaluation,
    ) -> Result<(), Failure> {
        let is_forbidden = is_forbidden(step, outcome, evaluation)?;
        if self.was_forbidden.replace(is_forbidden) && is_forbidden {
            let message = "requests were forbidden (HTTP 403), so the step does not measure a capacity; \
                           if the cause is a quota, raise it, or delete each object in a workflow";
            return Err(Failure::new("not-measured", message));
        }
        Ok(())
    }
}

fn is_forbidden(
    step: &str,
    outcome: &load::Outcome,
    evaluation: &Evaluation,
) -> Result<bool, Failure> {
    if !evaluation.is_error_failure || evaluation.is_component_failure() {
        return Ok(false);
    }
    let count = evaluate(step, &[], &["status_403"])?.values.pop().flatten();
    let count = count.unwrap_or(0.0);
    let mut failed = evaluation.failed_thresholds.iter();
    // The count exceeds the errors if the profile expects the status.
    Ok(
        (MIN_FORBIDDEN_RATIO..=1.0).contains(&(count / outcome.failed as f64))
            && failed.any(|threshold| count >= errors_to_fail(threshold, outcome.sent as f64)),
    )
}

/// Returns the number of errors among `sent` requests that explains the failure of a threshold.
fn errors_to_fail(threshold: &str, sent: f64) -> f64 {
    let is_on_errors = ERROR_METRICS.iter().any(|name| is_on(threshold, name));
    match (is_on_errors, is_on_ratio(threshold)) {
        (true, true) => parse_bound(threshold) * sent,
        (true, false) => parse_bound(threshold),
        // Errors count as slow in a percentile. For any other metric, most requests must have failed.
        (false, _) => (1.0 - quantile(threshold).unwrap_or(0.5)) * sent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tolerated_errors_explain_no_failure() {
        for (threshold, errors) in [
            ("errors ratio < 5%", 50.0),
            ("errors count < 3", 3.0),
            ("workflow_error_ratio < 0.1%", 1.0),
            ("response p99 < 1s", 10.0),
            ("unanswered < 10", 500.0),
        ] {
            assert_eq!(
                errors_to_fail(threshold, 1000.0).round(),
                errors,
                "{threshold}"
            );
        }
    }
}
