//! Checks before a load starts whether the selector of a threshold can match any of its results.

use kperf_report::Labels;

use super::{Statistic, Subject, ThresholdSpec, selector::SERIES_LABEL};

impl ThresholdSpec {
    /// True if the threshold applies to particular series, rather than to all requests or to a metric.
    pub fn selects_series(&self) -> bool {
        match &self.subject {
            Subject::Latency(selector, _) | Subject::Errors(selector) => {
                selector.name.is_some() || !selector.labels.is_empty()
            }
            Subject::Named(_) => false,
        }
    }

    /// True if the threshold applies to the series of a load with this name. Such series have no labels.
    pub fn matches_load_series(&self, name: &str) -> bool {
        match &self.subject {
            Subject::Latency(selector, _) | Subject::Errors(selector) => {
                selector.matches_series(name, &Labels::new())
            }
            Subject::Named(_) => false,
        }
    }

    /// The name of the series that the threshold selects, as the user wrote it.
    pub fn series_name(&self) -> Option<&str> {
        let (Subject::Latency(selector, _) | Subject::Errors(selector)) = &self.subject else {
            return None;
        };
        let label = selector.labels.iter().find(|(key, _)| key == SERIES_LABEL);
        let name = selector.name.as_ref().or(label.map(|(_, name)| name));
        name.map(String::as_str)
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

    /// The labels that a result must have to match. An empty value also matches a missing label.
    pub fn required_labels(&self) -> impl Iterator<Item = &str> {
        let (Subject::Latency(selector, _) | Subject::Errors(selector) | Subject::Named(selector)) =
            &self.subject;
        let labels = selector.labels.iter();
        labels
            .filter(|(_, value)| !value.is_empty())
            .map(|(key, _)| key.as_str())
    }
}
