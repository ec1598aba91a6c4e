//! The values of an input file, and how they are written as YAML. Unlike JSON values, they keep the order of keys, and
//! whatever a reader must reject with a position: keys that are not strings, non-finite numbers and tags.

use std::{fmt, ops::Index, slice};

use serde::{Serialize, Serializer};
use serde_json::{Number, Value};

/// Writes YAML that parsers of YAML 1.1 and 1.2 read as the same values.
pub fn to_string(value: &impl Serialize) -> anyhow::Result<String> {
    // libyaml, from which Go's parsers derive, rejects a block scalar that starts with a tab.
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    Ok(serde_saphyr::to_string_with_options(value, options)?)
}

#[derive(Clone, Debug, Default, PartialEq)]
pub enum Yaml {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    NonFinite(NonFinite),
    String(String),
    Sequence(Vec<Self>),
    Mapping(Mapping),
    /// A tag such as `!name`, and its value. Accessors ignore the tag.
    Tagged(Box<str>, Box<Self>),
}

/// Infinity or NaN. NaN equals itself, so that an unchanged value is recognised.
#[derive(Clone, Copy, Debug)]
pub struct NonFinite(pub f64);

impl PartialEq for NonFinite {
    fn eq(&self, other: &Self) -> bool {
        self.0.total_cmp(&other.0).is_eq()
    }
}

impl fmt::Display for NonFinite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            f64::INFINITY => ".inf",
            f64::NEG_INFINITY => "-.inf",
            _ => ".nan",
        })
    }
}

impl Yaml {
    fn untagged(&self) -> &Self {
        match self {
            Self::Tagged(_, value) => value,
            value => value,
        }
    }

    pub fn get(&self, key: &str) -> Option<&Self> {
        self.as_mapping()?.get(key)
    }

    pub fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        self.as_mapping_mut()?.get_mut(key)
    }

    pub fn as_str(&self) -> Option<&str> {
        match self.untagged() {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    pub fn as_f64(&self) -> Option<f64> {
        match self.untagged() {
            Self::Number(number) => number.as_f64(),
            _ => None,
        }
    }

    pub fn as_sequence(&self) -> Option<&Vec<Self>> {
        match self.untagged() {
            Self::Sequence(items) => Some(items),
            _ => None,
        }
    }

    pub fn as_mapping(&self) -> Option<&Mapping> {
        match self.untagged() {
            Self::Mapping(entries) => Some(entries),
            _ => None,
        }
    }

    pub fn as_mapping_mut(&mut self) -> Option<&mut Mapping> {
        match self {
            Self::Mapping(entries) => Some(entries),
            Self::Tagged(_, value) => value.as_mapping_mut(),
            _ => None,
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self.untagged(), Self::Null)
    }

    pub fn is_bool(&self) -> bool {
        matches!(self.untagged(), Self::Bool(_))
    }

    pub fn is_number(&self) -> bool {
        matches!(self.untagged(), Self::Number(_) | Self::NonFinite(_))
    }

    pub fn is_string(&self) -> bool {
        self.as_str().is_some()
    }

    pub fn is_sequence(&self) -> bool {
        self.as_sequence().is_some()
    }

    pub fn is_mapping(&self) -> bool {
        self.as_mapping().is_some()
    }

    /// The text of a scalar, without quotes.
    pub fn scalar_text(&self) -> Option<String> {
        Some(match self.untagged() {
            Self::Null => "null".to_owned(),
            Self::Bool(value) => value.to_string(),
            Self::Number(number) => number.to_string(),
            Self::NonFinite(number) => number.to_string(),
            other => other.as_str()?.to_owned(),
        })
    }
}

/// A missing key gives null.
impl Index<&str> for Yaml {
    type Output = Self;

    fn index(&self, key: &str) -> &Self {
        static NULL: Yaml = Yaml::Null;
        self.get(key).unwrap_or(&NULL)
    }
}

impl Serialize for Yaml {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => value.serialize(serializer),
            Self::Number(number) => number.serialize(serializer),
            Self::NonFinite(number) => number.0.serialize(serializer),
            Self::String(text) => text.serialize(serializer),
            Self::Sequence(items) => items.serialize(serializer),
            Self::Mapping(entries) => {
                serializer.collect_map(entries.iter().map(|(key, value)| (key, value)))
            }
            Self::Tagged(tag, value) => serializer.collect_map([(tag, value)]),
        }
    }
}

