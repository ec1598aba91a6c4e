//! ClusterLoader2's perf-data format, with the same key order.

use std::collections::BTreeMap;

use kperf_sdk::Failure;
use serde::Serialize;

use kperf_sdk::report;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PerfData {
    pub(crate) version: &'static str,
    pub(crate) data_items: Vec<DataItem>,
}

impl PerfData {
    /// Uses the format version that ClusterLoader2 writes for latencies.
    pub(crate) fn new(data_items: Vec<DataItem>) -> Self {
        Self {
            version: "1.0",
            data_items,
        }
    }
}

#[derive(Serialize)]
pub(crate) struct DataItem {
    data: Percentiles,
    unit: &'static str,
    labels: BTreeMap<String, String>,
}

/// Percentiles in milliseconds. All are 0 if there are no samples.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Percentiles {
    perc50: f64,
    perc90: f64,
    perc99: f64,
}

impl DataItem {
    /// Builds the item for a distribution, with its name in the `Metric` label.
    pub(crate) fn new(
        metric: &str,
        labels: BTreeMap<String, String>,
        histogram: &report::Histogram,
    ) -> Result<Self, Failure> {
        let milliseconds = |q| match histogram.quantile_ns(q) {
            Some(ns) => Ok(ns as f64 / 1e6),
            None if histogram.count == 0 => Ok(0.0),
            None => {
                let message = format!("invalid report: `{metric}` has samples but no quantile {q}");
                Err(Failure::new("invalid-report", message))
            }
        };
        let mut labels = labels;
        labels.insert("Metric".to_owned(), metric.to_owned());
        Ok(Self {
            data: Percentiles {
                perc50: milliseconds(0.5)?,
                perc90: milliseconds(0.9)?,
                perc99: milliseconds(0.99)?,
            },
            unit: "ms",
            labels,
        })
    }
}
