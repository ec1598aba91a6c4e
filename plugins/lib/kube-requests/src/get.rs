//! kperf's `quorumGet` and `staleGet`: repeatedly gets one object.

use kperf_sdk::generator::prelude::*;

use crate::{Resource, base_query, join_path, template};

/// Which object to get.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(extend("x-predictable" = true, "x-grants" = ["get:{resource}.{group}@{namespace}#{name}"]))]
pub struct GetConfig {
    /// API group; empty for the core group.
    #[serde(default)]
    group: String,
    /// API version, for example `v1`.
    #[schemars(length(min = 1))]
    version: String,
    /// Lower-case plural resource name, for example `pods`.
    #[schemars(length(min = 1))]
    resource: String,
    /// Namespace; empty for cluster-scoped objects.
    #[serde(default)]
    namespace: String,
    /// Name of the object.
    #[schemars(length(min = 1))]
    name: String,
}

/// Reads an object from etcd, or with `STALE` from the API server's watch cache (`resourceVersion=0`).
#[derive(Debug)]
pub struct Get<const STALE: bool>(TemplateId);

impl<const STALE: bool> Generator for Get<STALE> {
    type Config = GetConfig;

    fn default_config() -> Option<Value> {
        Some(if STALE {
            json!({"version": "v1", "resource": "nodes", "name": "node-0"})
        } else {
            json!({"version": "v1", "resource": "pods", "namespace": "ns-0", "name": "pod-0"})
        })
    }

    fn open(
        context: &OpenContext,
        config: GetConfig,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let resource = Resource::new(&config.group, &config.version, &config.resource)?;
        if config.name.is_empty() {
            return Err(Failure::invalid_config("name", "name is required"));
        }
        let path = join_path(&[&resource.path(&config.namespace), &config.name]);
        let mut query = base_query(context);
        if STALE {
            query.set("resourceVersion", "0");
        }
        Ok(Self(templates.add(template("GET", "GET", &path, &query))))
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        batch.fill(self.0);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
