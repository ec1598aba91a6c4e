//! `ResourceUsageSummary`: CPU and memory usage of system pods and of the nodes' system containers.

mod kubelets;

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use serde_json::Map;
use workload::label;

use super::control_plane::not_measured;
use crate::cl2::decode::{Fields, invalid};
use crate::cl2::source::Sources;
use crate::execute::{Execution, Trouble};

pub(super) use kubelets::Kubelets;

/// The namespace whose pods are measured, and their resource constraints.
#[derive(Clone, Debug)]
pub struct Usage {
    namespace: String,
    /// Path of the resource constraints file. Empty if there is none.
    file_of_limits: String,
    limits: BTreeMap<String, Limit>,
}

/// Thresholds on a container's p99 resource usage; 0 means no threshold.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Limit {
    /// Cores.
    cpu_constraint: f64,
    /// Bytes.
    memory_constraint: u64,
}

/// An entry of ClusterLoader2's summary.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct Used {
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

impl Usage {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let namespace = fields.string("namespace")?;
        Ok(Self {
            namespace: namespace.unwrap_or_else(|| "kube-system".to_owned()),
            file_of_limits: fields.string("resourceConstraints")?.unwrap_or_default(),
            limits: BTreeMap::new(),
        })
    }

    pub(super) fn read_limits(
        &mut self,
        sources: &Sources,
        notes: &mut Vec<String>,
    ) -> Result<(), Failure> {
        if !self.file_of_limits.is_empty() {
            let file = &self.file_of_limits;
            let (document, _) = sources.document(file, &Map::new(), notes)?;
            let limits = Option::deserialize(document);
            let limits = limits.map_err(|error| invalid("", format!("{file}: {error}")))?;
            self.limits = limits.unwrap_or_default();
        }
        Ok(())
    }

    pub(super) fn start(&self) -> Kubelets {
        Kubelets::start(&self.namespace)
    }

    /// Reports CPU and memory percentiles over the duration of the test. Returns a message for each violated
    /// constraint, or `None` if there is no data.
    pub(super) fn gather(
        &self,
        identifier: &str,
        mut kubelets: Kubelets,
        execution: &Execution<'_>,
    ) -> Result<Option<Vec<String>>, Trouble> {
        kubelets.stop();
        let mut summary = BTreeMap::new();
        for percent in [50, 90, 99, 100] {
            let used = kubelets.percentile(percent);
            for one in &used {
                one.report(percent, identifier, execution);
            }
            summary.insert(percent.to_string(), used);
        }
        if summary.values().all(Vec::is_empty) {
            let none = || Failure::new("not-found", "no kubelet reported container stats");
            let what = format!("{identifier}: ResourceUsageSummary");
            not_measured(&what, kubelets.why.unwrap_or_else(none))?;
            return Ok(None);
        }
        if let Some(why) = kubelets.why {
            not_measured(
                &format!("{identifier}: a part of ResourceUsageSummary"),
                why,
            )?;
        }
        execution.document("ResourceUsageSummary", &summary);
        Ok(Some(self.violations(&summary["99"])))
    }

    fn violations(&self, all: &[Used]) -> Vec<String> {
        let mut violations = Vec::new();
        for used in all {
            let container = used.name.split_once('/').map_or("", |(_, name)| name);
            let Some(limit) = self.limits.get(container) else {
                continue;
            };
            let mut check = |value: f64, most: f64, unit: &str| {
                if most > 0.0 && value > most {
                    let name = &used.name;
                    violations.push(format!(
                        "{name} uses {value} {unit}, which exceeds the threshold of {most}"
                    ));
                }
            };
            check(used.cpu, limit.cpu_constraint, "cores");
            check(used.memory as f64, limit.memory_constraint as f64, "bytes");
        }
        violations
    }
}

impl Used {
    fn report(&self, percent: usize, identifier: &str, execution: &Execution<'_>) {
        for (name, value, unit) in [
            ("system_pod_cpu", self.cpu, "cores"),
            ("system_pod_memory", self.memory as f64, "bytes"),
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
