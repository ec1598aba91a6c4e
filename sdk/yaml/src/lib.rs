//! Reads YAML and JSON as people and other programs write them. Values mean the same as for the tool that a file was
//! written for; see [`Rules`].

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

/// Why a text cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// Line and column, both counted from 1.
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

/// Reads a text with one document, by the rules of YAML 1.2.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Malformed> {
    let mut documents = Loader::new(text, Rules::Core);
    let document = documents.next().transpose()?;
    if let Some(second) = documents.next().transpose()? {
        return Err(second.refuse("a second document begins here"));
    }
    T::deserialize(&document.unwrap_or_default())
}

/// Reads the documents of a text as Kubernetes does, and leaves out empty ones.
pub fn documents(text: &str) -> Result<Vec<Value>, Malformed> {
    let documents = Loader::new(text, Rules::Kubernetes);
    let values = documents.map(|document| document?.value());
    let has_words = |value: &Result<Value, _>| !matches!(value, Ok(Value::Null));
    values.filter(has_words).collect()
}

/// The first key that stands twice in the same mapping, and the place where it is repeated:
/// `line 5, column 3: jobs[0]: the key "qps" stands there twice`. `None` also if the text is not valid YAML.
#[must_use]
pub fn key_twice(text: &str) -> Option<Malformed> {
    let mut documents = Loader::new(text, Rules::Go);
    while let Some(Ok(_)) = documents.next() {}
    documents.twice
}

/// Line and column, both counted from 1, of the value at a path such as `jobs[0].name` in the first document. If there is no
/// such value, the place of the closest one that would contain it.
#[must_use]
pub fn place(text: &str, path: &str) -> Option<(usize, usize)> {
    let document = Loader::new(text, Rules::Go).next()?;
    Some(document.ok()?.nearest(path))
}

/// Makes all numbers floats, as Go's decoder of JSON does where no type asks for whole ones. Templates see the difference:
/// `gt .n 0.0` compares floats, and a million is printed as `1e+06`.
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
