//! Splits a scraped metric by the values of its labels, such as the names of work queues, which only the endpoint knows.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
};

use serde::Deserialize;

use super::Quantity;
use crate::server_metrics::Sample;

/// The labels of one sum, with the sample's name as `metric`.
pub type GroupLabels = BTreeMap<String, String>;

/// Like `sum by (LABELS) (METRIC)` in PromQL. Of a histogram, it selects `_sum` and `_count`.
///
/// The metric may have a prefix, as in `kubevirt_workqueue_depth`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetricGroup {
    pub metric: String,
    pub by: Vec<String>,
}

/// Returns the name of a sample from `metric` on, if only a prefix such as `kubevirt_` precedes it.
pub fn without_prefix<'a>(name: &'a str, metric: &str) -> Option<&'a str> {
    let (prefix, rest) = name.split_at(name.find(metric)?);
    (prefix.is_empty() || prefix.ends_with('_')).then_some(rest)
}

impl MetricGroup {
    /// Returns the name of a sample of this metric, without its prefix.
    pub(super) fn unprefixed<'a>(&self, name: &'a str) -> Option<&'a str> {
        without_prefix(name, &self.metric)
    }

    /// Returns the sum to which a sample without a prefix belongs.
    pub(super) fn assign(&self, sample: &Sample<'_>) -> Option<(Quantity, GroupLabels)> {
        let suffix = sample.name.strip_prefix(&self.metric)?;
        if !matches!(suffix, "" | "_sum" | "_count") || !sample.label("quantile").is_empty() {
            return None;
        }
        let values = self.by.iter().map(|key| (key.as_str(), sample.label(key)));
        let labels: GroupLabels = values
            .chain([("metric", sample.name)])
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&labels);
        Some((Quantity::Group(hash), labels))
    }
}
