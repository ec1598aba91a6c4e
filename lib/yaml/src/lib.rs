//! Parses YAML and JSON with the same semantics as the tool that a file was written for; see [`Rules`].

mod anchors;
mod deserialize;
mod duplicate_key;
mod invalid_whitespace;
mod loader;
mod node;
mod scalar;

pub use duplicate_key::{DuplicateKey, PathSegment};
pub use loader::Rules;
pub use node::{Content, Entry, Node, Position};
pub use scalar::{Scalar, ScalarValue};

use std::fmt;

use serde::de::DeserializeOwned;
use serde_json::Value;

use loader::Loader;

/// An error in a YAML or JSON text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlError {
    /// The line and column, both 1-based.
    pub position: Option<(usize, usize)>,
    pub message: String,
}

impl YamlError {
    fn at(position: Position, message: impl Into<String>) -> Self {
        Self {
            position: Some(position),
            message: message.into(),
        }
    }
}

impl fmt::Display for YamlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.position {
            Some((line, column)) => write!(f, "line {line}, column {column}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for YamlError {}

/// Parses a single document according to YAML 1.2. Returns its root, unless the text is empty, and its duplicate keys.
pub fn parse_document(text: &str) -> Result<(Option<Node>, Vec<DuplicateKey>), YamlError> {
    let mut loader = Loader::new(text, Rules::Core);
    let root = loader.next().transpose()?;
    loader.expect_end()?;
    Ok((root, loader.duplicates))
}

/// Deserialises a single document according to YAML 1.2.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, YamlError> {
    let (root, _) = parse_document(text)?;
    T::deserialize(&root.unwrap_or_default())
}

/// Parses all documents as Kubernetes does, and skips empty documents.
pub fn documents(text: &str) -> Result<Vec<Value>, YamlError> {
    let documents = Loader::new(text, Rules::Kubernetes);
    let values = documents.map(|document| document?.to_json());
    let is_non_empty = |value: &Result<Value, _>| !matches!(value, Ok(Value::Null));
    values.filter(is_non_empty).collect()
}

/// Returns an error for the first duplicate key in a mapping, at the position of the duplicate:
/// `line 5, column 3: jobs[0]: duplicate key "qps"`. Returns `None` if there is none, or if the text is not valid YAML.
#[must_use]
pub fn find_duplicate_key(text: &str) -> Option<YamlError> {
    let mut documents = Loader::new(text, Rules::Go);
    while let Some(Ok(_)) = documents.next() {}
    documents.duplicates.first().map(DuplicateKey::to_error)
}

/// Returns the 1-based line and column of the value at a path such as `jobs[0].name` in the first document. If the
/// value does not exist, returns the position of its closest existing ancestor.
#[must_use]
pub fn locate(text: &str, path: &str) -> Option<(usize, usize)> {
    let document = Loader::new(text, Rules::Go).next()?;
    Some(document.ok()?.nearest_position(path))
}

/// Converts all numbers to floats, as Go's JSON decoder does when no type requires an integer. This affects templates:
/// `gt .n 0.0` compares floats, and one million is printed as `1e+06`.
pub fn numbers_to_floats(value: &mut Value) {
    match value {
        Value::Number(number) => *value = number.as_f64().into(),
        Value::Array(list) => list.iter_mut().for_each(numbers_to_floats),
        Value::Object(map) => map.values_mut().for_each(numbers_to_floats),
        _ => {}
    }
}

#[cfg(test)]
mod tests;
