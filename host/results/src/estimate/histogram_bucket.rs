//! The buckets from which the quantiles of servers and components are interpolated.
//!
//! The labels of a quantile are its identity, so they cannot hold its bucket. The report has the boundaries of these
//! buckets as metrics of their own.

use kperf_report::{Labels, Metric};

use crate::{lower_bound::BOUND_LABEL, names::metric};

/// The label of a boundary that names its histogram.
const HISTOGRAM_LABEL: &str = "metric";

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bucket {
    /// Exclusive.
    pub lower: f64,
    pub upper: f64,
}

impl Bucket {
    /// Returns `None` for any other metric than a quantile, and for reports without boundaries.
    pub(crate) fn of(quantile: &Metric, metrics: &[Metric]) -> Option<Self> {
        if !Self::is_quantile(quantile) || Self::is_overflow(quantile) {
            return None;
        }
        let (name, labels) = histogram_of(quantile);
        let boundaries = metrics.iter().filter(|metric| {
            metric.name == name
                && (labels.iter()).all(|(key, value)| metric.label(key) == Some(value))
        });
        let (below, above): (Vec<f64>, Vec<f64>) = boundaries
            .map(|boundary| boundary.value)
            .partition(|boundary| *boundary < quantile.value);
        Some(Self {
            lower: below.into_iter().reduce(f64::max)?,
            upper: above.into_iter().reduce(f64::min)?,
        })
    }

    pub(crate) fn is_quantile(metric: &Metric) -> bool {
        metric.label("quantile").is_some_and(|q| q != "mean")
            || metric
                .label("statistic")
                .is_some_and(|q| q.starts_with('p'))
            || metric.name.ends_with("_p99")
    }

    /// Whether the quantile lies beyond the last boundary.
    pub(crate) fn is_overflow(quantile: &Metric) -> bool {
        quantile.label(BOUND_LABEL) == Some("above")
    }
}

/// Returns the metrics that record the bucket of a quantile, without those that `metrics` already has.
pub fn bucket_boundaries(quantile: &Metric, bucket: Bucket, metrics: &[Metric]) -> Vec<Metric> {
    let (name, labels) = histogram_of(quantile);
    [bucket.lower, bucket.upper]
        .into_iter()
        .filter(|boundary| boundary.is_finite())
        .map(|boundary| {
            let mut metric = Metric::new(name, boundary, &quantile.unit);
            metric.labels.clone_from(&labels);
            metric.labels.insert("le".to_owned(), boundary.to_string());
            metric
        })
        .filter(|boundary| !metrics.contains(boundary))
        .collect()
}

/// Returns the name and the labels of the boundaries of a quantile's histogram.
fn histogram_of(quantile: &Metric) -> (&'static str, Labels) {
    match (quantile.label("component"), quantile.label(HISTOGRAM_LABEL)) {
        (Some(component), Some(histogram)) => (
            metric::COMPONENT_BUCKET_BOUNDARY.as_str(),
            kperf_report::labels([("component", component), (HISTOGRAM_LABEL, histogram)]),
        ),
        _ => (
            metric::SERVER_BUCKET_BOUNDARY.as_str(),
            kperf_report::labels([(HISTOGRAM_LABEL, quantile.name.as_str())]),
        ),
    }
}
