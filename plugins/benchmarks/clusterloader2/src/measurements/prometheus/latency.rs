//! Latency percentiles from Prometheus histograms.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use super::{ask, value_of};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Trouble};
use crate::measurements::SEC;
use crate::summaries::{DataItem, LatencyMetric, PerfData};

const QUANTILES: [f64; 3] = [0.5, 0.9, 0.99];

#[derive(Clone, Copy, Debug)]
enum Component {
    KubeProxy,
    MetricsServer,
    NodeLocalDns,
}

#[derive(Clone, Debug)]
pub struct Latency {
    component: Component,
    /// Threshold for all percentiles.
    threshold_ns: Option<u64>,
}

impl Latency {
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
    pub(super) fn is_set_by_start(&self) -> bool {
        matches!(self.component, Component::KubeProxy)
    }

    pub(super) fn lacks_threshold(&self) -> bool {
        self.is_set_by_start() && self.threshold_ns.is_none()
    }

    pub(super) fn ask(
        &self,
        method: &str,
        identifier: &str,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Vec<String>, Trouble> {
        let of_all = |histogram, selector| -> Result<Option<LatencyMetric>, Trouble> {
            let times = quantiles(histogram, selector, "", window)?;
            Ok(times.into_values().next())
        };
        let (of, times) = match self.component {
            Component::KubeProxy => {
                let rule = "kubeproxy:kubeproxy_network_programming_duration:histogram_quantile";
                let histogram = "kubeproxy_network_programming_duration_seconds";
                ("kube-proxy", by_rule(rule, histogram, window)?)
            }
            Component::NodeLocalDns => {
                let histogram = "coredns_dns_request_duration_seconds";
                ("NodeLocal DNSCache", of_all(histogram, "")?)
            }
            Component::MetricsServer => {
                let histogram = "apiserver_request_sli_duration_seconds";
                let selector = r#"group="metrics.k8s.io",resource="pods",scope="cluster""#;
                ("metrics API requests", of_all(histogram, selector)?)
            }
        };
        let Some(times) = times else {
            let message = format!("Prometheus has no data for {of} in the last {window}");
            return Err(Trouble::Step(message));
        };
        report_quantiles("prometheus_latency", &times, identifier, execution);
        match self.component {
            Component::KubeProxy => execution.document(method, &perf_data(method, &times)),
            Component::NodeLocalDns => execution.document(method, &data_item(method, &times)),
            Component::MetricsServer => execution.document(method, &times),
        }
        let limit_ns = self.threshold_ns.unwrap_or(u64::MAX);
        Ok(times.above(limit_ns).into_iter().collect())
    }
}

/// Queries the percentiles of a histogram, grouped by the label `by`. An empty `by` aggregates the whole histogram.
pub(super) fn quantiles(
    histogram: &str,
    selector: &str,
    by: &str,
    window: &str,
) -> Result<BTreeMap<String, LatencyMetric>, Trouble> {
    let mut all: BTreeMap<String, LatencyMetric> = BTreeMap::new();
    for quantile in QUANTILES {
        let samples = ask(&format!(
            "histogram_quantile({quantile}, sum(rate({histogram}_bucket{{{selector}}}[{window}])) by (le, {by}))"
        ))?;
        for sample in samples {
            let times = all.entry(value_of(&sample, by)).or_default();
            times.set(quantile, sample.value);
        }
    }
    Ok(all)
}

/// Queries the p99 over time of the five-minute percentiles. Uses ClusterLoader2's recording rule if it has data,
/// otherwise the histogram. Returns `None` if Prometheus has neither.
pub(in crate::measurements) fn by_rule(
    rule: &str,
    histogram: &str,
    window: &str,
) -> Result<Option<LatencyMetric>, Trouble> {
    let mut times = LatencyMetric::default();
    let recorded = ask(&format!("quantile_over_time(0.99, {rule}[{window}])"))?;
    for sample in &recorded {
        times.set(
            value_of(sample, "quantile").parse().unwrap_or(0.0),
            sample.value,
        );
    }
    let mut is_any = !recorded.is_empty();
    if !is_any {
        for quantile in QUANTILES {
            let samples = ask(&format!(
                "quantile_over_time(0.99, histogram_quantile({quantile}, sum(rate({histogram}_bucket[5m])) by (le))[{window}:10s])"
            ))?;
            for sample in samples {
                times.set(quantile, sample.value);
                is_any = true;
            }
        }
    }
    Ok(is_any.then_some(times))
}

pub(in crate::measurements) fn report_quantiles(
    name: &str,
    times: &LatencyMetric,
    identifier: &str,
    execution: &Execution<'_>,
) {
    let percentiles = [times.perc50, times.perc90, times.perc99];
    for (quantile, ns) in QUANTILES.into_iter().zip(percentiles) {
        let labels = [
            label("measurement", identifier),
            label("test", &execution.shared.test.name),
            label("quantile", quantile.to_string()),
        ];
        run::report_metric(name, ns as f64 / 1e9, "seconds", &labels);
    }
}

fn data_item(metric: &str, times: &LatencyMetric) -> DataItem {
    let named = [
        ("Perc50", times.perc50),
        ("Perc90", times.perc90),
        ("Perc99", times.perc99),
    ];
    let data = named.map(|(name, ns)| (name.to_owned(), ns as f64 / 1e6));
    DataItem {
        data: data.into(),
        unit: "ms".to_owned(),
        labels: [("Metric".to_owned(), metric.to_owned())].into(),
    }
}

pub(in crate::measurements) fn perf_data(metric: &str, times: &LatencyMetric) -> PerfData {
    PerfData {
        version: "v1".to_owned(),
        data_items: vec![data_item(metric, times)],
    }
}
