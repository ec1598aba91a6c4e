//! `ResourceUsageSummary`: CPU and memory usage of system pods and of the nodes' system containers.

mod kubelet_scraper;

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use serde_json::Map;
use workload::label;

use super::control_plane_metrics::warn_not_measured;
use crate::test_config::decode::{Fields, invalid};
use crate::test_config::file_loader::Sources;
use crate::{
    execute::{Execution, StepError},
    names::metric,
};

pub(super) use kubelet_scraper::KubeletScraper;

/// The namespace whose pods are measured, and their resource constraints.
#[derive(Clone, Debug)]
pub struct UsageConfig {
    pub(super) namespace: String,
    /// Path of the resource constraints file. Empty if there is none.
    constraints_file: String,
    constraints: BTreeMap<String, ResourceConstraint>,
}

/// Thresholds on a container's p99 resource usage; 0 means no threshold.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ResourceConstraint {
    /// Cores.
    cpu_constraint: f64,
    /// Bytes.
    memory_constraint: u64,
}

/// An entry of ClusterLoader2's summary.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct ContainerUsage {
    /// `pod/container`.
    #[serde(rename = "Name")]
    name: String,
    /// Cores.
    #[serde(rename = "CPU")]
    cpu: f64,
    /// Bytes.
    #[serde(rename = "Mem")]
    memory: u64,
}

impl UsageConfig {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let namespace = fields.string("namespace")?;
        Ok(Self {
            namespace: namespace.unwrap_or_else(|| "kube-system".to_owned()),
            constraints_file: fields.string("resourceConstraints")?.unwrap_or_default(),
            constraints: BTreeMap::new(),
        })
    }

    pub(super) fn read_constraints(
        &mut self,
        sources: &Sources,
        notes: &mut Vec<String>,
    ) -> Result<(), Failure> {
        if !self.constraints_file.is_empty() {
            let file = &self.constraints_file;
            let (document, _) = sources.document(file, &Map::new(), notes)?;
            let constraints = Option::deserialize(document);
            let constraints =
                constraints.map_err(|error| invalid("", format!("{file}: {error}")))?;
            self.constraints = constraints.unwrap_or_default();
        }
        Ok(())
    }

    pub(super) fn start(&self) -> KubeletScraper {
        KubeletScraper::start(&self.namespace)
    }

    /// Reports CPU and memory percentiles over the duration of the test. Returns a message for each violated
    /// constraint, or `None` if there is no data.
    pub(super) fn gather(
        &self,
        identifier: &str,
        mut kubelets: KubeletScraper,
        execution: &mut Execution<'_>,
    ) -> Result<Option<Vec<String>>, StepError> {
        kubelets.stop();
        let mut summary = BTreeMap::new();
        for percent in [50, 90, 99, 100] {
            let usages = kubelets.percentile(percent);
            for usage in &usages {
                usage.report(percent, identifier, execution);
            }
            summary.insert(percent.to_string(), usages);
        }
        if summary.values().all(Vec::is_empty) {
            let no_data = || Failure::new("not-found", "no kubelet reported container stats");
            let subject = format!("{identifier}: ResourceUsageSummary");
            warn_not_measured(&subject, kubelets.last_error.unwrap_or_else(no_data))?;
            if !self.constraints.is_empty() {
                execution.report_no_samples(
                    "the resource constraints have no data; check the access to the kubelets",
                );
            }
            return Ok(None);
        }
        if let Some(failure) = kubelets.last_error {
            warn_not_measured(
                &format!("{identifier}: a part of ResourceUsageSummary"),
                failure,
            )?;
        }
        execution.report_document("ResourceUsageSummary", &summary);
        Ok(Some(self.violations(&summary["99"])))
    }

    fn violations(&self, usages: &[ContainerUsage]) -> Vec<String> {
        let mut violations = Vec::new();
        for usage in usages {
            let container = usage.name.split_once('/').map_or("", |(_, name)| name);
            let Some(constraint) = self.constraints.get(container) else {
                continue;
            };
            let mut check = |value: f64, threshold: f64, unit: &str| {
                if threshold > 0.0 && value > threshold {
                    let name = &usage.name;
                    violations.push(format!(
                        "{name} uses {value} {unit}, which exceeds the threshold of {threshold} {unit}"
                    ));
                }
            };
            check(usage.cpu, constraint.cpu_constraint, "cores");
            check(
                usage.memory as f64,
                constraint.memory_constraint as f64,
                "bytes",
            );
        }
        violations
    }
}

impl ContainerUsage {
    fn report(&self, percent: usize, identifier: &str, execution: &Execution<'_>) {
        for (name, value, unit) in [
            (metric::SYSTEM_POD_CPU, self.cpu, "cores"),
            (metric::SYSTEM_POD_MEMORY, self.memory as f64, "bytes"),
        ] {
            let labels = [
                label("measurement", identifier),
                label("test", &execution.shared.test.name),
                label("container", &self.name),
                label("quantile", (percent as f64 / 100.0).to_string()),
            ];
            run::report_metric(name, value, unit, &labels);
        }
    }
}

#[cfg(test)]
mod tests;
