//! The rule for values: a value keeps its text, and gets the type of the field that it fills.

use serde_json::{Map, Value};
use yaml::{Rules, Scalar, ScalarValue};

use crate::{generator_config::local_names, to_text, tokenizer::parse_reference, written_text};

/// The type of a scalar field. A field that accepts several types has the first of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FieldType {
    Number,
    Boolean,
    String,
}

/// A field whose type is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field {
    pub field_type: FieldType,
    /// Whether kubectl's rules apply, by which `0400` is 256.
    pub is_in_manifest: bool,
}

impl Field {
    /// Reads the text of a scalar as if it were written in this field. Returns `None` if the value needs no conversion,
    /// or if its text is not of the field's type.
    pub fn convert(self, value: &Value) -> Option<Value> {
        let has_text = match value {
            Value::Bool(_) | Value::Number(_) => true,
            Value::String(_) => self.field_type != FieldType::String,
            // Outside manifests, null selects the default of a key.
            _ => written_text(value).is_some_and(|text| text != "null" || self.is_in_manifest),
        };
        let text = has_text.then(|| to_text(value.clone()))?;
        let rules = match self.field_type {
            FieldType::String => return Some(text.into()),
            FieldType::Number if !self.is_in_manifest => Rules::Core,
            FieldType::Number | FieldType::Boolean => Rules::Kubernetes,
        };
        let scalar = Scalar {
            text,
            is_plain: true,
            ..Scalar::default()
        };
        match (self.field_type, scalar.resolve_with(rules)?) {
            (FieldType::Number, ScalarValue::Number(number)) => Some(number.into()),
            (FieldType::Boolean, ScalarValue::Bool(flag)) => Some(flag.into()),
            // A port may be named `no`.
            (FieldType::Number, ScalarValue::Bool(_)) if self.is_in_manifest => {
                Some(scalar.text.into())
            }
            _ => None,
        }
    }
}

/// Returns the values that equal `expected` in a field of any type: `1.30` equals the string "1.30" and the number 1.3.
pub fn equal_values(expected: &Value) -> Vec<Value> {
    let mut values = vec![expected.clone()];
    for field_type in [FieldType::String, FieldType::Number, FieldType::Boolean] {
        let field = Field {
            field_type,
            is_in_manifest: false,
        };
        values.extend(field.convert(expected).filter(|value| value != expected));
    }
    values
}

/// Returns the value of the variable of which `text` consists.
pub fn referenced_value<'a>(text: &str, values: &'a Map<String, Value>) -> Option<&'a Value> {
    let reference = parse_reference(text, &|name| values.contains_key(name))?;
    values
        .get(reference.name)
        .filter(|_| reference.source == text && !reference.as_number)
}

/// Replaces each variable that fills a whole field with its converted value, if `find_field` knows the field at that
/// path. All other references remain. A converted value has no dollar sign, so it needs no escaping in a template.
pub fn fill_typed_fields(
    document: &Value,
    values: &Map<String, Value>,
    find_field: impl Fn(&Value, &[String]) -> Option<Field>,
) -> Value {
    let mut filled = document.clone();
    let mut filler = Filler {
        values,
        find_field: &|path| find_field(document, path),
        path: Vec::new(),
        shadowed: Vec::new(),
    };
    filler.fill(document, &mut filled);
    filled
}

/// One traversal of a document.
struct Filler<'a> {
    values: &'a Map<String, Value>,
    find_field: &'a dyn Fn(&[String]) -> Option<Field>,
    path: Vec<String>,
    /// The names that the enclosing requests define themselves.
    shadowed: Vec<&'a str>,
}

impl<'a> Filler<'a> {
    fn fill(&mut self, written: &'a Value, filled: &mut Value) {
        let outer_names = self.shadowed.len();
        if !self.path.is_empty() {
            self.shadowed.extend(local_names(written));
        }
        match (written, filled) {
            (Value::Array(items), Value::Array(results)) => {
                for (index, (item, result)) in items.iter().zip(results).enumerate() {
                    self.fill_child(index.to_string(), item, result);
                }
            }
            (Value::Object(entries), Value::Object(results)) => {
                for ((key, value), result) in entries.iter().zip(results.values_mut()) {
                    self.fill_child(key.clone(), value, result);
                }
            }
            (_, filled) => {
                if let Some(value) = written.as_str().and_then(|text| self.convert(text)) {
                    *filled = value;
                }
            }
        }
        self.shadowed.truncate(outer_names);
    }

    fn fill_child(&mut self, key: String, written: &'a Value, filled: &mut Value) {
        self.path.push(key);
        self.fill(written, filled);
        self.path.pop();
    }

    fn convert(&self, text: &str) -> Option<Value> {
        let value = referenced_value(text, self.values)?;
        if self.shadowed.contains(&text.trim_matches(['$', '{', '}'])) {
            return None;
        }
        (self.find_field)(&self.path)?.convert(value)
    }
}

/// Returns the status of a Kubernetes condition that a value stands for. YAML reads an unquoted `False` as a boolean.
pub fn condition_status(value: &Value) -> Option<&'static str> {
    let text = crate::to_text(value.clone());
    let mut statuses = ["True", "False", "Unknown"].into_iter();
    statuses.find(|status| status.eq_ignore_ascii_case(&text))
}
