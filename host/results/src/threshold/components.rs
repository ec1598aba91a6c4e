//! Thresholds on observed components. Their statistic selects the label `statistic`.

use kperf_report::{Metric, Report};
use run_result::{growth::RESOURCE_LABEL, names::metric};

use super::{Evaluation, Failures, Measurement, Statistic, Subject, ThresholdSpec};
use crate::{
    component_metrics::{component_of, components},
    descriptor::host_metrics::{self, HostMetric, Source},
    estimate::{Decision, GeneratorEffect},
    growth::Resource,
};

/// The labels that do not come from an entry of `metrics`.
const HOST_LABELS: [&str; 5] = ["component", "statistic", "bound", "part", "runner"];

impl Subject {
    /// Includes misspelt names, for which the validation of a run has better messages than the parser.
    pub(super) fn has_component_prefix(&self) -> bool {
        let is_prefixed = |name: &String| name.starts_with("component");
        matches!(self, Self::Named(selector) if selector.name.iter().any(is_prefixed))
    }

    /// A quoted name, as in the thresholds of a queries file, never refers to a component.
    pub(super) fn component_metric(&self, expression: &str) -> Option<&'static HostMetric> {
        let name = match self {
            Self::Named(selector) if !expression.trim_start().starts_with('"') => {
                selector.name.as_ref()?
            }
            _ => return None,
        };
        host_metrics::find(Source::Component, name)
    }
}

impl ThresholdSpec {
    /// True if the threshold's metric is one that observed components have.
    pub fn is_on_components(&self) -> bool {
        self.subject.component_metric(&self.expression).is_some()
    }

    /// True if the threshold is on the growth of a component, or on an end of its confidence interval.
    pub fn is_on_growth(&self) -> bool {
        let defined = self.subject.component_metric(&self.expression);
        defined.is_some_and(|defined| defined.name.starts_with(metric::COMPONENT_GROWTH.as_str()))
    }

    /// The labels that select series of the component's own metric.
    pub fn series_labels(&self) -> Vec<(String, String)> {
        self.required_labels()
            .filter(|label| *label != "metric" && !HOST_LABELS.contains(label))
            .filter_map(|label| Some((label.to_owned(), self.label(label)?.to_owned())))
            .collect()
    }

    /// Returns the reason why the threshold can apply to no component.
    pub fn component_problem(&self) -> Option<String> {
        let defined = self.subject.component_metric(&self.expression)?;
        let (name, unit, statistics) = (&defined.name, defined.unit(), &defined.statistics);
        let statistic = self.statistic_label();
        let is_on_instances = name.starts_with("component_instance_");
        let is_growth = self.is_on_growth();
        let unknown_label = self.required_labels().find(|label| match *label {
            "component" | "statistic" | "part" | "runner" => false,
            RESOURCE_LABEL if is_growth => false,
            "instance" if is_on_instances || *name == metric::COMPONENT_LEADER => false,
            _ => *name != metric::COMPONENT_METRIC && *name != metric::COMPONENT_BUCKET_BOUNDARY,
        });
        let problem = if statistics.is_empty() && !statistic.is_empty() {
            "is a single value; remove the statistic".to_owned()
        } else if !statistics.is_empty() && !statistics.contains(&statistic) {
            format!("needs one of these statistics: {}", statistics.join(", "))
        } else if let Some(unit) = unit.filter(|unit| self.unit_mismatch(unit).is_some()) {
            format!("has the unit {unit}, not {}", self.unit.as_str())
        } else if let Some(label) = unknown_label {
            format!("has no label `{label}`")
        } else if *name == metric::COMPONENT_METRIC && self.label("metric").is_none() {
            "needs the label `metric`".to_owned()
        } else if is_growth && let Some(problem) = self.growth_problem() {
            problem
        } else if is_on_instances && !self.is_upper_bound() && self.label("instance").is_none() {
            "has only the largest instances, so a lower limit needs the label `instance`".to_owned()
        } else if self.load.is_some() {
            "describes the whole run; move the threshold to the top-level `thresholds`".to_owned()
        } else {
            return None;
        };
        Some(format!("`{name}` {problem}"))
    }

    /// The resource of a growth determines its unit.
    fn growth_problem(&self) -> Option<String> {
        let Some(resource) = self.label(RESOURCE_LABEL).and_then(Resource::from_label) else {
            let names = Resource::ALL.map(Resource::as_str).join(", ");
            return Some(format!(
                "needs the label `{RESOURCE_LABEL}`, with one of {names}"
            ));
        };
        let (unit, written) = (resource.unit(), self.unit.as_str());
        (self.unit_mismatch(unit)).map(|_| format!("has the unit {unit}, not {written}"))
    }

