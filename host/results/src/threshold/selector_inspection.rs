//! Checks whether the selector of a threshold can match any result, and explains why it has matched none.

use std::collections::BTreeSet;

use kperf_report::{Labels, Report, labels};

use super::{
    Selector, Statistic, Subject, ThresholdSpec, is_series_counter, is_workflow_result,
    load_scope::MAX_LIST_BYTES,
    quote,
    selector::{SERIES_LABELS, label_value},
};

impl ThresholdSpec {
    pub(super) fn selector(&self) -> &Selector {
        let (Subject::Latency(selector, _) | Subject::Errors(selector) | Subject::Named(selector)) =
            &self.subject;
        selector
    }

    /// The name of the series or workflow that the threshold selects, as the user wrote it.
    pub fn selected_name(&self) -> Option<&str> {
        let Selector { name, labels } = self.selector();
        let prefix = name.as_ref().filter(|_| self.metric_name().is_none());
        let label = labels
            .iter()
            .find(|(key, _)| SERIES_LABELS.contains(&key.as_str()));
        prefix.or(label.map(|(_, name)| name)).map(String::as_str)
    }

    /// True if the threshold applies to workflows rather than to requests.
    pub fn is_on_workflows(&self) -> bool {
        self.metric_name().is_some_and(is_workflow_result)
    }

    /// The name of the distribution, metric or counter that the threshold applies to.
    pub fn metric_name(&self) -> Option<&str> {
        match &self.subject {
            Subject::Named(selector) => selector.name.as_deref(),
            Subject::Latency(..) | Subject::Errors(_) => None,
        }
    }

    /// True if the expression has a statistic, such as `p99`.
    pub fn has_statistic(&self) -> bool {
        self.statistic != Statistic::Value
    }

    /// The value that the threshold requires for this label.
    pub fn label(&self, name: &str) -> Option<&str> {
        let (_, value) = self.selector().labels.iter().find(|(key, _)| key == name)?;
        Some(value)
    }

    /// The labels that a result must have to match. An empty value also matches a missing label.
    pub fn required_labels(&self) -> impl Iterator<Item = &str> {
        let labels = self.selector().labels.iter();
        labels
            .filter(|(_, value)| !value.is_empty())
            .map(|(key, _)| key.as_str())
    }

    /// Describes what the report has instead of the selected metric or label value. Returns `None` if it has both.
    pub(super) fn describe_mismatch(&self, report: &Report) -> Option<String> {
        let candidates = self.candidate_labels(&self.scope(report));
        if candidates.is_empty() {
            let name = self.metric_name()?;
            let distributions = report.distributions.iter().map(|times| &*times.name);
            let others = Vec::from_iter(BTreeSet::from_iter(distributions)).join(", ");
            if self.is_on_objects() && !others.is_empty() {
                let text =
                    format!("the report has no distribution `{name}`; select one of {others}");
                return Some(kperf_text::one_line(&text, 2 * MAX_LIST_BYTES));
            }
            let hint = "docs/reference/metrics.md shows which runs measure it";
            return Some(format!("the report has no metric `{name}`; {hint}"));
        }
        let values_of =
            |key: &str| BTreeSet::from_iter(candidates.iter().map(|own| label_value(own, key)));
        let mut selected = self.selector().labels.iter();
        let (key, wanted) = selected.find(|(key, value)| !values_of(key).contains(&**value))?;
        let names = report.phases.iter().map(|phase| &phase.name);
        let phases = names.filter(|name| key == "name" && name.starts_with(wanted));
        let scopes = Vec::from_iter(phases.map(|name| format!("`in {}`", quote(name))));
        let values = values_of(key).into_iter().filter(|value| !value.is_empty());
        let values = Vec::from_iter(values.map(quote)).join(", ");
        let text = if !scopes.is_empty() && !self.is_server_threshold() {
            format!("`name` selects no load; use {}", scopes.join(" or "))
        } else if values.is_empty() {
            format!("the metric has no label `{key}`")
        } else {
            format!("the label `{key}` has only these values: {values}")
        };
        Some(kperf_text::one_line(&text, MAX_LIST_BYTES))
    }

    /// The labels of the results that the threshold would select if it had no labels.
    fn candidate_labels(&self, report: &Report) -> Vec<Labels> {
        if self.metric_name().is_none_or(is_series_counter) {
            let series = report.series.iter().map(|series| {
                let mut all = labels(SERIES_LABELS.map(|key| (key, series.name.as_str())));
                all.extend(series.labels.clone());
                all
            });
            return series.collect();
        }
        let of_phases = report.phases.iter().flat_map(|phase| &phase.metrics);
        let metrics = report.metrics.iter().chain(of_phases);
        (metrics.map(|metric| (&metric.name, &metric.labels)))
            .chain((report.distributions.iter()).map(|times| (&times.name, &times.labels)))
            .filter(|(name, _)| self.selector().matches_name(name))
            .map(|(_, labels)| labels.clone())
            .collect()
    }
}
