//! Evaluates the values of a threshold, and converts the result to the report's format.

use kperf_report::{Finding, Report, Threshold, ThresholdCause};
use kperf_text::Amount;

use super::{Failures, Measurement, Operator, Population, ThresholdSpec, Unit, api_slos};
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
        let mut values = self.measurements(report, failures);
        values.extend(self.omitted_measurements(report));
        // For a plugin's latency with the name of a component's metric, `m` stands for minutes. The parser has read
        // it as millicores, and divided the limit by 1,000.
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

    /// Evaluates the latency of some of a benchmark's objects. A finished `run` supplies the pauses of the process.
    pub(super) fn evaluate_objects(
        &self,
        objects: &Population<'_>,
        run: Option<&Report>,
    ) -> Evaluation {
        let generator = run.and_then(GeneratorEffect::on_objects);
        let latency = self.latency(objects, Failures::CountAsSlow, generator.as_ref());
        self.evaluate_values(Vec::from_iter(latency), None)
    }

    /// The value with the worst result decides. `generator` is set if the values depend on the load.
    pub(super) fn evaluate_values(
        &self,
        values: Vec<Measurement>,
        generator: Option<GeneratorEffect>,
    ) -> Evaluation {
        let mut evaluation = self.without_value(None);
        let is_evaluable =
            |value: &Measurement| !value.value().is_nan() || value.lacks_all_samples();
        let values = values.into_iter().filter(is_evaluable);
        for mut measurement in values.map(Measurement::with_incomplete_cost) {
            let Some(divisor) = self.unit.divisor_for(&measurement.unit) else {
                evaluation.problem = Some(self.unit.describe_mismatch(&measurement.unit));
                continue;
            };
            if self.unit != Unit::Plain {
                self.unit.as_str().clone_into(&mut measurement.unit);
            }
            measurement.estimate = measurement.estimate.divide(divisor);
            // Under the complete load, the value might have been arbitrarily worse.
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
        self.operator.worst_value(self.limit)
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
            Decision::Inconclusive => reasons.min_by_key(|reason| self.rank(reason)),
        }
    }

    /// Orders the reasons for an inconclusive result. The reason with the lowest rank is reported.
    fn rank(&self, reason: &Uncertainty) -> u8 {
        match reason {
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
            // These reasons widen the bounds only slightly, so any other reason is more likely to be decisive.
            Uncertainty::IdleTime | Uncertainty::HistogramBucket => 4,
            _ => 2,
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
            cause: None,
            implicit: false,
        };
        let Some(measurement) = &self.measurement else {
            threshold.reason = self.problem.clone().unwrap_or_default();
            return threshold;
        };
        threshold.unit.clone_from(&measurement.unit);
        threshold.reason = match self.uncertainty() {
            // Without a reason, a lower bound or an interpolated quantile would look like the true value.
            None if self.decision == Decision::Fail && measurement.is_lower_bound()
                || (measurement.estimate.reasons).contains(&Uncertainty::HistogramBucket) =>
            {
                describe_bounds(measurement, spec.limit)
            }
            None => String::new(),
            Some(_) if self.decision == Decision::Fail && self.value.is_none() => {
                threshold.set_cause(ThresholdCause::NoSuccess);
                return threshold;
            }
            Some(missing) if self.decision == Decision::Fail => describe_missing(spec, missing),
            Some(reason) => match threshold_cause(reason) {
                Some(cause) => {
                    threshold.set_cause(cause);
                    return threshold;
                }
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

    /// Explains an inconclusive result.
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
        let reason = (self.uncertainty()).filter(|_| self.decision == Decision::Inconclusive)?;
        let (bounds, remedy) = (
            describe_bounds(measurement, self.spec.limit),
            reason.remedy(),
        );
        let message = format!(
            "threshold `{expression}` is inconclusive: {bounds}, because {reason}; {remedy}"
        );
        Some(Finding::warning(code::THRESHOLD_INCONCLUSIVE, message))
    }
}

/// The cause of an inconclusive threshold that has a measured value.
pub(super) fn threshold_cause(reason: Uncertainty) -> Option<ThresholdCause> {
    match reason {
        Uncertainty::SendLag { .. }
        | Uncertainty::UndeliveredLoad
        | Uncertainty::UncountedDrops => Some(ThresholdCause::GeneratorSaturated),
        Uncertainty::GeneratorFailed => Some(ThresholdCause::GeneratorFailed),
        Uncertainty::MissingSamples { .. } => Some(ThresholdCause::MissingSamples),
        Uncertainty::HistogramBucket
        | Uncertainty::StreamWait
        | Uncertainty::CredentialWait
        | Uncertainty::UnfinishedObjects
        | Uncertainty::TimestampResolution
        | Uncertainty::ScrapeGap
        | Uncertainty::LateScrape
        | Uncertainty::UnscrapedServer
        | Uncertainty::OmittedSeries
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
        | Uncertainty::ConfidenceInterval { .. }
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
    // An exclusive bound lies just above its boundary, which may be the limit.
    let format = |value: f64| {
        let value = if value == limit.next_up() {
            limit
        } else {
            value
        };
        number_format::amount(&Amount::distinct_from(value, limit, &measurement.unit))
    };
    let subject = match &measurement.component {
        Some(component) => format!("the value for {component}"),
        None => "the value".to_owned(),
    };
    let has_lower_bound = lower > 0.0 && lower.is_finite();
    let has_upper_bound = upper.is_finite();
    match (has_lower_bound, has_upper_bound) {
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
