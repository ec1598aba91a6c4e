//! `ContainerRestarts`: container restart counts from Prometheus.

use kperf_sdk::Failure;
use serde_json::Value;

use super::{ask, value_of};
use crate::cl2::decode::{Fields, invalid};
use crate::execute::{Execution, Trouble};
use crate::summaries::ContainerRestarts;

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
        let path = fields.path_of("customAllowedRestarts");
        let entries = match fields.yaml("customAllowedRestarts")? {
            Value::Null => Vec::new(),
            Value::Array(entries) => entries,
            _ => return Err(invalid(&path, "must be a YAML list")),
        };
        let mut by_pod = Vec::new();
        for entry in &entries {
            let mut entry = Fields::of(entry, path.clone())?;
            let allowed = entry.count("allowedRestarts")?.unwrap_or(0);
            by_pod.push((entry.string("pod")?.unwrap_or_default(), allowed.into()));
        }
        Ok(Self {
            default: fields.count("defaultAllowedRestarts")?.unwrap_or(0).into(),
            by_pod,
        })
    }

    pub(super) fn ask(
        &self,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Vec<String>, Trouble> {
        let samples = ask(&format!("changes(container_start_time_seconds[{window}])"))?;
        let all: Vec<ContainerRestarts> = samples
            .iter()
            .map(|sample| ContainerRestarts {
                container: value_of(sample, "container"),
                pod: value_of(sample, "pod"),
                namespace: value_of(sample, "namespace"),
                restart_count: sample.value.round() as u64,
            })
            .collect();
        execution.document("ContainerRestarts", &all);
        Ok(self.violations(&all))
    }

    /// Returns a message for each container that restarted too often.
    fn violations(&self, all: &[ContainerRestarts]) -> Vec<String> {
        let violation =
            |one: &ContainerRestarts| {
                let own = self.by_pod.iter();
                let own = own.filter(|(pattern, _)| matches(pattern, &one.pod));
                let most = own.map(|(_, most)| *most).fold(self.default, u64::max);
                (one.restart_count > most).then(|| {
format!(
"container {} of pod {}/{} restarted {}, which exceeds the threshold of {most}",
one.container, one.namespace, one.pod, kperf_text::count(one.restart_count, "time")
)
            })
            };
        all.iter().filter_map(violation).collect()
    }
}

/// True if `name` matches `pattern`, in which `*` matches any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let Some(name) = name.strip_prefix(first) else {
        return false;
    };
    (0..=name.len()).any(|at| name.get(at..).is_some_and(|left| matches(rest, left)))
}

#[cfg(test)]
mod tests;
