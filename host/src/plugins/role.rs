//! The manifest keyword `x-role`, with which a plugin asks for a place in the host's commands.

use kperf_runtime::{PluginManifest, World};
use serde_json::Value;

use super::catalog::{CatalogEntry, catalog};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A benchmark that `bench` lists.
    Scenario,
    /// An exporter that writes the whole report.
    ReportExporter,
}

impl Role {
    /// Ignores a role that is meant for another world.
    pub fn from_manifest(manifest: &PluginManifest) -> Option<Self> {
        Self::from_schema(&manifest.config_schema).filter(|role| role.world() == manifest.world)
    }

    /// Ignores an unknown role, which a later release may define.
    pub fn from_schema(schema: &Value) -> Option<Self> {
        let declared = schema.get("x-role")?.as_str()?;
        [Self::Scenario, Self::ReportExporter]
            .into_iter()
            .find(|role| role.as_str() == declared)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Scenario => "scenario",
            Self::ReportExporter => "report-exporter",
        }
    }

    fn world(self) -> World {
        match self {
            Self::Scenario => World::Benchmark,
            Self::ReportExporter => World::Exporter,
        }
    }
}

/// Returns the names of the built-in scenarios, followed by the installed ones. Each group is sorted by `x-order`, then
/// by name.
pub fn scenarios() -> Vec<&'static str> {
    let mut entries: Vec<&'static CatalogEntry> = catalog()
        .iter()
        .filter(|entry| Role::from_manifest(&entry.manifest) == Some(Role::Scenario))
        .collect();
    entries.sort_by_key(|&entry| {
        let order = entry.manifest.config_schema.get("x-order");
        let order = order.and_then(Value::as_u64).unwrap_or(u64::MAX);
        (!entry.is_builtin, order, &entry.name)
    });
    entries.into_iter().map(|entry| &*entry.name).collect()
}
