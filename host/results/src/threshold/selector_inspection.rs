//! Checks before a load starts whether the selector of a threshold can match any of its results.

use super::{
    Selector, Statistic, Subject, ThresholdSpec, load_metric_names::is_workflow_result,
    selector::SERIES_LABELS,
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
}
