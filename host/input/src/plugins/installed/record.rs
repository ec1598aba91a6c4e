//! The record of an installed plugin. It contains the manifest, so that the catalog does not read the component.

use std::sync::Arc;

use anyhow::ensure;
use kperf_runtime::PluginManifest;
use kperf_text::one_line;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Keys may be added within a version, so unknown keys are ignored.
const SCHEMA: &str = "kperf-host/installed-plugin/v1";

#[derive(Clone, Debug)]
pub struct InstalledPlugin {
    /// The reference by digest or the absolute path from which the plugin was installed.
    pub source: String,
    /// The digest of the component, in hexadecimal.
    pub sha256: String,
    pub manifest: Arc<PluginManifest>,
}

#[derive(Serialize, Deserialize)]
struct Record {
    schema: String,
    source: String,
    sha256: String,
    manifest: Value,
}

impl InstalledPlugin {
    pub(super) fn from_json(name: &str, json: &[u8]) -> anyhow::Result<Self> {
        let document: Value = serde_json::from_slice(json)?;
        if let Some(schema) = document.get("schema").and_then(Value::as_str) {
            ensure!(
                schema == SCHEMA,
                "its format is `{}`, but this version of kperf-host reads `{SCHEMA}`",
                one_line(schema, 80)
            );
        }
        let record: Record = serde_json::from_value(document)?;
        ensure!(is_digest(&record.sha256), "`sha256` is not a digest");
        let manifest = PluginManifest::from_json(name, record.manifest.to_string().as_bytes())?;
        Ok(Self {
            source: one_line(&record.source, 4096),
            sha256: record.sha256,
            manifest: Arc::new(manifest),
        })
    }

    pub(super) fn to_json(&self) -> serde_json::Result<String> {
        serde_json::to_string(&Record {
            schema: SCHEMA.to_owned(),
            source: self.source.clone(),
            sha256: self.sha256.clone(),
            manifest: serde_json::from_str(&self.manifest.to_json())?,
        })
    }
}

pub(super) fn is_digest(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