    /// Returns a problem if the scrapes show that the type of a metric lacks the statistic of an abort.
    pub fn type_problem(&self, metrics: &[Metric]) -> Option<String> {
        let (name, statistic) = (self.label("metric")?, self.statistic_label());
        let has_statistic = metrics
            .iter()
            .filter(|metric| self.selector().matches_metric(metric))
            .map(|metric| metric.label("statistic") == Some(&statistic))
            .reduce(|any, has| any || has)?;
        match (&*statistic, has_statistic) {
            ("max", false) => Some(format!("{name} is a histogram, which has no `max`")),
            ("count", false) => Some(format!("{name} is a gauge, which has no `count`")),
            _ => None,
        }
    }

    /// Only a value that cannot fall again shows a failure before the end of the run.
    pub(super) fn component_options_problem(&self) -> Option<&'static str> {
        let only_grows = matches!(&*self.statistic_label(), "max" | "count")
            || self.is_on(metric::COMPONENT_RESTARTS)
            || self.is_on(metric::COMPONENT_OOM_KILLS);
        (self.options.window.is_some() || !only_grows || !self.is_upper_bound()).then_some(
            "the metrics of a component support no window, and an abort only for a value that cannot fall again: an \
             upper limit on `max`, `count`, `component_restarts` or `component_oom_kills`",
        )
    }

    pub(super) fn statistic_label(&self) -> String {
        let word = match self.statistic {
            Statistic::Quantile(q) => return format!("p{}", q * 100.0),
            Statistic::Max => "max",
            Statistic::Mean => "mean",
            Statistic::Count => "count",
            Statistic::Rate => "rate",
            Statistic::Min | Statistic::Missing | Statistic::Ratio => "unsupported",
            Statistic::Value => self.label("statistic").unwrap_or_default(),
        };
        word.to_owned()
    }

    /// A result of the same name from a plugin or a query takes precedence over the observed components.
    pub(crate) fn applies_to_components(&self, report: &Report) -> bool {
        self.is_on_components()
            && components(&report.metrics).next().is_some()
            && self.measurements(report, Failures::CountAsSlow).is_empty()
    }

    pub(super) fn component_measurements(&self, report: &Report) -> Vec<Measurement> {
        let (metrics, statistic) = (&report.metrics, self.statistic_label());
        let selected = metrics
            .iter()
            .filter(|metric| self.selector().matches_metric(metric))
            .filter(|metric| metric.label("statistic").unwrap_or_default() == statistic);
        let has_only_selected_labels = |metric: &Metric| {
            let mut keys = metric.labels.keys();
            keys.all(|key| HOST_LABELS.contains(&key.as_str()) || self.label(key).is_some())
        };
        let totals = selected
            .clone()
            .filter(|metric| has_only_selected_labels(metric));
        let components_with_total: Vec<_> =
            totals.map(|metric| metric.label("component")).collect();
        // A row with further labels is only a part of the total, but its peak or its latency can still exceed a limit.
        let includes_parts = self.is_upper_bound();
        selected
            .filter(|row| {
                includes_parts
                    || has_only_selected_labels(row)
                    || !components_with_total.contains(&row.label("component"))
            })
            .filter_map(|metric| {
                Some(Measurement {
                    component: Some(component_of(metric, metrics)?.to_owned()),
                    ..Measurement::from_metric(metric, report)
                })
            })
            .collect()
    }

    /// Passes only if every selected component has a value.
    pub(super) fn evaluate_components(&self, report: &Report) -> Evaluation {
        let metrics = &report.metrics;
        if let Some(problem) = self.component_problem().or(self.type_problem(metrics)) {
            return self.without_value(Some(problem));
        }
        let values = self.component_measurements(report);
        // In a merged report, a component may lack data in only one of the runs.
        let has_no_data = |name| {
            metrics.iter().any(|metric| {
                metric.name == metric::COMPONENT_INSTANCES
                    && metric.value == 0.0
                    && metric.label("component") == Some(name)
            })
        };
        let has_value =
            |name| (values.iter()).any(|value| value.component.as_deref() == Some(name));
        let unmeasured = components(metrics)
            .filter(|name| self.label("component").is_none_or(|wanted| wanted == *name))
            .find(|name| has_no_data(*name) || !has_value(*name));
        let evaluation = self.evaluate_values(values.clone(), GeneratorEffect::of(report));
        let needs_all_components = evaluation.decision == Decision::Pass || values.is_empty();
        let remedy = match self.statistic {
            _ if self.label(RESOURCE_LABEL).is_some() && !self.is_on(metric::COMPONENT_METRIC) => {
                "; a growth needs a component that exposes the resource and does not restart, and a longer flow whose backlog \
                 does not grow"
            }
            Statistic::Count | Statistic::Rate => {
                "; if a series appears only with its first event, initialise it to 0 or select the metric without labels"
            }
            _ => "; check the warnings about its scrapes",
        };
        match unmeasured.filter(|_| needs_all_components) {
            Some(name) => self.without_value(Some(format!(
                "the value was not measured for component {name}{remedy}"
            ))),
            None => evaluation,
        }
    }
}

#[cfg(test)]
mod tests;
