//! The buckets from which the quantiles of servers and components are interpolated.
//!
//! The labels of a quantile are its identity, so they cannot hold its bucket. The report has the boundaries of these
//! buckets as metrics of their own.

use kperf_report::{Labels, Metric};

use crate::names::metric;

/// The label of a boundary that names its histogram.
const HISTOGRAM_LABEL: &str = "metric";
/// Admission webhooks and conversion webhooks share a metric, but have different buckets.
const WEBHOOK_TYPE_LABEL: &str = "type";

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bucket {
    /// Exclusive.
    pub lower: f64,
    /// Inclusive.
    pub upper: f64,
}

impl Bucket {
    /// Returns `None` for any other metric than an interpolated quantile, and for reports without boundaries. A quantile
    /// in the first or the last bucket has the label `bound` instead.
    pub fn of(quantile: &Metric, metrics: &[Metric]) -> Option<Self> {
        if !Self::is_quantile(quantile) || quantile.label("bound").is_some() {
            return None;
        }
        let (name, labels) = histogram_of(quantile);
        let boundaries = metrics.iter().filter(|metric| {
            let mut labels = labels.iter();
            metric.name == name
                && labels.all(|(key, value)| metric.label(key).is_none_or(|own| own == value))
        });
        let (below, above): (Vec<f64>, Vec<f64>) = boundaries
            .map(|boundary| boundary.value)
            .partition(|boundary| *boundary < quantile.value);
        Some(Self {
            lower: below.into_iter().reduce(f64::max)?,
            upper: above.into_iter().reduce(f64::min)?,
        })
    }

    pub fn is_quantile(metric: &Metric) -> bool {
        metric.label("quantile").is_some_and(|q| q != "mean")
            || metric
                .label("statistic")
                .is_some_and(|q| q.starts_with('p'))
            || metric.name.ends_with("_p99")
    }

    /// Whether the quantile lies beyond the last boundary.
    pub fn is_overflow(quantile: &Metric) -> bool {
        quantile.label("bound") == Some("above")
    }

    /// Returns the metrics that record this bucket of a quantile, without those that `metrics` already has.
    pub fn to_boundaries(self, quantile: &Metric, metrics: &[Metric]) -> Vec<Metric> {
        let (name, labels) = histogram_of(quantile);
        [self.lower, self.upper]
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

    /// Returns `200–400 ms`, or `800 ms–1.00 s`.
    pub(crate) fn format(self, format: impl Fn(f64) -> String) -> String {
        let [lower, upper] = [self.lower, self.upper].map(format);
        match [&lower, &upper].map(|end| end.split_once(char::is_whitespace)) {
            [Some((number, unit)), Some((_, upper_unit))] if unit == upper_unit => {
                format!("{number}–{upper}")
            }
            _ => format!("{lower}–{upper}"),
        }
    }
}

/// Returns the name and the labels of the boundaries of a quantile's histogram.
fn histogram_of(quantile: &Metric) -> (&'static str, Labels) {
    if let Some((component, histogram)) =
        (quantile.label("component")).zip(quantile.label(HISTOGRAM_LABEL))
    {
        let labels = [("component", component), (HISTOGRAM_LABEL, histogram)];
        return (
            metric::COMPONENT_BUCKET_BOUNDARY.as_str(),
            kperf_report::labels(labels),
        );
    }
    let webhook_type = quantile
        .label(WEBHOOK_TYPE_LABEL)
        .filter(|_| quantile.name == metric::SERVER_WEBHOOK_LATENCY)
        .map(|kind| (WEBHOOK_TYPE_LABEL, kind));
    let labels = [(HISTOGRAM_LABEL, quantile.name.as_str())];
    (
        metric::SERVER_BUCKET_BOUNDARY.as_str(),
        kperf_report::labels(labels.into_iter().chain(webhook_type)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn webhook_types_keep_their_own_buckets() {
        let mut metrics = Vec::new();
        let rows =
            [("validating", 0.1, 0.5), ("conversion", 0.1, 0.2)].map(|(kind, lower, upper)| {
                let quantile = Metric {
                    labels: kperf_report::labels([("quantile", "0.5"), ("type", kind)]),
                    ..Metric::new(metric::SERVER_WEBHOOK_LATENCY, 0.15, "seconds")
                };
                let bucket = Bucket { lower, upper };
                metrics.extend(bucket.to_boundaries(&quantile, &metrics));
                (quantile, bucket)
            });
        for (quantile, bucket) in rows {
            assert_eq!(Bucket::of(&quantile, &metrics), Some(bucket));
        }
    }
}
