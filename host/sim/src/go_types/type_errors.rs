//! Error messages for values of the wrong type. The real server's message depends on how the value was decoded.

use std::fmt;

use serde_json::Value;

use super::{GoType, LINE_BREAKS, Shape, decode_base64};

const INVALID_QUANTITY: &str =
    "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'";

/// A value of the wrong type, and its path.
#[derive(Debug)]
pub(crate) struct TypeMismatch {
    expected: GoType,
    found: Value,
    /// The path from the value outwards: fields, such as `.spec`, and the list items and map keys between them.
    path: Vec<PathSegment>,
    /// The innermost Go struct that contains the value.
    struct_name: &'static str,
}

#[derive(Debug)]
struct PathSegment {
    text: String,
    is_field: bool,
}

impl TypeMismatch {
    pub(super) fn new(expected: GoType, found: &Value) -> Self {
        Self {
            expected,
            found: found.clone(),
            path: Vec::new(),
            struct_name: "",
        }
    }

    fn push_segment(mut self: Box<Self>, text: String, is_field: bool) -> Box<Self> {
        self.path.push(PathSegment { text, is_field });
        self
    }

    pub(super) fn in_field(mut self: Box<Self>, parent: GoType, name: &str) -> Box<Self> {
        if self.struct_name.is_empty() {
            let name = parent.name();
            self.struct_name = name.split_once('.').map_or(name, |(_, name)| name);
        }
        self.push_segment(format!(".{name}"), true)
    }

    pub(super) fn in_map_key(self: Box<Self>, key: &str) -> Box<Self> {
        self.push_segment(format!(".{key}"), false)
    }

    pub(super) fn in_list_item(self: Box<Self>, index: usize, item: &Value) -> Box<Self> {
        let text = match item.get("name") {
            Some(name) => format!("[name={name}]"),
            None => format!("[{index}]"),
        };
        self.push_segment(text, false)
    }

    /// Message for an object that is created or updated, and for the result of a JSON patch or merge patch.
    pub(crate) fn decode_message(&self) -> String {
        if let Some(reason) = self.syntax_message() {
            return reason;
        }
        let is_integer = matches!(
            self.expected.shape(),
            Shape::Int32 | Shape::Int64 | Shape::IntOrString
        );
        let found = match &self.found {
            Value::Number(number) if is_integer => format!("number {number}"),
            found => json_kind(found).to_owned(),
        };
        let fields: String = self
            .path
            .iter()
            .rev()
            .filter(|segment| segment.is_field)
            .map(|segment| segment.text.as_str())
            .collect();
        let target = match self.struct_name {
            "" => "value".to_owned(),
            struct_name => format!("struct field {struct_name}{fields}"),
        };
        let expected = self.decoded_as();
        format!("json: cannot unmarshal {found} into Go {target} of type {expected}")
    }

    /// Message for the result of a strategic merge patch, which the server converts directly, without JSON.
    pub(crate) fn conversion_message(&self) -> String {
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
                let reason = self.syntax_message().unwrap_or_default();
                format!("error decoding from json: {reason}")
            }
            (Shape::Quantity, _) => INVALID_QUANTITY.to_owned(),
            (Shape::IntOrString | Shape::Time, _) => {
                let (found, expected) = (json_kind(&self.found), self.decoded_as());
                format!("json: cannot unmarshal {found} into Go value of type {expected}")
            }
            (Shape::Struct(_), _) => format!("cannot restore struct from: {found}"),
            (Shape::Map(_), _) => format!("cannot restore map from {found}"),
            (Shape::List(_) | Shape::Bytes, _) => format!("cannot restore slice from {found}"),
            (Shape::String, "int64") | (Shape::Int32 | Shape::Int64, "int64" | "float64") => {
                format!("cannot convert {found} to {expected}")
            }
            (Shape::String, _) => "unrecognized type: string".to_owned(),
            _ => format!("unrecognized type: {expected}"),
        }
    }

    /// Message for a server-side apply configuration, which is checked against the schema. `object` is the server's
    /// description of the object, and `root` is the path to the checked part.
    pub(crate) fn apply_message(&self, object: &str, root: &str) -> String {
        let found = &self.found;
        let reason = match (self.expected.shape(), found) {
            (Shape::String, _) => {
                format!("expected string, got &value.valueUnstructured{{Value:{found}}}")
            }
            (Shape::Bool, _) => format!("expected boolean, got &{{{}}}", GoDisplay(found)),
            (Shape::Int32 | Shape::Int64 | Shape::Float, Value::String(_) | Value::Bool(_)) => {
                let found = json_kind(found);
                format!("expected numeric (int or float), got {found}")
            }
            (Shape::List(_), _) => format!("expected list, got &{{{}}}", GoDisplay(found)),
            (Shape::Map(_) | Shape::Struct(_), _) => {
                format!("expected map, got &{{{}}}", GoDisplay(found))
            }
            _ => {
                let reason = self.conversion_message();
                let kind = object.split_once("; ").map_or(object, |(_, kind)| kind);
                return format!(
                    "failed to convert new object ({object}) to proper version: unable to convert unstructured object to {kind}: {reason}"
                );
            }
        };
        let path: String = self
            .path
            .iter()
            .rev()
            .map(|segment| segment.text.as_str())
            .collect();
        format!("failed to create typed patch object ({object}): {root}{path}: {reason}")
    }

    /// The type that the message names, which differs for Go types with a custom decoder.
    fn decoded_as(&self) -> &'static str {
        match self.expected.shape() {
            Shape::IntOrString => "int32",
            Shape::Time => "string",
            _ => self.expected.name(),
        }
    }

    /// The message for an invalid quantity or invalid base64; `None` for any other mismatch.
    fn syntax_message(&self) -> Option<String> {
        match (self.expected.shape(), &self.found) {
            (Shape::Quantity, _) => Some(INVALID_QUANTITY.to_owned()),
            (Shape::Bytes, Value::String(text)) => {
                let offset = match decode_base64(text) {
                    // The decoder's index does not count line breaks.
                    Err(base64::DecodeError::InvalidByte(index, _)) => text
                        .match_indices(|character| !LINE_BREAKS.contains(&character))
                        .nth(index)
                        .map_or(index, |(offset, _)| offset),
                    _ => text.len(),
                };
                Some(format!("illegal base64 data at input byte {offset}"))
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
pub(crate) struct GoDisplay<'a>(pub(crate) &'a Value);

impl fmt::Display for GoDisplay<'_> {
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
