//! Latency percentiles from Prometheus histograms.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use super::{label_value, run_query};
use crate::measurements::SEC;
use crate::summary_files::{DataItem, LatencyMetric, PerfData};
use crate::test_config::decode::Fields;
use crate::{
    execute::{Execution, StepError},
    names::metric,
};

const QUANTILES: [f64; 3] = [0.5, 0.9, 0.99];

#[derive(Clone, Copy, Debug)]
enum Component {
    KubeProxy,
    MetricsServer,
    NodeLocalDns,
}

#[derive(Clone, Debug)]
pub struct LatencyQuery {
    component: Component,
    /// Threshold for all percentiles.
    threshold_ns: Option<u64>,
}

impl LatencyQuery {
    pub(super) fn read(method: &str, fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let (component, default_ns) = match method {
            "NetworkProgrammingLatency" => (Component::KubeProxy, None),
            "NodeLocalDNSLatencyPrometheus" => (Component::NodeLocalDns, Some(5 * SEC)),
            // MetricsServerPrometheus
            _ => (Component::MetricsServer, None),
        };
        Ok(Self {
            component,
            threshold_ns: fields.duration_ns("threshold")?.or(default_ns),
        })
    }

    /// True if the threshold comes from `start`, and both `start` and `gather` must enable violations.
    pub(super) fn is_configured_at_start(&self) -> bool {
        matches!(self.component, Component::KubeProxy)
    }

    pub(super) fn lacks_threshold(&self) -> bool {
        self.is_configured_at_start() && self.threshold_ns.is_none()
    }

    pub(super) fn evaluate(
        &self,
        method: &str,
        identifier: &str,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Vec<String>, StepError> {
        let overall_quantiles = |histogram, selector| -> Result<Option<LatencyMetric>, StepError> {
            let by_label = query_quantiles(histogram, selector, "", window)?;
            Ok(by_label.into_values().next())
        };
        let (subject, latency) = match self.component {
            Component::KubeProxy => {
                let rule = "kubeproxy:kubeproxy_network_programming_duration:histogram_quantile";
                let histogram = "kubeproxy_network_programming_duration_seconds";
                (
                    "kube-proxy",
                    query_recorded_quantiles(rule, histogram, window)?,
                )
            }
            Component::NodeLocalDns => {
                let histogram = "coredns_dns_request_duration_seconds";
                ("NodeLocal DNSCache", overall_quantiles(histogram, "")?)
            }
            Component::MetricsServer => {
                let histogram = "apiserver_request_sli_duration_seconds";
                let selector = r#"group="metrics.k8s.io",resource="pods",scope="cluster""#;
                (
                    "metrics API requests",
                    overall_quantiles(histogram, selector)?,
                )
            }
        };
        let Some(latency) = latency else {
            let message = format!("Prometheus has no data for {subject} in the last {window}");
            return Err(StepError::Failed(message));
        };
        report_quantiles(metric::PROMETHEUS_LATENCY, &latency, identifier, execution);
        match self.component {
            Component::KubeProxy => execution.report_document(method, &perf_data(method, &latency)),
            Component::NodeLocalDns => {
                execution.report_document(method, &data_item(method, &latency))
            }
            Component::MetricsServer => execution.report_document(method, &latency),
        }
        let threshold_ns = self.threshold_ns.unwrap_or(u64::MAX);
        Ok(latency.violation(threshold_ns).into_iter().collect())
    }
}

/// Queries the percentiles of a histogram, grouped by the label `by`. An empty `by` aggregates the whole histogram.
pub(super) fn query_quantiles(
    histogram: &str,
    selector: &str,
    by: &str,
    window: &str,
) -> Result<BTreeMap<String, LatencyMetric>, StepError> {
    let mut by_label: BTreeMap<String, LatencyMetric> = BTreeMap::new();
    for quantile in QUANTILES {
        let samples = run_query(&format!(
            "histogram_quantile({quantile}, sum(rate({histogram}_bucket{{{selector}}}[{window}])) by (le, {by}))"
        ))?;
        for sample in samples {
            let latency = by_label.entry(label_value(&sample, by)).or_default();
            latency.set(quantile, sample.value);
        }
    }
    Ok(by_label)
}

/// Queries the p99 over time of the five-minute percentiles. Uses ClusterLoader2's recording rule if it has data,
/// otherwise the histogram. Returns `None` if Prometheus has neither.
pub(in crate::measurements) fn query_recorded_quantiles(
    rule: &str,
    histogram: &str,
    window: &str,
) -> Result<Option<LatencyMetric>, StepError> {
    let mut latency = LatencyMetric::default();
    let recorded = run_query(&format!("quantile_over_time(0.99, {rule}[{window}])"))?;
    for sample in &recorded {
        latency.set(
            label_value(sample, "quantile").parse().unwrap_or(0.0),
            sample.value,
        );
    }
    let mut has_data = !recorded.is_empty();
    if !has_data {
        for quantile in QUANTILES {
            let samples = run_query(&format!(
                "quantile_over_time(0.99, histogram_quantile({quantile}, sum(rate({histogram}_bucket[5m])) by (le))[{window}:10s])"
            ))?;
            for sample in samples {
                latency.set(quantile, sample.value);
                has_data = true;
            }
        }
    }
    Ok(has_data.then_some(latency))
}

pub(in crate::measurements) fn report_quantiles(
    name: &str,
    latency: &LatencyMetric,
    identifier: &str,
    execution: &Execution<'_>,
) {
    let percentiles = [latency.perc50, latency.perc90, latency.perc99];
    for (quantile, ns) in QUANTILES.into_iter().zip(percentiles) {
        let labels = [
            label("measurement", identifier),
            label("test", &execution.shared.test.name),
            label("quantile", quantile.to_string()),
        ];
        run::report_metric(name, ns as f64 / 1e9, "seconds", &labels);
    }
}

fn data_item(metric: &str, latency: &LatencyMetric) -> DataItem {
    let percentiles = [
        ("Perc50", latency.perc50),
        ("Perc90", latency.perc90),
        ("Perc99", latency.perc99),
    ];
    let data = percentiles.map(|(name, ns)| (name.to_owned(), ns as f64 / 1e6));
    DataItem {
        data: data.into(),
        unit: "ms".to_owned(),
        labels: [("Metric".to_owned(), metric.to_owned())].into(),
    }
}

pub(in crate::measurements) fn perf_data(metric: &str, latency: &LatencyMetric) -> PerfData {
    PerfData {
        version: "v1".to_owned(),
        data_items: vec![data_item(metric, latency)],
    }
}
