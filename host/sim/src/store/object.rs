//! A stored object: as a value for patches and selectors, and encoded for responses.

use std::sync::OnceLock;

use bytes::Bytes;
use serde_json::{Value, json};

use crate::{json_accessors::str_or_empty, protobuf, resource_registry::Resource};

/// An immutable revision of an object.
#[derive(Debug)]
pub(crate) struct Object {
    /// Includes kind, apiVersion and `metadata.resourceVersion`.
    pub(crate) value: Value,
    pub(crate) revision: u64,
    json: Bytes,
    /// The protobuf encoding as a list item, computed on first use.
    protobuf: OnceLock<Vec<u8>>,
    /// Offset in `json` after kind and apiVersion.
    body_offset: usize,
    custom: bool,
}

impl Object {
    /// Sets kind, apiVersion and resourceVersion, and encodes the object once.
    pub(crate) fn new(resource: &Resource, revision: u64, mut value: Value) -> Self {
        if let Value::Object(map) = &mut value {
            let metadata = map.entry("metadata").or_insert_with(|| json!({}));
            if let Value::Object(metadata) = metadata {
                metadata.insert("resourceVersion".to_owned(), json!(revision.to_string()));
            }
        }
        Self::unstored(resource, revision, value)
    }

    /// Like [`Self::new`], for an object that is not stored: its resourceVersion is left unchanged.
    pub(crate) fn unstored(resource: &Resource, revision: u64, mut value: Value) -> Self {
        if let Value::Object(map) = &mut value {
            map.insert("kind".to_owned(), json!(resource.kind));
            map.insert("apiVersion".to_owned(), json!(resource.api_version()));
        }
        let (json, body_offset) = encode(&value);
        Self {
            value,
            revision,
            json,
            protobuf: OnceLock::new(),
            body_offset,
            custom: resource.custom,
        }
    }

    /// The complete object as JSON, without a trailing newline.
    pub(crate) fn json(&self) -> &Bytes {
        &self.json
    }

    /// The object encoded as a protobuf list item.
    pub(crate) fn protobuf(&self) -> &[u8] {
        self.protobuf.get_or_init(|| {
            let text = |key: &str| str_or_empty(&self.value[key]);
            protobuf::encode_item(text("apiVersion"), text("kind"), &self.value)
        })
    }

    /// Appends the object as a list item. Items of built-in kinds have no kind and apiVersion, because the list has
    /// them; items of custom kinds do.
    pub(crate) fn write_item(&self, out: &mut Vec<u8>) {
        if self.custom {
            out.extend_from_slice(&self.json);
        } else {
            out.push(b'{');
            out.extend_from_slice(self.json.get(self.body_offset..).unwrap_or_default());
        }
    }

    /// The object as [`Self::write_item`] writes it.
    pub(crate) fn item(&self) -> Value {
        let mut item = self.value.clone();
        if !self.custom
            && let Value::Object(map) = &mut item
        {
            map.remove("kind");
            map.remove("apiVersion");
        }
        item
    }

    pub(crate) fn name(&self) -> &str {
        str_or_empty(&self.value["metadata"]["name"])
    }

    pub(crate) fn namespace(&self) -> &str {
        str_or_empty(&self.value["metadata"]["namespace"])
    }

    /// True if the object has a deletion timestamp.
    pub(crate) fn is_terminating(&self) -> bool {
        !self.value["metadata"]["deletionTimestamp"].is_null()
    }

    pub(crate) fn uid(&self) -> &str {
        str_or_empty(&self.value["metadata"]["uid"])
    }
}

/// Encodes an object with kind and apiVersion first, then metadata, then the rest. Readers expect this order, and list
/// items can omit the first two by skipping the start.
fn encode(value: &Value) -> (Bytes, usize) {
    let mut out = Vec::with_capacity(1024);
    let Value::Object(map) = value else {
        return (Bytes::from(value.to_string()), 0);
    };
    let (kind, api_version) = (&value["kind"], &value["apiVersion"]);
    let head = format!("{{\"kind\":{kind},\"apiVersion\":{api_version},");
    out.extend_from_slice(head.as_bytes());
    let body_offset = out.len();
    out.extend_from_slice(b"\"metadata\":");
    // Writing JSON values to memory cannot fail.
    let _ = serde_json::to_writer(&mut out, map.get("metadata").unwrap_or(&Value::Null));
    for (key, value) in map {
        if !matches!(key.as_str(), "kind" | "apiVersion" | "metadata") {
            out.push(b',');
            let _ = serde_json::to_writer(&mut out, key);
            out.push(b':');
            let _ = serde_json::to_writer(&mut out, value);
        }
    }
    out.push(b'}');
    (Bytes::from(out), body_offset)
}

#[cfg(test)]
mod tests;
