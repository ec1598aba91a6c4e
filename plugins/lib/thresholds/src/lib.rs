//! Evaluates thresholds and metric expressions for one phase of a run.

mod expression;
mod names;

use kperf_sdk::benchmark::prelude::*;
use kperf_text::Amount;

pub use crate::expression::{
    can_abort, comparison, has_options, is_on, is_on_components, is_on_ratio, is_on_servers,
    is_on_workflows, is_upper_bound, label, latency_bound, parse_bound, quantile,
};
use crate::names::metric;

/// The metrics that each observed period reports. `component_instances` also lists the components without data.
const SUMMARY_PREFIXES: [&str; 3] = ["component_instances", "component_cpu", "component_memory"];

pub struct Evaluation {
    /// A message for each threshold that did not pass.
    pub failures: Vec<String>,
    /// The messages in `failures` whose thresholds are inconclusive.
    pub inconclusive: Vec<String>,
    /// The expression of each threshold that did not pass.
    pub failed_thresholds: Vec<String>,
    /// True if thresholds failed only because requests failed.
    pub is_error_failure: bool,
    /// The values of the additional expressions.
    pub values: Vec<Option<f64>>,
    /// The first threshold whose metric has no samples.
    pub not_measured: Option<String>,
    /// The number of failed thresholds that have no samples.
    unmeasured_count: usize,
    component_warnings: Vec<String>,
}

impl Evaluation {
    /// Returns true if no threshold failed, but one was inconclusive.
    pub fn is_inconclusive(&self) -> bool {
        !self.failures.is_empty() && self.failures == self.inconclusive
    }

    /// Returns true if thresholds failed, and all of them are on observed components.
    pub fn is_component_failure(&self) -> bool {
        let failed = &self.failed_thresholds;
        !failed.is_empty() && failed.iter().all(|text| is_on_components(text))
    }

    /// Fails if the metric of a threshold has no samples although the step produced some, because no other rate would
    /// change that.
    pub fn ensure_measured(&self, has_samples: bool) -> Result<(), Failure> {
        match &self.not_measured {
            // An overloaded server or component may stop responding, so another threshold that failed decides the step.
            Some(_) if self.unmeasured_count < self.failures.len() => Ok(()),
            Some(threshold) if is_on_components(threshold) && has_samples => {
                let problem = format!(
                    "threshold `{threshold}` was not evaluated, because the step has no complete value for it"
                );
                Err(Failure::new(
                    "not-measured",
                    [vec![problem], self.component_warnings.clone()]
                        .concat()
                        .join("; "),
                ))
            }
            Some(threshold) if has_samples => {
                let message = format!(
                    "threshold `{threshold}` uses a metric that this search does not measure"
                );
                Err(Failure::invalid_config("limits", message))
            }
            _ => Ok(()),
        }
    }
}

/// Measures the API servers and the observed components during a part of the run, if its thresholds need them.
/// For the components, the period ends at the next checkpoint.
pub struct Period<'a> {
    part: &'a str,
    thresholds: &'a [String],
    reading: Option<servers::Reading>,
    observer: servers::Observer,
}

impl<'a> Period<'a> {
    /// Without access to the server metrics, a threshold on them has no samples.
    pub fn start(part: &'a str, thresholds: &'a [String]) -> Result<Self, Failure> {
        let observer = servers::Observer::create(None)?;
        if thresholds.iter().any(|text| is_on_components(text)) {
            observer.start(Some(part))?;
        }
        let needs_reading = thresholds.iter().any(|threshold| is_on_servers(threshold));
        let reading = needs_reading
            .then(servers::Reading::start)
            .and_then(Result::ok);
        Ok(Self {
            part,
            thresholds,
            reading,
            observer,
        })
    }

    /// Must directly follow the work, because idle time lowers the rates of the components.
    pub fn stop(&self) {
        self.observer.stop();
    }

