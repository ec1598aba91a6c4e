//! Evaluates the values of a threshold, and converts the result to the report's format.

use kperf_report::{Finding, Report, Threshold};
use kperf_text::Amount;
use run_result::InvalidMeasurement;

use super::{Failures, Measurement, Operator, ThresholdSpec, Unit, api_slos};
use crate::{
    estimate::{Decision, Estimate, GeneratorEffect, MissingCause, Uncertainty},
    names::code,
    terminal_summary::number_format,
};

/// The result of one threshold.
#[derive(Clone, Debug)]
pub(super) struct Evaluation {
    pub(super) spec: ThresholdSpec,
    pub(super) decision: Decision,
    /// The value that has decided the result, in the unit of the limit.
    pub(super) measurement: Option<Measurement>,
    /// The worst of all values. It differs from that of `measurement` only if bounds have decided the result.
    value: Option<f64>,
    /// Why there is no value, unless the metric just has no samples.
    problem: Option<String>,
}

impl ThresholdSpec {
    /// Evaluates a part of a run, such as a window. Failures count against the result for the whole run.
    pub(super) fn evaluate(&self, report: &Report) -> Evaluation {
        self.evaluate_with(report, Failures::EvaluatedElsewhere)
    }

    /// True if the report has a value for this threshold, even if its result omits the value because it is only a bound.
    pub fn has_value(&self, report: &Report) -> bool {
        self.evaluate(report).value.is_some()
    }

    pub(super) fn evaluate_with(&self, report: &Report, failures: Failures) -> Evaluation {
        let mut values = self.bound_costs(self.measurements(report, failures), report);
        values.extend(self.omitted_measurements(report));
        // For a plugin's latency with the name of a component's metric, `m` stands for minutes.
        if self.unit == Unit::Cores && self.has_statistic() && !values.is_empty() {
            let mut spec = self.clone();
            (spec.limit, spec.unit) = (self.limit * 1e3 * 60.0, Unit::Seconds);
            return spec.evaluate_with(report, failures);
        }
        if values.is_empty() && self.is_preset {
            return self.without_value(Some(api_slos::NO_CALLS.to_owned()));
        }
        let depends_on_load = self.is_load_threshold() || self.is_server_threshold();
        self.evaluate_values(
            values,
            GeneratorEffect::of(report).filter(|_| depends_on_load),
        )
    }

    /// The value with the worst result decides. `generator` is set if the values depend on the load.
    pub(super) fn evaluate_values(
        &self,
        values: Vec<Measurement>,
        generator: Option<GeneratorEffect>,
    ) -> Evaluation {
        let mut evaluation = self.without_value(None);
        let counts = |value: &Measurement| !value.value().is_nan() || value.lacks_all_samples();
        for mut measurement in values.into_iter().filter(counts) {
            let Some(divisor) = self.unit.divisor_for(&measurement.unit) else {
                evaluation.problem = Some(self.unit.describe_mismatch(&measurement.unit));
                continue;
            };
            if self.unit != Unit::Plain {
                self.unit.as_str().clone_into(&mut measurement.unit);
            }
            measurement.estimate = measurement.estimate.divide(divisor);
            if let Some(reason) = generator.and_then(|generator| generator.incomplete_load_reason())
            {
                let (value, worst) = (measurement.value(), self.worst_value());
                let (lower, upper) = (value.min(worst), value.max(worst));
                measurement.estimate = measurement.estimate.widen(lower, upper, reason);
            }
            let value = measurement.value();
            if !value.is_nan() && (evaluation.value).is_none_or(|worst| self.is_worse(value, worst))
            {
                evaluation.value = Some(value);
            }
            let decision = self.decide(&measurement.estimate);
            let is_worst = evaluation.measurement.as_ref().is_none_or(|worst| {
                decision < evaluation.decision
                    || decision == evaluation.decision && self.is_worse(value, worst.value())
            });
            if is_worst {
                (evaluation.decision, evaluation.measurement) = (decision, Some(measurement));
            }
        }
        evaluation
    }

    fn decide(&self, estimate: &Estimate) -> Decision {
        let decide =
            |operator: Operator| estimate.decide(|value| operator.holds(value, self.limit));
        match self.operator {
            Operator::Equal => decide(Operator::AtMost).min(decide(Operator::AtLeast)),
            operator => decide(operator),
        }
    }

