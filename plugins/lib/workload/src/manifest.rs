//! Kubernetes manifests rendered from templates.

use std::fmt;

use serde_json::{Map, Value};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    /// `v1`, `kubevirt.io/v1`.
    pub api_version: String,
    /// `VirtualMachineInstance`.
    pub kind: String,
}

impl Kind {
    /// Returns the API group, which is empty for the core group.
    pub fn group(&self) -> &str {
        self.api_version
            .split_once('/')
            .map_or("", |(group, _)| group)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.api_version, self.kind)
    }
}

impl Kind {
    /// Fields that are missing from the manifest become empty strings.
    pub fn from_manifest(manifest: &Value) -> Self {
        let text = |key: &str| {
            manifest
                .get(key)
                .and_then(Value::as_str)
                .unwrap_or_default()
        };
        Self {
            api_version: text("apiVersion").to_owned(),
            kind: text("kind").to_owned(),
        }
    }
}

impl From<&Kind> for kperf_sdk::benchmark::cluster::Kind {
    fn from(kind: &Kind) -> Self {
        Self::new(&kind.api_version, &kind.kind)
    }
}

/// Parses all non-empty documents of a YAML stream.
pub fn documents(text: &str) -> Result<Vec<Value>, String> {
    yaml::documents(text).map_err(|error| format!("is not valid YAML: {error}"))
}

/// Parses YAML that must contain exactly one object.
pub fn parse_single(text: &str) -> Result<Value, String> {
    let documents = documents(text)?;
    let count = documents.len();
    let mut documents = documents.into_iter();
    match (documents.next(), count) {
        (None, _) => Err("renders to an empty document; expected a Kubernetes manifest".to_owned()),
        (Some(object), 1) => {
            check(&object)?;
            Ok(object)
        }
        _ => Err(format!(
            "renders to {count} documents, but a template must produce one manifest; add an entry to `objects` for each document"
        )),
    }
}

/// Checks that a document is an object that can be created. The caller prefixes the error with the template's name.
pub fn check(object: &Value) -> Result<(), String> {
    let Some(fields) = object.as_object() else {
        return Err("does not render to a Kubernetes manifest (a YAML mapping)".to_owned());
    };
    let is_non_empty_string = |value: Option<&Value>| {
        let text = value.and_then(Value::as_str);
        text.is_some_and(|text| !text.is_empty())
    };
    for field in ["apiVersion", "kind"] {
        if !is_non_empty_string(fields.get(field)) {
            return Err(format!("renders to a manifest without {field}"));
        }
    }
    let metadata = optional_map(fields, "metadata")?;
    let has = |key: &str| metadata.is_some_and(|metadata| is_non_empty_string(metadata.get(key)));
    if !has("name") && !has("generateName") {
        return Err(
            "renders to a manifest without metadata.name (a string) or metadata.generateName"
                .to_owned(),
        );
    }
    if let Some(metadata) = metadata {
        optional_map(metadata, "labels").map_err(|reason| format!("{reason} in metadata"))?;
    }
    Ok(())
}

fn optional_map<'o>(
    fields: &'o Map<String, Value>,
    key: &str,
) -> Result<Option<&'o Map<String, Value>>, String> {
    match fields.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::Object(map)) => Ok(Some(map)),
        Some(_) => Err(format!(
            "renders to a manifest whose {key} is not a YAML mapping"
        )),
    }
}

/// Returns the map at `path`, creating it if it is missing. Returns `None` if the path holds another type of value.
pub fn map_at_path<'o>(object: &'o mut Value, path: &[&str]) -> Option<&'o mut Map<String, Value>> {
    let mut current = object;
    for key in path {
        current = current.as_object_mut()?.entry(*key).or_insert(Value::Null);
        if current.is_null() {
            *current = Value::Object(Map::new());
        }
    }
    current.as_object_mut()
}

/// Merges labels into an object's labels.
pub fn add_labels<'l>(object: &mut Value, labels: impl IntoIterator<Item = (&'l str, &'l str)>) {
    if let Some(existing) = map_at_path(object, &["metadata", "labels"]) {
        let labels = labels.into_iter();
        existing.extend(labels.map(|(key, value)| (key.to_owned(), Value::from(value))));
    }
}

/// Sets an object's namespace unless it already has one. An empty `namespace` removes the field.
pub fn default_namespace(object: &mut Value, namespace: &str) {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else {
        return;
    };
    if namespace.is_empty() {
        metadata.remove("namespace");
    } else if metadata
        .get("namespace")
        .is_none_or(|current| current.is_null() || current == "")
    {
        metadata.insert("namespace".to_owned(), namespace.into());
    }
}

#[cfg(test)]
mod tests;
