//! The plugins that work by name, with their manifests. Reading the catalog compiles nothing.

use std::sync::Arc;

use kperf_plugins::BuiltinPlugin;
use kperf_runtime::{PluginManifest, Role};

use super::installed::InstalledPlugin;

#[derive(Clone, Debug)]
pub struct CatalogEntry {
    /// The name that [`super::PluginLoader::resolve`] accepts.
    pub name: String,
    pub manifest: Arc<PluginManifest>,
    pub is_builtin: bool,
}

#[derive(Debug)]
pub struct Catalog(Vec<CatalogEntry>);

impl Catalog {
    pub(super) fn new(installed: &[InstalledPlugin]) -> Self {
        let builtin = kperf_plugins::all().iter().filter_map(builtin_entry);
        let installed = installed.iter().map(|plugin| CatalogEntry {
            name: plugin.manifest.name.clone(),
            manifest: Arc::clone(&plugin.manifest),
            is_builtin: false,
        });
        Self(builtin.chain(installed).collect())
    }

    /// Returns the built-in plugins and then the installed plugins, each sorted by name.
    pub fn entries(&self) -> impl Iterator<Item = &CatalogEntry> {
        self.0.iter()
    }

    /// Returns the names of the built-in scenarios, followed by the installed ones. Each group is sorted by `x-order`,
    /// then by name.
    pub fn scenarios(&self) -> Vec<&str> {
        let mut entries: Vec<&CatalogEntry> = self
            .entries()
            .filter(|entry| entry.manifest.declarations.role == Some(Role::Scenario))
            .collect();
        entries.sort_by_key(|&entry| {
            let order = entry.manifest.declarations.order.unwrap_or(u64::MAX);
            (!entry.is_builtin, order, &entry.name)
        });
        entries.into_iter().map(|entry| &*entry.name).collect()
    }
}

/// Returns the manifest of the built-in plugin with this name or alias, without reading the whole catalog.
pub fn builtin_manifest(name: &str) -> Option<Arc<PluginManifest>> {
    builtin_entry(kperf_plugins::find(name)?).map(|entry| entry.manifest)
}

/// The build generates the manifests, and a test checks that all of them are valid.
fn builtin_entry(builtin: &BuiltinPlugin) -> Option<CatalogEntry> {
    let manifest = PluginManifest::from_json(builtin.name, &builtin.manifest_json()).ok()?;
    Some(CatalogEntry {
        name: builtin.name.to_owned(),
        manifest: Arc::new(manifest),
        is_builtin: true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outline_has_the_interfaces_and_manifest_of_every_builtin_plugin() {
        for builtin in kperf_plugins::all() {
            let inspect = |bytes: Vec<u8>| kperf_runtime::inspect(builtin.name, &bytes).unwrap();
            let mut outline = inspect(builtin.outline());
            outline.sha256 = builtin.sha256.to_owned();
            outline.code_sha256 = builtin.code_sha256.to_owned();
            assert_eq!(outline, inspect(builtin.wasm()));
        }
    }

    #[test]
    fn catalog_has_the_manifest_section_and_digests_of_every_builtin_plugin() {
        for builtin in kperf_plugins::all() {
            let inspection = kperf_runtime::inspect(builtin.name, &builtin.wasm()).unwrap();
            assert_eq!(builtin.sha256, inspection.sha256, "{builtin:?}");
            assert_eq!(builtin.code_sha256, inspection.code_sha256, "{builtin:?}");
            let entry = builtin_entry(builtin).unwrap();
            assert_eq!(inspection.manifest.as_ref(), Some(&*entry.manifest));
            assert_eq!(entry.manifest.name.replace('-', "_"), builtin.name);
        }
    }
}
