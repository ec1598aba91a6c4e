//! Detects writes to protected metadata: the host deletes objects by its labels, the garbage collector deletes objects
//! by their owner references, and Pod Security labels can give pods access to the nodes.

use serde_json::Value;

/// Every body that names protected metadata contains one of these strings. The domains have no trailing slash, because
/// JSON may escape it.
const WORDS: [&str; 4] = [
    "kperf-host.io",
    "kperf.io",
    "ownerReferences",
    "pod-security.kubernetes.io",
];

/// Describes the part of a body (an object or a patch, as JSON) that may touch protected metadata, or returns `None` if
/// there is none. Does not detect that a namespace loses its labels.
pub(crate) fn found_in(change: &[u8]) -> Option<&'static str> {
    let Ok(text) = std::str::from_utf8(change) else {
        return Some("invalid UTF-8");
    };
    if let Some(word) = WORDS.into_iter().find(|word| text.contains(word)) {
        return Some(word);
    }
    // Encoders do not escape ASCII letters, so an escaped letter may be hiding a marker.
    if (2..8).any(|digit| text.contains(&format!("\\u00{digit}"))) {
        return Some("escaped letters");
    }
    match serde_json::from_str(text) {
        Err(_) => Some("invalid JSON"),
        Ok(Value::Array(steps)) if steps.iter().any(copies_to_metadata) => {
            Some("a copy into `metadata`")
        }
        Ok(_) => None,
    }
}

/// Like [`find_in_json`], for a new object, which may also be Kubernetes protobuf. Protobuf stores strings verbatim.
pub(crate) fn found_in_new(content_type: &str, object: &[u8]) -> Option<&'static str> {
    if !content_type.contains("protobuf") {
        return found_in(object).filter(|_| !object.is_empty());
    }
    let holds = |word: &&str| {
        object
            .windows(word.len())
            .any(|part| part == word.as_bytes())
    };
    WORDS.into_iter().find(holds)
}

/// A JSON Patch `copy` or `move` into `metadata` can change protected metadata without containing a marker.
fn copies_to_metadata(step: &Value) -> bool {
    let to = step["path"].as_str().unwrap_or_default();
    matches!(step["op"].as_str(), Some("copy" | "move"))
        && (to.is_empty() || to == "/metadata" || to.starts_with("/metadata/"))
}

#[cfg(test)]
mod tests;
