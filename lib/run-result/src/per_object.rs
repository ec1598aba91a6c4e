//! Reads what one object costs its controller: the metrics whose descriptor has the key `per_object`.

use std::collections::BTreeMap;

use kperf_report::{Metric, Report};

use crate::{Step, format_metric, group_by, metric_visibility::ViewDescriptors, run_of};

pub const REQUESTS_TITLE: &str = "Controller's requests";

const CONFLICT: &str = "409";
/// A type with fewer requests per object is rare, as the watches and the discovery after a restart are.
const MIN_REQUESTS: f64 = 0.1;

/// Formats a number in a unit of the report.
type Format = fn(f64, &str) -> String;

pub struct PerObject<'a> {
    report: &'a Report,
    /// The step of a search, or `None` for the whole run.
    step: Option<&'a str>,
    /// The noun of each cost, by the name of its metric.
    nouns: BTreeMap<String, String>,
}

/// A total, or the requests of one verb and resource.
pub struct Cost {
    pub name: String,
    pub value: f64,
    /// The formatted value, with the sign of a bound.
    pub text: String,
    /// The requests that did not succeed, by status.
    pub errors: String,
}

impl<'a> PerObject<'a> {
    /// A search has the costs of its highest passing step, or else of its lowest step.
    pub fn from_report(report: &'a Report) -> Self {
        let mut nouns = ViewDescriptors::from_report(report).into_cost_nouns();
        // Merged runs with different costs have no common value.
        let mut metrics = report.metrics.iter();
        if metrics.any(|metric| nouns.contains_key(&metric.name) && run_of(metric).is_some()) {
            nouns.clear();
        }
        Self {
            report,
            step: Step::bounds(report).first().copied(),
            nouns,
        }
    }

    pub fn title(&self) -> String {
        match self.step {
            Some(step) => format!("Per object at {step}"),
            None => "Per object".to_owned(),
        }
    }

    pub fn step(&self) -> Option<&'a str> {
        self.step
    }

    /// True for the costs of the run, and for those of any step.
    pub fn covers(&self, metric: &Metric) -> bool {
        self.nouns.contains_key(&metric.name)
    }

    fn metrics(&self) -> impl Iterator<Item = &'a Metric> {
        let metrics = self.report.metrics.iter();
        metrics.filter(|metric| self.covers(metric) && metric.label("part") == self.step)
    }

    /// Returns the reconciles, the CPU time and so on, in the order of the report.
    pub fn totals(&self, format: Format) -> Vec<Cost> {
        self.metrics()
            .filter(|metric| metric.label("verb").is_none())
            .map(|metric| self.cost(self.nouns[&metric.name].clone(), metric, format))
            .collect()
    }

    /// Returns the requests by verb and resource, the most frequent first. The rare types without errors share the last row.
    pub fn requests(&self, format: Format) -> Vec<Cost> {
        let mut groups = group_by(self.metrics(), |metric| {
            let verb = metric.label("verb")?;
            let resource = metric.label("resource");
            Some(resource.map_or_else(|| verb.to_owned(), |name| format!("{verb} {name}")))
        });
        groups.sort_by(|(_, a), (_, b)| sum(b).total_cmp(&sum(a)));
        let mut rare = Vec::from_iter(groups.extract_if(.., |(_, statuses)| {
            let has_errors = |metric: &&Metric| describe_error(metric, format).is_some();
            sum(statuses) < MIN_REQUESTS && !statuses.iter().any(has_errors)
        }));
        if rare.len() > 1 {
            let name = format!("{} rare types", rare.len());
            let statuses = rare.into_iter().flat_map(|(_, statuses)| statuses);
            rare = vec![(name, statuses.collect())];
        }
        let costs = groups.into_iter().chain(rare).map(|(name, statuses)| {
            let total = Metric {
                value: sum(&statuses),
                ..statuses[0].clone()
            };
            let errors = statuses
                .iter()
                .filter_map(|metric| describe_error(metric, format));
            Cost {
                errors: Vec::from_iter(errors).join(", "),
                ..self.cost(name, &total, format)
            }
        });
        costs.collect()
    }

    fn cost(&self, name: String, metric: &Metric, format: Format) -> Cost {
        // The name of a count is its unit.
        let text = format_metric(metric, self.report, |value, unit| match unit {
            "seconds" | "bytes" => format(value, unit),
            _ => format(value, ""),
        });
        Cost {
            name,
            value: metric.value,
            text,
            errors: String::new(),
        }
    }
}

fn sum(metrics: &[&Metric]) -> f64 {
    metrics.iter().map(|metric| metric.value).sum()
}

/// Returns `None` for a success. A request without a response has a code that is no number.
fn describe_error(requests: &Metric, format: Format) -> Option<String> {
    let (code, count) = (requests.label("code")?, format(requests.value, ""));
    match code.parse::<u16>() {
        Ok(..400) => None,
        Ok(_) if code == CONFLICT => Some(format!("{count} conflicts")),
        Ok(_) => Some(format!("{count} x HTTP {code}")),
        Err(_) => Some(format!("{count} without a response")),
    }
}