impl From<&Value> for Yaml {
    fn from(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value),
            Value::Number(number) => Self::Number(number.clone()),
            Value::String(text) => Self::String(text.clone()),
            Value::Array(items) => Self::Sequence(items.iter().map(Self::from).collect()),
            Value::Object(fields) => {
                let entries = fields
                    .iter()
                    .map(|(key, value)| (key.as_str().into(), value.into()));
                Self::Mapping(entries.collect())
            }
        }
    }
}

macro_rules! from_json_types {
    ($($type:ty),*) => {$(
        impl From<$type> for Yaml {
            fn from(value: $type) -> Self {
                Self::from(&Value::from(value))
            }
        }
    )*};
}

from_json_types!(bool, i32, u16, u32, u64, usize, f64, &str, String);

/// Entries in the order of the file.
#[derive(Clone, Debug, Default)]
pub struct Mapping(Vec<(Yaml, Yaml)>);

impl Mapping {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> slice::Iter<'_, (Yaml, Yaml)> {
        self.0.iter()
    }

    pub fn iter_mut(&mut self) -> slice::IterMut<'_, (Yaml, Yaml)> {
        self.0.iter_mut()
    }

    pub fn keys(&self) -> impl Iterator<Item = &Yaml> {
        self.iter().map(|(key, _)| key)
    }

    fn position(&self, key: &str) -> Option<usize> {
        self.keys()
            .position(|other| matches!(other, Yaml::String(text) if text == key))
    }

    pub fn contains_key(&self, key: &str) -> bool {
        self.position(key).is_some()
    }

    pub fn get(&self, key: &str) -> Option<&Yaml> {
        Some(&self.0[self.position(key)?].1)
    }

    pub fn get_mut(&mut self, key: &str) -> Option<&mut Yaml> {
        let index = self.position(key)?;
        Some(&mut self.0[index].1)
    }

    /// Returns the previous value. An existing key keeps its position.
    pub fn insert(&mut self, key: Yaml, value: Yaml) -> Option<Yaml> {
        if let Some((_, previous)) = self.iter_mut().find(|(other, _)| *other == key) {
            return Some(std::mem::replace(previous, value));
        }
        self.0.push((key, value));
        None
    }

    pub fn remove(&mut self, key: &str) -> Option<Yaml> {
        let index = self.position(key)?;
        Some(self.0.remove(index).1)
    }

    /// Inserts every entry of `other`.
    pub fn merge(&mut self, other: Self) {
        for (key, value) in other.0 {
            self.insert(key, value);
        }
    }
}

/// The order of keys does not matter.
impl PartialEq for Mapping {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().all(|entry| other.0.contains(entry))
    }
}

/// The keys must be unique.
impl FromIterator<(Yaml, Yaml)> for Mapping {
    fn from_iter<I: IntoIterator<Item = (Yaml, Yaml)>>(entries: I) -> Self {
        Self(Vec::from_iter(entries))
    }
}

impl<'a> IntoIterator for &'a Mapping {
    type Item = &'a (Yaml, Yaml);
    type IntoIter = slice::Iter<'a, (Yaml, Yaml)>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn written_strings_read_back_in_yaml_1_1_and_1_2() {
        let long = "word ".repeat(40);
        for text in [
            "yes",
            "n",
            "1.30",
            "0123",
            "1_000",
            "1e3",
            "null",
            "~",
            "",
            " a",
            "a: b",
            "a #b",
            "a\nb",
            " a\n\n",
            "\ta\n",
            "a\u{2028}b",
            &long,
        ] {
            let value = json!({"value": text, "items": [text], "keys": {text: 1}});
            let written = to_string(&Yaml::from(&value)).unwrap();
            assert_eq!(
                yaml::from_str::<Value>(&written).unwrap(),
                value,
                "{written}"
            );
            assert_eq!(yaml::documents(&written).unwrap(), [value], "{written}");
        }
    }

    #[test]
    fn mappings_keep_their_order_but_compare_without_it() {
        let mapping = |keys: [&str; 2]| {
            Yaml::Mapping(
                keys.map(|key| (key.into(), Yaml::Null))
                    .into_iter()
                    .collect(),
            )
        };
        assert_eq!(mapping(["b", "a"]), mapping(["a", "b"]));
        assert_eq!(
            serde_json::to_string(&mapping(["b", "a"])).unwrap(),
            r#"{"b":null,"a":null}"#
        );
    }
}
