//! Locations of spec files: kperf's `file://` and `configmap://` URIs, and plain paths.

use std::{
    path::{Path, PathBuf},
    str::FromStr,
};

use anyhow::{Context as _, anyhow};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_cluster::api::Cluster;
use kperf_input::{
    overrides::Overrides,
    profile::{self, GroupFile},
};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::to_name_prefix;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpecUri {
    File(PathBuf),
    ConfigMap {
        name: String,
        namespace: String,
        /// The key that contains the file.
        key: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecUriError {
    /// Starts with kperf's own message.
    #[error(
        "unsupported RunnerGroupSpec's URI scheme: {0}; use a path, file:///ABSOLUTE/PATH or configmap://NAME?namespace=…&specName=…"
    )]
    Scheme(String),
    #[error(
        "{0}: `file://` requires an absolute path, as in file:///home/me/group.yaml; write a relative path without `file://`"
    )]
    Relative(String),
    #[error(
        "{0}: a ConfigMap needs a name, as in configmap://NAME?namespace=default&specName=spec"
    )]
    NoName(String),
    #[error("{uri}: unknown parameter {parameter}; expected namespace or specName")]
    Parameter { uri: String, parameter: String },
    #[error("the URI of the runner group is empty")]
    Empty,
}

impl FromStr for SpecUri {
    type Err = SpecUriError;

    fn from_str(text: &str) -> Result<Self, SpecUriError> {
        if text.is_empty() {
            return Err(SpecUriError::Empty);
        }
        let Some((scheme, rest)) = text.split_once("://") else {
            return Ok(Self::File(text.into()));
        };
        match scheme {
            "file" if Path::new(rest).is_absolute() => Ok(Self::File(decoded(rest).into())),
            "file" => Err(SpecUriError::Relative(text.to_owned())),
            "configmap" => {
                let (name, query) = rest.split_once('?').unwrap_or((rest, ""));
                let name = name.trim_end_matches('/');
                if name.is_empty() {
                    return Err(SpecUriError::NoName(text.to_owned()));
                }
                let (mut namespace, mut key) = ("default".to_owned(), "spec".to_owned());
                for pair in query.split('&').filter(|pair| !pair.is_empty()) {
                    let (parameter, value) = pair.split_once('=').unwrap_or((pair, ""));
                    match parameter {
                        "namespace" => namespace = decoded(value),
                        "specName" => key = decoded(value),
                        _ => {
                            return Err(SpecUriError::Parameter {
                                uri: text.to_owned(),
                                parameter: parameter.to_owned(),
                            });
                        }
                    }
                }
                Ok(Self::ConfigMap {
                    name: decoded(name),
                    namespace,
                    key,
                })
            }
            _ => Err(SpecUriError::Scheme(scheme.to_owned())),
        }
    }
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

impl SpecUri {
    /// The group name to use if the file sets none, derived from the name of the file or ConfigMap.
    pub fn default_name(&self) -> String {
        let stem = match self {
            Self::File(path) => path.file_stem().unwrap_or_default().to_string_lossy(),
            Self::ConfigMap { name, .. } => name.into(),
        };
        let name = to_name_prefix(&stem, 40, "group");
        name.trim_end_matches('-').to_owned()
    }

    /// Reads and parses the spec file. `cluster` is only needed for a ConfigMap.
    pub async fn read(
        &self,
        cluster: Option<&Cluster>,
        lenient: bool,
        overrides: &Overrides,
    ) -> anyhow::Result<GroupFile> {
        let (name, namespace, key) = match self {
            Self::File(path) => return Ok(profile::read_group(path, lenient, overrides)?),
            Self::ConfigMap {
                name,
                namespace,
                key,
            } => (name, namespace, key),
        };
        let location = format!("ConfigMap {name} in namespace {namespace}");
        let cluster = cluster.with_context(|| {
            format!("cannot read {location} without a cluster; use --kubeconfig")
        })?;
        let object = async {
            let config_maps = cluster.resolve_kind("v1", "ConfigMap").await?;
            cluster.get(&config_maps, namespace, name).await
        };
        let object = object
            .await
            .map_err(|failure| anyhow!("{location}: {failure}"))?;
        let bytes = config_map_value(&object, key).with_context(|| {
            let keys: Vec<&str> = ["data", "binaryData"]
                .iter()
                .filter_map(|field| object[field].as_object())
                .flat_map(|data| data.keys().map(String::as_str))
                .collect();
            format!(
                "{location} has no key {key:?} (specName); available keys: {}",
                keys.join(", ")
            )
        })?;
        let text =
            kperf_text::decode(&bytes).map_err(|error| anyhow!("{location}: {key} {error}"))?;
        let file = PathBuf::from(format!("{name}:{key}"));
        Ok(profile::parse_group(&text, &file, lenient, overrides)?)
    }
}

/// Reads a key from `data` or `binaryData`. `kubectl create configmap` stores UTF-16 files as binary data.
fn config_map_value(object: &Value, key: &str) -> Option<Vec<u8>> {
    if let Some(text) = object["data"][key].as_str() {
        return Some(text.as_bytes().to_vec());
    }
    STANDARD.decode(object["binaryData"][key].as_str()?).ok()
}

#[cfg(test)]
mod tests;
