//! Which of a benchmark's metrics the views list, and where, according to their names and descriptors.

use std::collections::BTreeMap;

use kperf_report::{Metric, Report};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    Breakdown, Impact, Step, component, names::metric, per_object::PerObject, user, work_queue,
    workflow,
};

/// The name of the report's document that has the descriptors, by the name of a metric or by a pattern.
pub const DESCRIPTORS_DOCUMENT: &str = "kperf-host.io/metrics";

/// When the summary, the Markdown and the HTML list a metric. The JSON report and a verbose summary have all metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Visibility {
    #[default]
    Always,
    Nonzero,
    Verbose,
}

impl Visibility {
    pub fn shows(self, metric: &Metric) -> bool {
        match self {
            Self::Always => true,
            Self::Nonzero => metric.value != 0.0,
            Self::Verbose => false,
        }
    }
}

/// The keys of a descriptor that concern the views.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ViewDescriptor {
    summary: Visibility,
    per_object: Option<String>,
}

/// The descriptors that a report stores.
pub(crate) struct ViewDescriptors(BTreeMap<String, ViewDescriptor>);

impl ViewDescriptors {
    /// Skips malformed entries, because a later release may have written them.
    pub(crate) fn from_report(report: &Report) -> Self {
        let mut documents = report.documents.iter();
        let entries: BTreeMap<String, Value> = documents
            .find(|document| document.name == DESCRIPTORS_DOCUMENT)
            .and_then(|document| serde_json::from_str(&document.text).ok())
            .unwrap_or_default();
        let descriptors = entries
            .into_iter()
            .filter_map(|(name, entry)| Some((name, serde_json::from_value(entry).ok()?)));
        Self(descriptors.collect())
    }

    /// Returns the noun of each cost of an object, by the name of its metric.
    pub(crate) fn into_cost_nouns(self) -> BTreeMap<String, String> {
        let descriptors = self.0.into_iter();
        descriptors
            .filter_map(|(name, descriptor)| Some((name, descriptor.per_object?)))
            .collect()
    }

    fn shows(&self, metric: &Metric) -> bool {
        let descriptor = self.0.get(&metric.name).or_else(|| {
            let patterns = self.0.iter();
            let matching =
                patterns.filter(|(pattern, _)| match_pattern(pattern, &metric.name).is_some());
            Some(matching.max_by_key(|(pattern, _)| pattern.len())?.1)
        });
        descriptor.is_none_or(|descriptor| descriptor.summary.shows(metric))
    }
}

/// Returns true if every view shows the metric in a table of its own, instead of the table `Metrics`.
pub fn has_own_table(metric: &Metric) -> bool {
    Breakdown::covers(metric)
        || Impact::covers(metric)
        || component::covers(metric)
        || work_queue::covers(metric)
        || workflow::covers(&metric.name)
        || user::covers(&metric.name)
}

/// Returns the run-level metrics that have no table of their own and that the benchmark's descriptors do not hide, without
/// those of a search's other steps. The table of the latencies has the numbers of missing samples.
pub fn listed_metrics(report: &Report) -> impl Iterator<Item = &Metric> {
    let descriptors = ViewDescriptors::from_report(report);
    let costs = PerObject::from_report(report);
    let is_listed = Step::listed_parts(report);
    report.metrics.iter().filter(move |value| {
        value.name != metric::OBJECTS_WITHOUT_TIMES
            && is_listed(value.label("part"))
            && !has_own_table(value)
            && !costs.covers(value)
            && descriptors.shows(value)
    })
}

/// Returns the text that the last `*` of a descriptor's pattern has matched.
pub fn match_pattern<'n>(pattern: &str, name: &'n str) -> Option<&'n str> {
    let (prefix, pattern) = pattern.split_once('*')?;
    let mut rest = name.strip_prefix(prefix)?;
    let mut literals = pattern.split('*');
    let suffix = literals.next_back()?;
    for literal in literals {
        rest = rest.split_once(literal)?.1;
    }
    rest.strip_suffix(suffix)
}
