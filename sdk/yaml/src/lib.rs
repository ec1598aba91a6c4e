//! Parses YAML and JSON with the same semantics as the tool that a file was written for; see [`Rules`].

mod blank;
mod deserialize;
mod load;
mod node;
mod scalar;

pub use blank::{is_odd_blank, odd_blank, of_odd_blank};
pub use load::Rules;
pub use node::Node;

use std::fmt;

use serde::de::DeserializeOwned;
use serde_json::Value;

use load::Loader;

/// An error in a YAML or JSON text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// The line and column, both 1-based.
    pub at: Option<(usize, usize)>,
    pub why: String,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at {
            Some((line, column)) => write!(f, "line {line}, column {column}: {}", self.why),
            None => f.write_str(&self.why),
        }
    }
}

impl std::error::Error for Malformed {}

/// Deserialises a single document according to YAML 1.2.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Malformed> {
    let mut documents = Loader::new(text, Rules::Core);
    let document = documents.next().transpose()?;
    if let Some(second) = documents.next().transpose()? {
        return Err(second.refuse("expected a single document, but a second one starts here"));
    }
    T::deserialize(&document.unwrap_or_default())
}

/// Parses all documents as Kubernetes does, and skips empty documents.
pub fn documents(text: &str) -> Result<Vec<Value>, Malformed> {
    let documents = Loader::new(text, Rules::Kubernetes);
    let values = documents.map(|document| document?.value());
    let has_words = |value: &Result<Value, _>| !matches!(value, Ok(Value::Null));
    values.filter(has_words).collect()
}

/// Returns an error for the first duplicate key in a mapping, at the position of the duplicate:
/// `line 5, column 3: jobs[0]: duplicate key "qps"`. Returns `None` if there is none, or if the text is not valid YAML.
#[must_use]
pub fn key_twice(text: &str) -> Option<Malformed> {
    let mut documents = Loader::new(text, Rules::Go);
    while let Some(Ok(_)) = documents.next() {}
    documents.twice
}

/// Returns the 1-based line and column of the value at a path such as `jobs[0].name` in the first document. If the
/// value does not exist, returns the position of its closest existing ancestor.
#[must_use]
pub fn place(text: &str, path: &str) -> Option<(usize, usize)> {
    let document = Loader::new(text, Rules::Go).next()?;
    Some(document.ok()?.nearest(path))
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
