//! The tree of values in a document, with their positions.

use serde_json::{Map, Value};

use crate::{
    Malformed,
    load::{Loader, Rules},
    scalar::{Meaning, Scalar},
};

/// A line and column, both 1-based.
pub(crate) type Place = (usize, usize);

/// A value in a document. It deserialises as in Go's decoders, which accept a number where a string is expected.
#[derive(Clone, Debug, Default)]
pub struct Node {
    pub(crate) at: Place,
    pub(crate) content: Content,
}

#[derive(Clone, Debug)]
pub(crate) enum Content {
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
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) value: Node,
}

impl Node {
    /// Parses the first document of a text. Returns null if there is none.
    pub fn first(text: &str, rules: Rules) -> Result<Self, Malformed> {
        Ok(Loader::new(text, rules)
            .next()
            .transpose()?
            .unwrap_or_default())
    }

    pub(crate) fn refuse(&self, why: &str) -> Malformed {
        Malformed {
            at: Some(self.at),
            why: why.to_owned(),
        }
    }

    pub fn value(&self) -> Result<Value, Malformed> {
        Ok(match &self.content {
            Content::Scalar(scalar) => match &scalar.meaning {
                Meaning::Null => Value::Null,
                Meaning::Bool(value) => Value::Bool(*value),
                Meaning::Number(number) => Value::Number(number.clone()),
                Meaning::Endless(_) => return Err(self.refuse("expected a finite number")),
                Meaning::Text => Value::from(scalar.text.as_str()),
            },
            Content::List(items) => items.iter().map(Self::value).collect::<Result<_, _>>()?,
            Content::Map(entries) => {
                let entries = entries.iter();
                let values = entries.map(|entry| Ok((entry.key.clone(), entry.value.value()?)));
                Value::Object(values.collect::<Result<Map<_, _>, _>>()?)
            }
        })
    }

    /// Converts this node to a JSON object key.
    pub(crate) fn key(&self, rules: Rules) -> Result<String, Malformed> {
        match &self.content {
            Content::Scalar(scalar) => match (&scalar.meaning, rules) {
                (Meaning::Bool(value), Rules::Kubernetes) => Ok(value.to_string()),
                (Meaning::Number(number), Rules::Kubernetes) => Ok(number.to_string()),
                (Meaning::Null, Rules::Kubernetes) => Err(self.refuse("null cannot be a key")),
                _ => Ok(scalar.text.clone()),
            },
            _ => Err(self.refuse("a list or mapping cannot be a key")),
        }
    }

    /// Returns the entries that a merge key (`<<`) with this value adds. If several mappings have the same key, the
    /// first one wins.
    pub(crate) fn merged(self) -> Result<Vec<Entry>, Malformed> {
        let refused = self.refuse("the value of `<<` must be a mapping or a list of mappings");
        match self.content {
            Content::Map(entries) => Ok(entries),
            Content::List(maps) => {
                let mut merged = Vec::new();
                for map in maps.into_iter().rev() {
                    match map.content {
                        Content::Map(entries) => merged.extend(entries),
                        _ => return Err(refused),
                    }
                }
                Ok(merged)
            }
            Content::Scalar(_) => Err(refused),
        }
    }

    /// Returns the number of nodes in this subtree, including this node.
    pub(crate) fn count(&self) -> usize {
        1 + match &self.content {
            Content::Scalar(_) => 0,
            Content::List(items) => items.iter().map(Self::count).sum(),
            Content::Map(entries) => entries.iter().map(|entry| entry.value.count()).sum(),
        }
    }

    /// Returns the position of the value at `path`, or of its closest existing ancestor.
    pub(crate) fn nearest(&self, path: &str) -> Place {
        let mut node = self;
        for step in path.split(['.', '[', ']']).filter(|step| !step.is_empty()) {
            let next = match &node.content {
                Content::List(items) => step.parse().ok().and_then(|at: usize| items.get(at)),
                Content::Map(entries) => {
                    let found = entries.iter().find(|entry| entry.key == step);
                    found.map(|entry| &entry.value)
                }
                Content::Scalar(_) => None,
            };
            let Some(next) = next else { break };
            node = next;
        }
        node.at
    }

    /// Removes keys with null values, because Go keeps the defaults for them. In mappings named in `string_maps`, all
    /// values become strings. Mappings named in `verbatim_maps` are left unchanged.
    pub fn without_nulls(&mut self, texts: &[&str], whole: &[&str]) {
        match &mut self.content {
            Content::Scalar(_) => {}
            Content::List(items) => items
                .iter_mut()
                .for_each(|item| item.without_nulls(texts, whole)),
            Content::Map(entries) => {
                entries.retain(|entry| !entry.value.is_null());
                for Entry { key, value } in entries {
                    match &mut value.content {
                        Content::Map(labels) if texts.contains(&key.as_str()) => {
                            for label in labels {
                                label.value.make_text();
                            }
                        }
                        Content::Map(_) if whole.contains(&key.as_str()) => {}
                        _ => value.without_nulls(texts, whole),
                    }
                }
            }
        }
    }

    fn make_text(&mut self) {
        if let Content::Scalar(scalar) = &mut self.content {
            if scalar.meaning == Meaning::Null {
                scalar.text.clear();
            }
            scalar.meaning = Meaning::Text;
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(&self.content, Content::Scalar(scalar) if scalar.meaning == Meaning::Null)
    }
}

impl From<&Value> for Node {
    fn from(value: &Value) -> Self {
        let content = match value {
            Value::Array(items) => Content::List(items.iter().map(Self::from).collect()),
            Value::Object(fields) => {
                let entries = fields.iter().map(|(key, value)| Entry {
                    key: key.clone(),
                    value: Self::from(value),
                });
                Content::Map(entries.collect())
            }
            scalar => Content::Scalar(Scalar::from(scalar)),
        };
        Self {
            at: (1, 1),
            content,
        }
    }
}
