//! The layout of a component in a registry. It follows the CNCF's Wasm OCI artifact layout, for compatibility with
//! `wkg`, `oras` and other tools. <https://tag-runtime.cncf.io/wgs/wasm/deliverables/wasm-oci-artifact/>

use anyhow::{Context as _, bail};
use kperf_runtime::Plugin;
use serde::Deserialize;
use serde_json::{Value, json};

use super::digest;
use crate::plugins::interfaces;

pub(super) const MANIFEST_MEDIA_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
/// Supported media types: a manifest, and a multi-platform index.
pub(super) const ACCEPTED_MEDIA_TYPES: &str =
    "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json";
const CONFIG_MEDIA_TYPE: &str = "application/vnd.wasm.config.v0+json";
const COMPONENT_MEDIA_TYPE: &str = "application/wasm";
/// The media type of components before the CNCF layout.
const LEGACY_COMPONENT_MEDIA_TYPE: &str = "application/vnd.wasm.content.layer.v1+wasm";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ManifestTarget {
    /// The digest of a component.
    Component(String),
    /// The digest of the manifest for the WebAssembly platform.
    Manifest(String),
}

#[derive(Deserialize)]
struct Manifest {
    #[serde(default)]
    layers: Vec<Descriptor>,
    #[serde(default)]
    manifests: Vec<Descriptor>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
    #[serde(default)]
    platform: Value,
}

/// Parses a manifest or an index.
pub(super) fn parse_manifest(manifest: &[u8]) -> anyhow::Result<ManifestTarget> {
    let manifest: Manifest =
        serde_json::from_slice(manifest).context("cannot parse the manifest")?;
    let for_wasm = manifest
        .manifests
        .iter()
        .find(|descriptor| descriptor.platform["architecture"] == "wasm");
    if let Some(descriptor) = for_wasm.or(manifest.manifests.first()) {
        return Ok(ManifestTarget::Manifest(descriptor.digest.clone()));
    }
    let is_component = |descriptor: &&Descriptor| {
        [COMPONENT_MEDIA_TYPE, LEGACY_COMPONENT_MEDIA_TYPE].contains(&&*descriptor.media_type)
    };
    let components: Vec<&Descriptor> = manifest.layers.iter().filter(is_component).collect();
    match components.as_slice() {
        [component] => Ok(ManifestTarget::Component(component.digest.clone())),
        [] => {
            let media_types = manifest
                .layers
                .iter()
                .map(|descriptor| &*descriptor.media_type)
                .collect::<Vec<_>>()
                .join(", ");
            bail!(
                "not a plugin: the manifest has no `{COMPONENT_MEDIA_TYPE}` layer; found: {media_types}"
            )
        }
        _ => bail!(
            "the manifest has {} WebAssembly components; expected exactly one",
            components.len()
        ),
    }
}

/// Builds the config and the manifest of a component. They contain no current timestamp, so the same component always
/// has the same digest.
pub(super) fn build_config_and_manifest(plugin: &Plugin, component: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let component_digest = digest(component);
    let info = plugin.manifest();
    let config = json!({
        "created": "1970-01-01T00:00:00Z",
        "architecture": "wasm",
        "os": "wasip2",
        "layerDigests": [component_digest],
        "component": { "exports": interfaces(plugin, true), "imports": interfaces(plugin, false) },
    })
    .to_string()
    .into_bytes();
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST_MEDIA_TYPE,
        "config": {
            "mediaType": CONFIG_MEDIA_TYPE,
            "digest": digest(&config),
            "size": config.len(),
        },
        "layers": [{
            "mediaType": COMPONENT_MEDIA_TYPE,
            "digest": component_digest,
            "size": component.len(),
            // `oras pull` uses the title as the file name, and skips layers without a title.
            "annotations": { "org.opencontainers.image.title": file_name(&info.name) },
        }],
        "annotations": {
            "org.opencontainers.image.title": info.name,
            "org.opencontainers.image.version": info.version,
            "org.opencontainers.image.description": info.summary,
        },
    });
    (config, manifest.to_string().into_bytes())
}

/// The plugin chooses its own name, so the name must not be able to select a directory or a hidden file.
fn file_name(plugin_name: &str) -> String {
    let stem = plugin_name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
    format!("{stem}.wasm")
}

#[cfg(test)]
mod tests;
