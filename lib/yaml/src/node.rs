//! The tree of values in a document, with their positions.

use serde_json::{Map, Value};

use crate::{
    YamlError,
    invalid_whitespace::find_invalid_whitespace,
    loader::{Loader, Rules},
    scalar::{Scalar, ScalarValue},
};

/// A line and column, both 1-based.
pub type Position = (usize, usize);

/// A value in a document. It deserialises as in Go's decoders, which accept a number where a string is expected.
#[derive(Clone, Debug, Default)]
pub struct Node {
    pub position: Position,
    pub content: Content,
    /// An application-specific tag, such as `!name`.
    pub local_tag: Option<Box<str>>,
}

#[derive(Clone, Debug)]
pub enum Content {
    Scalar(Scalar),
    List(Vec<Node>),
    Map(Vec<Entry>),
}

impl Default for Content {
    fn default() -> Self {
        Self::Scalar(Scalar::default())
    }
}

#[derive(Clone, Debug)]
pub struct Entry {
    pub key: String,
    pub key_position: Position,
    /// The key as YAML resolves it. An unquoted key may be a number, for example.
    pub resolved_key: ScalarValue,
    pub value: Node,
}

impl Node {
    /// Parses the first document of a text. Returns null if there is none.
    pub fn parse_first(text: &str, rules: Rules) -> Result<Self, YamlError> {
        let root = Loader::new(text, rules).next().transpose()?;
        let root = root.unwrap_or_default();
        // Without a regular space after its colon, a mapping entry is a valid string.
        if matches!(root.content, Content::Scalar(_))
            && let Some(error) = find_invalid_whitespace(text, root.position.0)
        {
            return Err(error);
        }
        Ok(root)
    }

    pub(crate) fn error(&self, message: &str) -> YamlError {
        YamlError::at(self.position, message)
    }

    pub fn to_json(&self) -> Result<Value, YamlError> {
        Ok(match &self.content {
            Content::Scalar(scalar) => match &scalar.resolved {
                ScalarValue::Null => Value::Null,
                ScalarValue::Bool(value) => Value::Bool(*value),
                ScalarValue::Number(number) => Value::Number(number.clone()),
                ScalarValue::NonFinite(_) => return Err(self.error("expected a finite number")),
                ScalarValue::String => Value::from(scalar.text.as_str()),
            },
            Content::List(items) => items.iter().map(Self::to_json).collect::<Result<_, _>>()?,
            Content::Map(entries) => {
                let values = entries
                    .iter()
                    .map(|entry| Ok((entry.key.clone(), entry.value.to_json()?)));
                Value::Object(values.collect::<Result<Map<_, _>, _>>()?)
            }
        })
    }

    /// Converts this node to a JSON object key. Also returns its resolved value.
    pub(crate) fn to_key(&self, rules: Rules) -> Result<(String, ScalarValue), YamlError> {
        let Content::Scalar(scalar) = &self.content else {
            return Err(self.error("a list or mapping cannot be a key"));
        };
        let key = match (&scalar.resolved, rules) {
            (ScalarValue::Bool(value), Rules::Kubernetes) => value.to_string(),
            (ScalarValue::Number(number), Rules::Kubernetes) => number.to_string(),
            (ScalarValue::Null, Rules::Kubernetes) => {
                return Err(self.error("null cannot be a key"));
            }
            _ => scalar.text.clone(),
        };
        Ok((key, scalar.resolved.clone()))
    }

    /// Returns the entries that a merge key (`<<`) with this value adds. If several mappings have the same key, the
    /// first mapping wins. Its entries come last in the result, so that they override the others.
    pub(crate) fn into_merge_entries(self) -> Result<Vec<Entry>, YamlError> {
        let error = self.error("the value of `<<` must be a mapping or a list of mappings");
        match self.content {
            Content::Map(entries) => Ok(entries),
            Content::List(maps) => {
                let mut merged = Vec::new();
                for map in maps.into_iter().rev() {
                    match map.content {
                        Content::Map(entries) => merged.extend(entries),
                        _ => return Err(error),
                    }
                }
                Ok(merged)
            }
            Content::Scalar(_) => Err(error),
        }
    }

    /// Returns the entry of a mapping.
    #[must_use]
    pub fn entry(&self, key: &str) -> Option<&Entry> {
        match &self.content {
            Content::Map(entries) => entries.iter().find(|entry| entry.key == key),
            _ => None,
        }
    }

    /// Returns the position of the value at `path`, or of its closest existing ancestor.
    pub(crate) fn nearest_position(&self, path: &str) -> Position {
        let mut node = self;
        for segment in path
            .split(['.', '[', ']'])
            .filter(|segment| !segment.is_empty())
        {
            let next = match &node.content {
                Content::List(items) => segment
                    .parse()
                    .ok()
                    .and_then(|index: usize| items.get(index)),
                _ => node.entry(segment).map(|entry| &entry.value),
            };
            let Some(next) = next else { break };
            node = next;
        }
        node.position
    }

    /// Removes keys with null values, because Go keeps the defaults for them. In mappings named in `string_maps`, all
    /// values become strings. Mappings named in `verbatim_maps` are left unchanged.
    pub fn remove_nulls(&mut self, string_maps: &[&str], verbatim_maps: &[&str]) {
        match &mut self.content {
            Content::Scalar(_) => {}
            Content::List(items) => items
                .iter_mut()
                .for_each(|item| item.remove_nulls(string_maps, verbatim_maps)),
            Content::Map(entries) => {
                entries.retain(|entry| !entry.value.is_null());
                for Entry { key, value, .. } in entries {
                    match &mut value.content {
                        Content::Map(labels) if string_maps.contains(&key.as_str()) => {
                            for label in labels {
                                label.value.coerce_to_string();
                            }
                        }
                        Content::Map(_) if verbatim_maps.contains(&key.as_str()) => {}
                        _ => value.remove_nulls(string_maps, verbatim_maps),
                    }
                }
            }
        }
    }

    fn coerce_to_string(&mut self) {
        if let Content::Scalar(scalar) = &mut self.content {
            if scalar.resolved == ScalarValue::Null {
                scalar.text.clear();
            }
            scalar.resolved = ScalarValue::String;
        }
    }

    pub(crate) fn is_map(&self) -> bool {
        matches!(self.content, Content::Map(_))
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(&self.content, Content::Scalar(scalar) if scalar.resolved == ScalarValue::Null)
    }
}

impl From<&Value> for Node {
    fn from(value: &Value) -> Self {
        let content = match value {
            Value::Array(items) => Content::List(items.iter().map(Self::from).collect()),
            Value::Object(fields) => {
                let entries = fields.iter().map(|(key, value)| Entry {
                    key: key.clone(),
                    key_position: (1, 1),
                    resolved_key: ScalarValue::String,
                    value: Self::from(value),
                });
                Content::Map(entries.collect())
            }
            scalar => Content::Scalar(Scalar::from(scalar)),
        };
        Self {
            position: (1, 1),
            content,
            local_tag: None,
        }
    }
}
