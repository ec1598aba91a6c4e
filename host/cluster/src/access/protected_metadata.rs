//! Detects writes to protected metadata: the host deletes objects by its labels, the garbage collector deletes objects
//! by their owner references, and Pod Security labels can give pods access to the nodes.

use serde_json::Value;

pub(crate) const OWNER_REFERENCES: &str = "ownerReferences";

/// Every body that names protected metadata contains one of these strings. The domains have no trailing slash, because
/// JSON may escape it.
const MARKERS: [&str; 4] = [
    "kperf-host.io",
    "kperf.io",
    OWNER_REFERENCES,
    "pod-security.kubernetes.io",
];

/// Describes the part of a body (an object or a patch, as JSON) that may touch protected metadata, or returns `None` if
/// there is none. Does not detect that a namespace loses its labels.
pub(crate) fn find_in_json(body: &[u8]) -> Option<&'static str> {
    let Ok(text) = std::str::from_utf8(body) else {
        return Some("invalid UTF-8");
    };
    if let Some(marker) = MARKERS.into_iter().find(|marker| text.contains(marker)) {
        return Some(marker);
    }
    // Encoders do not escape ASCII letters, so an escaped letter may be hiding a marker.
    if (2..8).any(|digit| text.contains(&format!("\\u00{digit}"))) {
        return Some("escaped letters");
    }
    match serde_json::from_str(text) {
        Err(_) => Some("invalid JSON"),
        Ok(Value::Array(operations)) if operations.iter().any(copies_to_metadata) => {
            Some("a JSON Patch operation that copies into `metadata`")
        }
        Ok(_) => None,
    }
}

/// Like [`find_in_json`], for a new object, which may also be Kubernetes protobuf. Protobuf stores strings verbatim.
pub(crate) fn find_in_new_object(content_type: &str, object: &[u8]) -> Option<&'static str> {
    if !content_type.contains("protobuf") {
        return find_in_json(object).filter(|_| !object.is_empty());
    }
    let contains_marker = |marker: &&str| {
        object
            .windows(marker.len())
            .any(|window| window == marker.as_bytes())
    };
    MARKERS.into_iter().find(contains_marker)
}

/// A JSON Patch `copy` or `move` into `metadata` can change protected metadata without containing a marker.
fn copies_to_metadata(operation: &Value) -> bool {
    let destination = operation["path"].as_str().unwrap_or_default();
    matches!(operation["op"].as_str(), Some("copy" | "move"))
        && (destination.is_empty()
            || destination == "/metadata"
            || destination.starts_with("/metadata/"))
}

#[cfg(test)]
mod tests;
