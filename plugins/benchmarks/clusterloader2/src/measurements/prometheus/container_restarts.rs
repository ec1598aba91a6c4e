//! `ContainerRestarts`: container restart counts from Prometheus.

use kperf_sdk::Failure;
use serde_json::Value;

use super::{label_value, run_query};
use crate::execute::{Execution, StepError};
use crate::summary_files::ContainerRestarts;
use crate::test_config::decode::{Fields, invalid};

/// A pattern in which only `*` is special. No pod name contains NUL, which stands in for the wildcard `?`.
type Pattern = wildmatch::WildMatchPattern<'*', '\0'>;

/// The maximum number of restarts per container.
#[derive(Clone, Debug)]
pub struct AllowedRestarts {
    /// The limit for every pod. A pattern can only raise this limit.
    default: u64,
    /// Limits by pod name pattern, in which `*` matches any text.
    by_pod: Vec<(String, u64)>,
}

impl AllowedRestarts {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let path = fields.field_path("customAllowedRestarts");
        let entries = match fields.yaml("customAllowedRestarts")? {
            Value::Null => Vec::new(),
            Value::Array(entries) => entries,
            _ => return Err(invalid(&path, "must be a YAML list")),
        };
        let mut by_pod = Vec::new();
        for entry in &entries {
            let mut entry = Fields::new(entry, path.clone())?;
            let allowed = entry.count("allowedRestarts")?.unwrap_or(0);
            by_pod.push((entry.string("pod")?.unwrap_or_default(), allowed.into()));
        }
        Ok(Self {
            default: fields.count("defaultAllowedRestarts")?.unwrap_or(0).into(),
            by_pod,
        })
    }

    pub(super) fn evaluate(
        &self,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Option<Vec<String>>, StepError> {
        let samples = run_query(&format!("changes(container_start_time_seconds[{window}])"))?;
        let restarts: Vec<ContainerRestarts> = samples
            .iter()
            .map(|sample| ContainerRestarts {
                container: label_value(sample, "container"),
                pod: label_value(sample, "pod"),
                namespace: label_value(sample, "namespace"),
                restart_count: sample.value.round() as u64,
            })
            .collect();
        execution.report_document("ContainerRestarts", &restarts);
        Ok((!restarts.is_empty()).then(|| self.violations(&restarts)))
    }

    /// Returns a message for each container that restarted too often.
    fn violations(&self, restarts: &[ContainerRestarts]) -> Vec<String> {
        let violation = |entry: &ContainerRestarts| {
            let overrides = self
                .by_pod
                .iter()
                .filter(|(pattern, _)| Pattern::new(pattern).matches(&entry.pod));
            let allowed = overrides
                .map(|(_, allowed)| *allowed)
                .fold(self.default, u64::max);
            (entry.restart_count > allowed).then(|| {
format!(
"container {} of pod {}/{} restarted {}, which exceeds the threshold of {allowed}",
entry.container, entry.namespace, entry.pod, kperf_text::count(entry.restart_count, "time")
)
            })
        };
        restarts.iter().filter_map(violation).collect()
    }
}

#[cfg(test)]
mod tests;