    /// A value that fails every finite limit.
    pub(super) fn worst_value(&self) -> f64 {
        if self.is_upper_bound() {
            f64::INFINITY
        } else {
            f64::NEG_INFINITY
        }
    }

    pub(super) fn without_value(&self, problem: Option<String>) -> Evaluation {
        Evaluation {
            spec: self.clone(),
            decision: Decision::Inconclusive,
            measurement: None,
            value: None,
            problem,
        }
    }
}

impl Evaluation {
    pub(super) fn value(&self) -> Option<f64> {
        self.value
    }

    /// Whether the measured value is within the limit, whatever its bounds.
    pub(super) fn is_within_limit(&self) -> bool {
        let spec = &self.spec;
        self.value()
            .is_some_and(|value| spec.operator.holds(value, spec.limit))
    }

    /// The reason for the bound that contradicts the measured value.
    pub(super) fn uncertainty(&self) -> Option<Uncertainty> {
        let measurement = self.measurement.as_ref()?;
        let reasons = measurement.estimate.reasons.iter().copied();
        let is_missing =
            |reason: &Uncertainty| matches!(reason, Uncertainty::MissingSamples { .. });
        match self.decision {
            Decision::Pass => None,
            Decision::Fail => reasons
                .filter(|_| self.is_within_limit() || measurement.lacks_all_samples())
                .find(is_missing),
            Decision::Inconclusive => reasons.min_by_key(|reason| match reason {
                Uncertainty::GeneratorFailed
                | Uncertainty::UndeliveredLoad
                | Uncertainty::UncountedDrops => 0,
                Uncertainty::MissingSamples {
                    cause:
                        MissingCause::Failed
                        | MissingCause::PossiblyFailed
                        | MissingCause::Unfinished
                        | MissingCause::Pending
                        | MissingCause::Untimed,
                    ..
                }
                | Uncertainty::UnfinishedObjects
                    if self.is_within_limit() =>
                {
                    1
                }
                // This reason is recorded only if it exceeds the effect of the send lag.
                Uncertainty::LastResponse => 1,
                Uncertainty::MissingSamples { .. } | Uncertainty::UnfinishedObjects => 3,
                // Idle time widens the bounds only slightly, so any other reason is more likely to be decisive.
                Uncertainty::IdleTime => 4,
                _ => 2,
            }),
        }
    }

    pub(super) fn to_threshold(&self) -> Threshold {
        let spec = &self.spec;
        let mut threshold = Threshold {
            expression: spec.expression.clone(),
            measured: self.value(),
            limit: spec.limit,
            unit: spec.unit.as_str().to_owned(),
            passed: self.decision == Decision::Pass,
            reason: String::new(),
        };
        let Some(measurement) = &self.measurement else {
            threshold.reason = self.problem.clone().unwrap_or_default();
            return threshold;
        };
        threshold.unit.clone_from(&measurement.unit);
        threshold.reason = match self.uncertainty() {
            // Without a reason, a lower bound would look like the true value.
            None if self.decision == Decision::Fail && measurement.is_lower_bound() => {
                describe_bounds(measurement, spec.limit)
            }
            None => String::new(),
            Some(_) if self.decision == Decision::Fail && self.value.is_none() => {
                InvalidMeasurement::NoSuccess.reason().to_owned()
            }
            Some(missing) if self.decision == Decision::Fail => describe_missing(spec, missing),
            Some(reason) => match invalid_measurement(reason) {
                Some(invalid) => invalid.reason().to_owned(),
                // A bound of a scraped metric is not a measured value.
                None => {
                    threshold.measured = None;
                    format!(
                        "{}, because {reason}",
                        describe_bounds(measurement, spec.limit)
                    )
                }
            },
        };
        threshold
    }

