//! The latencies of a benchmark's objects over time. An object belongs to the period in which it arrived, so a stall shows
//! where it began, even if its objects never finish.

use kperf_report::{Labels, Report};
use serde::{Deserialize, Serialize};

/// The name of the report's document, which is a JSON array of [`LatencyByArrival`].
pub const DOCUMENT_NAME: &str = "kperf-host.io/latency-by-arrival";

/// Has the name and the labels of the distribution of all its periods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LatencyByArrival {
    pub distribution: String,
    pub labels: Labels,
    /// In order, and of equal length. Periods without arrivals are omitted.
    pub periods: Vec<ArrivalPeriod>,
}

/// Latencies are in seconds, and `None` if no object of the period has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ArrivalPeriod {
    /// In seconds since the Unix epoch.
    pub start: f64,
    pub end: f64,
    /// The objects with a latency.
    pub count: u64,
    /// The objects without a latency.
    pub missing: u64,
    pub p50: Option<f64>,
    pub p90: Option<f64>,
    pub p99: Option<f64>,
    pub max: Option<f64>,
}

impl LatencyByArrival {
    pub fn from_report(report: &Report) -> Vec<Self> {
        let documents = report.documents.iter();
        documents
            .filter(|document| document.name == DOCUMENT_NAME)
            .filter_map(|document| serde_json::from_str::<Vec<Self>>(&document.text).ok())
            .flatten()
            .collect()
    }
}