    /// Evaluates the thresholds and the additional metric `expressions`.
    pub fn evaluate(self, expressions: &[&str]) -> Result<Evaluation, Failure> {
        // The last values of a component can take seconds, which must not count for the API servers.
        let mut results = evaluate_all(
            self.part,
            self.thresholds,
            expressions,
            self.reading.as_ref(),
        )?;
        let observed = self.observer.finish(None);
        for mut measure in observed.measures {
            let has_prefix = |prefix| measure.name.starts_with(prefix);
            let has_threshold = self
                .thresholds
                .iter()
                .any(|text| is_on(text, &measure.name));
            if SUMMARY_PREFIXES.iter().any(has_prefix) || has_threshold {
                measure.labels.push(Label::from(("part", self.part)));
                run::report_metric(&measure.name, measure.value, &measure.unit, &measure.labels);
            }
        }
        for (threshold, result) in self.thresholds.iter().zip(&mut results) {
            if is_on_components(threshold)
                && let Some(result_of_component) =
                    run::evaluate(self.part, std::slice::from_ref(threshold), None)?.pop()
            {
                *result = result_of_component;
            }
        }
        Ok(Evaluation {
            component_warnings: observed.warnings,
            ..summarise(self.thresholds, &results)
        })
    }
}

/// Evaluates `thresholds` and the additional metric `expressions` for the phase named `phase`.
pub fn evaluate(
    phase: &str,
    thresholds: &[String],
    expressions: &[&str],
) -> Result<Evaluation, Failure> {
    evaluate_all(phase, thresholds, expressions, None)
        .map(|results| summarise(thresholds, &results))
}

/// Returns the results of the thresholds, the error ratio and the expressions, in this order.
fn evaluate_all(
    phase: &str,
    thresholds: &[String],
    expressions: &[&str],
    reading: Option<&servers::Reading>,
) -> Result<Vec<run::Evaluation>, Failure> {
    let expressions = [&[ERROR_RATIO_EXPRESSION], expressions].concat();
    let expressions = expressions
        .iter()
        .map(|expression| (*expression).to_owned());
    let queries: Vec<String> = thresholds.iter().cloned().chain(expressions).collect();
    match run::evaluate(phase, &queries, reading) {
        // The server may be too busy to serve its metrics.
        Err(failure) if reading.is_some() && failure.code != "interrupted" => {
            run::evaluate(phase, &queries, None)
        }
        results => results,
    }
}

/// `results` is in the order of [`evaluate_all`].
fn summarise(thresholds: &[String], results: &[run::Evaluation]) -> Evaluation {
    let (threshold_results, expression_results) =
        results.split_at(thresholds.len().min(results.len()));
    let (error_result, expression_results) =
        expression_results.split_at(expression_results.len().min(1));
    let error_ratio = error_result
        .first()
        .and_then(|result| result.measured)
        .unwrap_or(0.0);
    let pairs = thresholds.iter().zip(threshold_results);
    let failures = pairs.filter(|(_, result)| result.status != ThresholdStatus::Passed);
    // A threshold differs from its comparison if it has options, such as a window, or is a preset for kinds of API calls.
    // A window or a kind of API call also lacks a value if all of its requests failed.
    let may_lack_value =
        |threshold: &str| error_ratio > 0.0 && comparison(threshold) != threshold.trim();
    let (inconclusive, decided): (Vec<_>, Vec<_>) =
        (failures.clone()).partition(|(_, result)| result.status == ThresholdStatus::Inconclusive);
    let mut unmeasured = (decided.into_iter()).filter(|(threshold, result)| {
        result.status == ThresholdStatus::NoSamples && !may_lack_value(threshold)
    });
    let describe = |(threshold, result): (&String, &run::Evaluation)| {
        describe_failure(threshold, result, error_ratio)
    };
    let is_on_latency = |(threshold, result): (&String, &run::Evaluation)| {
        result.status == ThresholdStatus::Failed
            && result.measured.is_some()
            && result.unit == "seconds"
            && !is_within_limit(threshold, result)
    };
    let has_latency_failure =
        error_ratio <= MAX_ERROR_RATIO_FOR_LATENCY && failures.clone().any(is_on_latency);
    Evaluation {
        is_error_failure: error_ratio > 0.0 && failures.clone().count() > 0 && !has_latency_failure,
        unmeasured_count: unmeasured.clone().count(),
        component_warnings: Vec::new(),
        not_measured: unmeasured.next().map(|(threshold, _)| threshold.clone()),
        failed_thresholds: failures
            .clone()
            .map(|(threshold, _)| threshold.clone())
            .collect(),
        failures: failures.map(describe).collect(),
        inconclusive: inconclusive.into_iter().map(describe).collect(),
        values: expression_results
            .iter()
            .map(|result| result.measured)
            .collect(),
    }
}

