//! Error messages for values of the wrong type. The real server's message depends on how the value was decoded.

use std::fmt;

use serde_json::Value;

use super::{GoType, Shape, decode_base64};

const QUANTITY: &str =
    "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'";

/// A value of the wrong type, and its path.
#[derive(Debug)]
pub(crate) struct Misfit {
    expected: GoType,
    found: Value,
    /// The path from the value outwards: fields, such as `.spec`, and the list items and map keys between them.
    path: Vec<Step>,
    /// The innermost Go struct that contains the value.
    holder: &'static str,
}

#[derive(Debug)]
struct Step {
    text: String,
    is_field: bool,
}

impl Misfit {
    pub(super) fn new(expected: GoType, found: &Value) -> Self {
        Self {
            expected,
            found: found.clone(),
            path: Vec::new(),
            holder: "",
        }
    }

    fn step(mut self: Box<Self>, text: String, is_field: bool) -> Box<Self> {
        self.path.push(Step { text, is_field });
        self
    }

    pub(super) fn of_field(mut self: Box<Self>, holder: GoType, name: &str) -> Box<Self> {
        if self.holder.is_empty() {
            let name = holder.name();
            self.holder = name.split_once('.').map_or(name, |(_, name)| name);
        }
        self.step(format!(".{name}"), true)
    }

    pub(super) fn of_key(self: Box<Self>, key: &str) -> Box<Self> {
        self.step(format!(".{key}"), false)
    }

    pub(super) fn of_item(self: Box<Self>, at: usize, item: &Value) -> Box<Self> {
        let text = match item.get("name") {
            Some(name) => format!("[name={name}]"),
            None => format!("[{at}]"),
        };
        self.step(text, false)
    }

    /// Message for an object that is created or updated, and for the result of a JSON patch or merge patch.
    pub(crate) fn decoding(&self) -> String {
        if let Some(why) = self.syntax() {
            return why;
        }
        let is_whole = matches!(
            self.expected.shape(),
            Shape::Int32 | Shape::Int64 | Shape::IntOrText
        );
        let found = match &self.found {
            Value::Number(number) if is_whole => format!("number {number}"),
            found => json_kind(found).to_owned(),
        };
        let fields = self.path.iter().rev().filter(|step| step.is_field);
        let fields: String = fields.map(|step| step.text.as_str()).collect();
        let place = match self.holder {
            "" => "value".to_owned(),
            holder => format!("struct field {holder}{fields}"),
        };
        let expected = self.decoded_as();
        format!("json: cannot unmarshal {found} into Go {place} of type {expected}")
    }

    /// Message for the result of a strategic merge patch, which the server converts directly, without JSON.
    pub(crate) fn conversion(&self) -> String {
        let found = match &self.found {
            Value::Null => "invalid",
            Value::Bool(_) => "bool",
            Value::Number(number) if number.is_f64() => "float64",
            Value::Number(_) => "int64",
            Value::String(_) => "string",
            Value::Array(_) => "slice",
            Value::Object(_) => "map",
        };
        let expected = self.expected.name();
        match (self.expected.shape(), found) {
            (Shape::Bytes, "string") => {
                let why = self.syntax().unwrap_or_default();
                format!("error decoding from json: {why}")
            }
            (Shape::Quantity, _) => QUANTITY.to_owned(),
            (Shape::IntOrText | Shape::Time, _) => {
                let (found, expected) = (json_kind(&self.found), self.decoded_as());
                format!("json: cannot unmarshal {found} into Go value of type {expected}")
            }
            (Shape::Struct(_), _) => format!("cannot restore struct from: {found}"),
            (Shape::Map(_), _) => format!("cannot restore map from {found}"),
            (Shape::List(_) | Shape::Bytes, _) => format!("cannot restore slice from {found}"),
            (Shape::Text, "int64") | (Shape::Int32 | Shape::Int64, "int64" | "float64") => {
                format!("cannot convert {found} to {expected}")
            }
            (Shape::Text, _) => "unrecognized type: string".to_owned(),
            _ => format!("unrecognized type: {expected}"),
        }
    }

    /// Message for a server-side apply configuration, which is checked against the schema. `object` is the server's
    /// description of the object, and `root` is the path to the checked part.
    pub(crate) fn applying(&self, object: &str, root: &str) -> String {
        let found = &self.found;
        let why = match (self.expected.shape(), found) {
            (Shape::Text, _) => {
                format!("expected string, got &value.valueUnstructured{{Value:{found}}}")
            }
            (Shape::Bool, _) => format!("expected boolean, got &{{{}}}", GoText(found)),
            (Shape::Int32 | Shape::Int64 | Shape::Float, Value::String(_) | Value::Bool(_)) => {
                let found = json_kind(found);
                format!("expected numeric (int or float), got {found}")
            }
            (Shape::List(_), _) => format!("expected list, got &{{{}}}", GoText(found)),
            (Shape::Map(_) | Shape::Struct(_), _) => {
                format!("expected map, got &{{{}}}", GoText(found))
            }
            _ => {
                let why = self.conversion();
                let kind = object.split_once("; ").map_or(object, |(_, kind)| kind);
                return format!(
                    "failed to convert new object ({object}) to proper version: unable to convert unstructured object to {kind}: {why}"
                );
            }
        };
        let path: String = self
            .path
            .iter()
            .rev()
            .map(|step| step.text.as_str())
            .collect();
        format!("failed to create typed patch object ({object}): {root}{path}: {why}")
    }

    /// The type that the message names, which differs for Go types with a custom decoder.
    fn decoded_as(&self) -> &'static str {
        match self.expected.shape() {
            Shape::IntOrText => "int32",
            Shape::Time => "string",
            _ => self.expected.name(),
        }
    }

    /// The message for an invalid quantity or invalid base64; `None` for any other mismatch.
    fn syntax(&self) -> Option<String> {
        match (self.expected.shape(), &self.found) {
            (Shape::Quantity, _) => Some(QUANTITY.to_owned()),
            (Shape::Bytes, Value::String(text)) => {
                let at = match decode_base64(text) {
                    Err(base64::DecodeError::InvalidByte(at, _)) => at,
                    _ => text.len(),
                };
                Some(format!("illegal base64 data at input byte {at}"))
            }
            _ => None,
        }
    }
}

pub(crate) fn json_kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Formats a value like Go's `%v`.
pub(crate) struct GoText<'a>(pub(crate) &'a Value);

impl fmt::Display for GoText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |parts: Vec<String>| parts.join(" ");
        match self.0 {
            Value::Null => f.write_str("<nil>"),
            Value::String(text) => f.write_str(text),
            Value::Array(items) => {
                let items = items.iter().map(|item| Self(item).to_string());
                write!(f, "[{}]", joined(items.collect()))
            }
            Value::Object(map) => {
                let entries = map
                    .iter()
                    .map(|(key, value)| format!("{key}:{}", Self(value)));
                write!(f, "map[{}]", joined(entries.collect()))
            }
            other => write!(f, "{other}"),
        }
    }
}
