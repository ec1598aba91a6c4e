//! Extracts the metrics that a run scraped from the API server and the observed components.

use kperf_report::{Metric, Report};
use run_result::comparison::{RowKind, apf_queue_row};

use super::{Collector, SECONDARY};
use crate::{
    compare::{Measure, component_rows, own_traffic::OwnTraffic},
    growth,
    names::{OTHERS, metric},
    threshold::Measurement,
};

impl Collector {
    pub(super) fn add_server_metrics(&mut self, report: &Report) {
        let (metrics, own_traffic) = (&report.metrics, OwnTraffic::from_report(report));
        let named = |name: &'static str| {
            metrics.iter().filter(move |metric| {
                metric.name == name && component_rows::covers_whole_run(metric)
            })
        };
        if let Some(cpu) = own_traffic.server_cpu_per_request() {
            self.add(
                &RowKind::SERVER_CPU.in_scope("server"),
                Measure::Cpu,
                cpu,
                SECONDARY,
            );
        }
        if let Some(cpu) = own_traffic.etcd_cpu_per_request() {
            self.add(
                &RowKind::ETCD_CPU.in_scope("server"),
                Measure::EtcdCpu,
                cpu,
                SECONDARY,
            );
        }
        let mut peaks =
            named(metric::SERVER_MEMORY).filter(|metric| metric.label("when") == Some("max"));
        let memory = peaks.clone().map(|metric| metric.value).sum();
        if let Some(observation) = self.add(
            &RowKind::SERVER_MEMORY.in_scope("server"),
            Measure::Memory,
            memory,
            SECONDARY,
        ) {
            observation.bound = peaks.find_map(|peak| Measurement::from_metric(peak, report).bound);
        }
        let known_traffic = own_traffic.classified();
        for name in [
            metric::SERVER_LATENCY,
            metric::SERVER_ETCD_LATENCY,
            metric::SERVER_QUEUE_WAIT,
        ] {
            for metric in named(name).filter(|metric| metric.label("quantile") == Some("mean")) {
                let labels: Vec<&str> = metric
                    .labels
                    .iter()
                    .filter(|(key, _)| *key != "quantile")
                    .rev()
                    .map(|(_, text)| &**text)
                    .collect();
                // Skip `(others)`: it may group different series in each run.
                if !labels.contains(&OTHERS) && own_traffic.includes(metric) {
                    let labels = labels.join(" ");
                    let name = match name {
                        metric::SERVER_QUEUE_WAIT => apf_queue_row(&labels),
                        metric::SERVER_ETCD_LATENCY => format!("server: etcd {labels}"),
                        _ => format!("server: {labels}"),
                    };
                    let row = self.observations.len();
                    if let Some(observation) =
                        self.add(&name, Measure::Mean, metric.value, SECONDARY)
                    {
                        observation.set_bounds(Measurement::from_server_metric(metric, report));
                    }
                    // If only requests of an unknown type explain the latency, it may be that of background traffic.
                    self.mark_explanatory(row, |_| !known_traffic.includes(metric));
                }
            }
        }
    }

    pub(super) fn add_component_metrics(
        &mut self,
        report: &Report,
        includes: impl Fn(&Metric) -> bool,
    ) {
        let rows = component_rows::from_report(report);
        for (name, measure, metric) in rows.filter(|(.., metric)| includes(metric)) {
            if let Some(observation) = self.add(&name, measure, metric.value, SECONDARY) {
                observation.set_unit(&metric.unit);
                observation.set_bounds(Measurement::from_metric(metric, report));
            }
        }
        for metric in report.metrics.iter().filter(|metric| includes(metric)) {
            self.add_growth(metric);
        }
    }

    /// A healthy growth scatters around 0, which has no logarithm, so the test takes smaller values for the minimum effect.
    /// The variance between the runs includes the error of each fit.
    fn add_growth(&mut self, metric: &Metric) -> Option<()> {
        let resource =
            growth::resource_of(metric).filter(|_| component_rows::covers_whole_run(metric))?;
        let name = format!("{}: {}", metric.label("component")?, resource.as_str());
        let tested = metric.value.max(resource.min_effect());
        let observation = self.add(&name, Measure::Growth, tested, SECONDARY)?;
        observation.set_unit(&metric.unit);
        observation.details.substituted = (metric.value < tested).then_some(metric.value);
        Some(())
    }
}