    /// Explains an inconclusive result, or a result that depends on the interpolation within a bucket.
    pub(super) fn finding(&self, report: &Report) -> Option<Finding> {
        let expression = &self.spec.expression;
        let Some(measurement) = &self.measurement else {
            let mismatch = self.spec.describe_mismatch(report);
            let remedy = match self.spec.selector().server_event() {
                Some(_) => {
                    "a count is 0 only if the scraped API servers expose it and did not restart, and its labels are \
                     those of a row of `server_requests` or `server_answered`; check the warnings, or remove the labels"
                }
                None => mismatch.as_deref().unwrap_or(
                    "check that its work ran and succeeded, and that the JSON report has a metric with these labels",
                ),
            };
            let message = format!("threshold `{expression}` has no samples; {remedy}");
            let finding = Finding::warning(code::THRESHOLD_INCONCLUSIVE, message);
            return self.problem.is_none().then_some(finding);
        };
        let (code, problem, measurement, reason) = if self.decision == Decision::Inconclusive {
            let (measurement, reason) = (measurement.clone(), self.uncertainty()?);
            (
                code::THRESHOLD_INCONCLUSIVE,
                "is inconclusive",
                measurement,
                reason,
            )
        } else {
            let estimate = measurement.estimate.clone().within(measurement.bucket);
            // A bucket excludes its lower boundary.
            let mut open = estimate.clone();
            open.lower = estimate.lower.next_up().min(measurement.estimate.lower);
            if self.spec.decide(&open) == self.decision {
                return None;
            }
            let measurement = Measurement {
                estimate,
                ..measurement.clone()
            };
            let problem = "uses an interpolated value";
            (
                code::THRESHOLD_BUCKET,
                problem,
                measurement,
                Uncertainty::HistogramBucket,
            )
        };
        let (bounds, remedy) = (
            describe_bounds(&measurement, self.spec.limit),
            reason.remedy(),
        );
        let message =
            format!("threshold `{expression}` {problem}: {bounds}, because {reason}; {remedy}");
        Some(Finding::warning(code, message))
    }
}

/// The report's code for an inconclusive threshold that has a measured value.
pub(super) fn invalid_measurement(reason: Uncertainty) -> Option<InvalidMeasurement> {
    match reason {
        Uncertainty::SendLag { .. }
        | Uncertainty::UndeliveredLoad
        | Uncertainty::UncountedDrops => Some(InvalidMeasurement::GeneratorSaturated),
        Uncertainty::GeneratorFailed => Some(InvalidMeasurement::GeneratorFailed),
        Uncertainty::MissingSamples { .. } => Some(InvalidMeasurement::MissingSamples),
        Uncertainty::HistogramBucket
        | Uncertainty::StreamWait
        | Uncertainty::CredentialWait
        | Uncertainty::UnfinishedObjects
        | Uncertainty::TimestampResolution
        | Uncertainty::ScrapeGap
        | Uncertainty::LateScrape
        | Uncertainty::UnscrapedServer
        | Uncertainty::PartialPeriod
        | Uncertainty::Restart
        | Uncertainty::IdleTime
        | Uncertainty::LastResponse
        | Uncertainty::WorkflowRampUp
        | Uncertainty::UnfinishedRampUp
        | Uncertainty::NoFreeClient
        | Uncertainty::RecoveryNotObserved
        | Uncertainty::PausedLoad
        | Uncertainty::UncertainImpact
        | Uncertainty::TooFewResponses
        | Uncertainty::LateFirstEvent
        | Uncertainty::SearchPrecision => None,
    }
}

fn describe_missing(spec: &ThresholdSpec, missing: Uncertainty) -> String {
    if spec.is_latency() {
        format!("{missing}, so their latency is unknown")
    } else {
        format!("{missing}, and count as failed")
    }
}

fn describe_bounds(measurement: &Measurement, limit: f64) -> String {
    let Estimate {
        value,
        lower,
        upper,
        ..
    } = measurement.estimate;
    let format =
        |value| number_format::amount(&Amount::distinct_from(value, limit, &measurement.unit));
    let subject = match &measurement.component {
        Some(component) => format!("the value for {component}"),
        None => "the value".to_owned(),
    };
    match (lower > 0.0 && lower.is_finite(), upper.is_finite()) {
        _ if value.is_nan() => format!("{subject} is unknown"),
        (true, true) => format!(
            "{subject} is between {} and {}",
            format(lower),
            format(upper)
        ),
        (true, false) if lower == value.next_up() => {
            format!("{subject} is above {}", format(value))
        }
        (true, false) => format!("{subject} is at least {}", format(lower)),
        (false, false) if lower == value => format!("{subject} is at least {}", format(lower)),
        (false, true) => format!("{subject} is at most {}", format(upper)),
        (false, false) => format!("{subject} may be higher or lower than {}", format(value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_have_enough_digits_to_differ_from_the_limit() {
        let mut measurement = Measurement::new(17.996, "per-second");
        measurement.estimate =
            (measurement.estimate).widen(17.996, 18.004, Uncertainty::LastResponse);
        assert_eq!(
            describe_bounds(&measurement, 18.0),
            "the value is between 17.996/s and 18.004/s"
        );
    }
}