/// With a higher error ratio, a latency threshold fails whatever the latency.
const MAX_ERROR_RATIO_FOR_LATENCY: f64 = 0.5;
/// The expression for the ratio of failed requests.
const ERROR_RATIO_EXPRESSION: &str = "errors ratio";

/// True if the measured value alone would have passed an upper bound.
fn is_within_limit(threshold: &str, result: &run::Evaluation) -> bool {
    is_upper_bound(threshold)
        && result
            .measured
            .is_some_and(|value| value < parse_bound(threshold))
}

/// Describes a failed threshold, for example: threshold `response p99 < 1s` failed (measured 1.27s).
pub fn describe_failure(threshold: &str, result: &run::Evaluation, error_ratio: f64) -> String {
    match (result.measured, &*result.unit) {
        _ if result.status == ThresholdStatus::Inconclusive => {
            format!("threshold `{threshold}` is inconclusive")
        }
        // Only successful requests have a latency, and few succeeded.
        (Some(_), "seconds")
            if error_ratio > MAX_ERROR_RATIO_FOR_LATENCY && !is_on_components(threshold) =>
        {
            format!(
                "threshold `{threshold}` failed ({:.0}% of requests returned errors)",
                error_ratio * 100.0
            )
        }
        _ if is_within_limit(threshold, result) => {
            format!(
                "threshold `{threshold}` failed (too much of the work failed or did not finish)"
            )
        }
        (None, _) if result.status == ThresholdStatus::Failed => {
            format!("threshold `{threshold}` failed (all of its work failed)")
        }
        (None, _) => format!("threshold `{threshold}` failed (no samples)"),
        (Some(value), unit) => format!(
            "threshold `{threshold}` failed (measured {})",
            Amount::distinct_from(value, parse_bound(threshold), unit)
        ),
    }
}

/// Records the limit of each latency threshold as the metric `latency_threshold`, so that exporters can draw it. The
/// report's own thresholds are only those that apply to the whole run.
pub fn report_latency_thresholds(thresholds: &[String], load: Option<&str>) {
    for threshold in thresholds {
        if let Some(bound) = latency_bound(threshold) {
            let labels = [("expression", threshold.as_str())].into_iter();
            let labels = labels.chain(load.map(|load| ("load", load)));
            let labels: Vec<Label> = labels.map(Label::from).collect();
            run::report_metric(metric::LATENCY_THRESHOLD, bound, "seconds", &labels);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_message_has_enough_digits_to_distinguish_value_from_threshold() {
        for (threshold, value, unit, formatted) in [
            ("response p99 < 1s", 1.004, "seconds", "1.004s"),
            ("response p99 <= 20 ms", 0.5, "seconds", "500ms"),
            ("errors ratio <= 0.1%", 0.001_002, "ratio", "0.1002%"),
            (
                "response p99 < 1s over 5m abort",
                1.004,
                "seconds",
                "1.004s",
            ),
            ("kubernetes-api-slos abort", 1.004, "seconds", "1.004s"),
            ("achieved_rate >= 950", 949.99, "", "949.99"),
        ] {
            let result = run::Evaluation {
                measured: Some(value),
                unit: unit.to_owned(),
                status: ThresholdStatus::Failed,
                explanation: None,
            };
            let expected = format!("threshold `{threshold}` failed (measured {formatted})");
            assert_eq!(describe_failure(threshold, &result, 0.0), expected);
        }
    }
}
