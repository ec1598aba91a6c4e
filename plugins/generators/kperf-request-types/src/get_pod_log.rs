//! kperf's `getPodLog`: reads the log of one pod.

use kperf_sdk::generator::prelude::*;
use kube_requests::{base_query, join_path, template};

/// Selects the pod log to read.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("x-predictable" = true, "x-grants" = ["get:pods/log@{namespace}#{name}"]))]
pub(crate) struct Config {
    /// Namespace of the pod.
    #[schemars(length(min = 1))]
    namespace: String,
    /// Name of the pod.
    #[schemars(length(min = 1))]
    name: String,
    /// Container name. May be empty if the pod has only one container.
    #[serde(default)]
    container: String,
    /// Number of lines to read from the end of the log. If omitted, the whole log is read.
    #[serde(default)]
    tail_lines: Option<i64>,
    /// Maximum size of the response, in bytes. If omitted, there is no limit.
    #[serde(default)]
    limit_bytes: Option<i64>,
}

pub(crate) struct GetPodLog(TemplateId);

impl Generator for GetPodLog {
    type Config = Config;

    fn default_config() -> Option<Value> {
        Some(json!({"namespace": "ns-0", "name": "pod-0", "container": "app", "tailLines": 100}))
    }

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        for (key, value) in [("namespace", &config.namespace), ("name", &config.name)] {
            if value.is_empty() {
                return Err(Failure::invalid_config(key, format!("{key} is required")));
            }
        }
        let mut query = base_query(context);
        query.set("container", config.container);
        if let Some(lines) = config.tail_lines {
            query.set("tailLines", lines.to_string());
        }
        if let Some(bytes) = config.limit_bytes {
            query.set("limitBytes", bytes.to_string());
        }
        let pods = ["/api/v1/namespaces", &config.namespace, "pods"].join("/");
        let path = join_path(&[&pods, &config.name, "log"]);
        Ok(Self(
            templates.add(template("POD_LOG", "GET", &path, &query)),
        ))
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        batch.fill(self.0);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
