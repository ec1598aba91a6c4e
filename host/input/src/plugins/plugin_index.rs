//! Lists of published plugins: the project's own list, and others in the same format.

use std::path::Path;

use anyhow::{Context as _, ensure};
use kperf_cluster::access::grant::Grant;
use kperf_text::file::{self, Kind};
use serde::{Deserialize, Serialize};

use super::oci_registry::Reference;

const DEFAULT_LIST: &str = include_str!("published.yaml");

/// A list entry, as written by `plugin inspect --entry`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PublishedPlugin {
    /// The name of the plugin.
    pub name: String,
    /// The version of the plugin.
    pub version: String,
    /// The kind of plugin, such as `generator` or `exporter`.
    pub world: String,
    /// A one-sentence description.
    pub summary: String,
    /// The reference by manifest digest, so that moving a tag has no effect.
    pub reference: String,
    /// The digest of the component.
    pub sha256: String,
    /// The required grants. Null if they depend on a configuration for which the plugin has no default.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<String>>"))]
    pub grants: Option<Vec<Grant>>,
}

/// Reads the list in a file, or else the project's list that was embedded at build time.
pub fn read(list: Option<&Path>) -> anyhow::Result<Vec<PublishedPlugin>> {
    let Some(path) = list else {
        return parse(DEFAULT_LIST).context("cannot parse the built-in list of published plugins");
    };
    let text = file::read(path, Kind::CONFIGURATION)?;
    parse(&text).with_context(|| path.display().to_string())
}

fn parse(text: &str) -> anyhow::Result<Vec<PublishedPlugin>> {
    let entries: Option<Vec<PublishedPlugin>> = yaml::from_str(text)?;
    let entries = entries.unwrap_or_default();
    for entry in &entries {
        let reference: Reference = entry.reference.parse().context(entry.name.clone())?;
        ensure!(
            reference.digest.is_some(),
            "{}: the reference has no digest; `kperf-host plugin inspect --entry {reference}` writes a list entry that includes the digest",
            entry.name
        );
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_plugin_list_is_sorted_unique_and_excludes_builtins() {
        let entries = read(None).unwrap();
        let names = entries.iter().map(|entry| entry.name.replace('-', "_"));
        assert!(names.is_sorted_by(|name, next| name < next));
        for entry in entries {
            let name = entry.name;
            assert!(
                kperf_plugins::find(&name).is_none(),
                "{name} is a built-in plugin"
            );
        }
    }
}
