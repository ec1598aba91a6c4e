//! Parsing and validation of JSON manifests.

use std::fmt;

use serde_json::Value;

use super::{error::ApiFailure, json_accessors::full_name};

#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    pub value: Value,
    pub api_version: String,
    pub kind: String,
    /// `metadata.namespace`; empty if absent.
    pub namespace: String,
    /// `metadata.name`; empty if the server generates the name.
    pub name: String,
}

impl Manifest {
    pub fn parse(text: &str) -> Result<Self, ApiFailure> {
        let value: Value = serde_json::from_str(text)
            .map_err(|error| ApiFailure::invalid(format!("manifest is not valid JSON: {error}")))?;
        let field = |value: &Value, name: &str| -> Result<String, ApiFailure> {
            match value {
                Value::Null => Ok(String::new()),
                Value::String(text) => Ok(text.clone()),
                _ => Err(ApiFailure::invalid(format!(
                    "manifest field {name} must be a string"
                ))),
            }
        };
        let manifest = Self {
            api_version: field(&value["apiVersion"], "apiVersion")?,
            kind: field(&value["kind"], "kind")?,
            namespace: field(&value["metadata"]["namespace"], "metadata.namespace")?,
            name: field(&value["metadata"]["name"], "metadata.name")?,
            value,
        };
        let missing = |field_name: &str| {
            Err(ApiFailure::invalid(format!(
                "manifest has no {field_name}{}",
                manifest.error_suffix()
            )))
        };
        if !manifest.value["metadata"].is_object() {
            return missing("metadata");
        }
        if manifest.api_version.is_empty() {
            return missing("apiVersion");
        }
        if manifest.kind.is_empty() {
            return missing("kind");
        }
        if manifest.name.is_empty() && manifest.value["metadata"]["generateName"].is_null() {
            return missing("metadata.name or metadata.generateName");
        }
        Ok(manifest)
    }

    fn error_suffix(&self) -> String {
        if self.kind.is_empty() && self.name.is_empty() {
            String::new()
        } else {
            format!(": {self}")
        }
    }
}

/// `Pod default/x`.
impl fmt::Display for Manifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = full_name(&self.namespace, &self.name);
        write!(f, "{} {name}", self.kind)
    }
}

#[cfg(test)]
mod tests;
