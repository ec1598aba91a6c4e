//! The Go types into which the real server decodes objects. They determine which values it rejects, and how protobuf is
//! decoded.
//!
//! `go_types/kubernetes.txt` has one line per type: `= TYPE` for an alias, `itself` for a type with a custom decoder, and
//! otherwise its fields, each with its type, protobuf field number and JSON name. `tests/control-plane/go/types`
//! generates that file.

mod type_errors;

use std::{collections::HashMap, sync::LazyLock};

use base64::Engine as _;
use kperf_formats::quantity;
use serde_json::Value;

pub(crate) use self::type_errors::{GoDisplay, TypeMismatch, json_kind};

static TYPES: LazyLock<TypeTable> = LazyLock::new(|| {
    let lines = include_str!("go_types/kubernetes.txt").lines();
    let mut types = TypeTable {
        definitions: lines.filter_map(|line| line.split_once(' ')).collect(),
        ..TypeTable::default()
    };
    for name in types.definitions.keys().copied().collect::<Vec<_>>() {
        types.resolve(name);
    }
    types
});

#[derive(Default)]
struct TypeTable {
    definitions: HashMap<&'static str, &'static str>,
    by_name: HashMap<&'static str, GoType>,
    entries: Vec<(&'static str, Shape)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GoType(usize);

#[derive(Debug)]
pub(crate) enum Shape {
    String,
    Bool,
    Int32,
    Int64,
    Float,
    Bytes,
    Quantity,
    IntOrString,
    Time,
    Raw,
    List(GoType),
    Map(GoType),
    Struct(Vec<Field>),
}

#[derive(Debug)]
pub(crate) struct Field {
    /// Name in JSON. Empty for an embedded struct, whose fields are listed again separately for JSON.
    pub(crate) name: &'static str,
    /// Protobuf field number; 0 if the field has none.
    pub(crate) number: u64,
    pub(crate) go_type: GoType,
    /// True for a pointer, which can distinguish zero from a missing value.
    pub(crate) is_pointer: bool,
}

impl TypeTable {
    fn resolve(&mut self, name: &'static str) -> GoType {
        let name = name.trim_start_matches('*');
        if let Some(go_type) = self.by_name.get(name) {
            return *go_type;
        }
        // Register the type before its fields, because they may refer to the type itself.
        let go_type = GoType(self.entries.len());
        self.by_name.insert(name, go_type);
        self.entries.push((name, Shape::Raw));
        let shape = self.shape(name);
        if let Some(entry) = self.entries.get_mut(go_type.0) {
            entry.1 = shape;
        }
        go_type
    }

    fn shape(&mut self, name: &'static str) -> Shape {
        match name {
            "string" => return Shape::String,
            "bool" => return Shape::Bool,
            "int32" => return Shape::Int32,
            "int64" => return Shape::Int64,
            "float64" => return Shape::Float,
            "[]uint8" => return Shape::Bytes,
            "resource.Quantity" => return Shape::Quantity,
            "intstr.IntOrString" => return Shape::IntOrString,
            "v1.Time" | "v1.MicroTime" => return Shape::Time,
            _ => {}
        }
        if let Some(item) = name.strip_prefix("[]") {
            return Shape::List(self.resolve(item));
        }
        if let Some((_, value)) = name
            .strip_prefix("map[")
            .and_then(|rest| rest.split_once(']'))
        {
            return Shape::Map(self.resolve(value));
        }
        match self.definitions.get(name).copied() {
            None | Some("itself") => Shape::Raw,
            Some(definition) => match definition.strip_prefix("= ") {
                Some(other) => self.shape(other),
                None => Shape::Struct(self.fields(definition)),
            },
        }
    }

    fn fields(&mut self, definition: &'static str) -> Vec<Field> {
        definition
            .split(' ')
            .filter_map(|field| {
                let mut parts = field.split(',');
                let type_name = parts.next()?;
                Some(Field {
                    number: parts.next()?.parse().ok()?,
                    name: parts.next()?,
                    go_type: self.resolve(type_name),
                    is_pointer: type_name.starts_with('*'),
                })
            })
            .collect()
    }
}

impl GoType {
    /// The type of a built-in kind, by a name such as `v1.Pod`.
    pub(crate) fn by_name(name: &str) -> Option<Self> {
        TYPES.by_name.get(name).copied()
    }

    fn name(self) -> &'static str {
        TYPES.entries.get(self.0).map_or("", |(name, _)| name)
    }

    pub(crate) fn shape(self) -> &'static Shape {
        TYPES
            .entries
            .get(self.0)
            .map_or(&Shape::Raw, |(_, shape)| shape)
    }

    /// Fails at the first value that the type cannot hold.
    pub(crate) fn check(self, value: &Value) -> Result<(), Box<TypeMismatch>> {
        let is_valid = match (self.shape(), value) {
            (_, Value::Null)
            | (Shape::Raw, _)
            | (Shape::String | Shape::Time | Shape::IntOrString, Value::String(_))
            | (Shape::Bool, Value::Bool(_))
            | (Shape::Float, Value::Number(_)) => true,
            (Shape::Int32 | Shape::IntOrString, Value::Number(number)) => number
                .as_i64()
                .is_some_and(|number| i32::try_from(number).is_ok()),
            (Shape::Int64, Value::Number(number)) => number.is_i64(),
            (Shape::Quantity, _) => quantity::parse_milli(value).is_some(),
            (Shape::Bytes, Value::String(text)) => decode_base64(text).is_ok(),
            (Shape::List(item_type), Value::Array(items)) => {
                for (index, item) in items.iter().enumerate() {
                    item_type
                        .check(item)
                        .map_err(|mismatch| mismatch.in_list_item(index, item))?;
                }
                true
            }
            (Shape::Map(value_type), Value::Object(map)) => {
                for (key, value) in map {
                    value_type
                        .check(value)
                        .map_err(|mismatch| mismatch.in_map_key(key))?;
                }
                true
            }
            (Shape::Struct(fields), Value::Object(map)) => {
                for (key, value) in map {
                    if let Some(field) = fields.iter().find(|field| field.name == key) {
                        let checked = field.go_type.check(value);
                        checked.map_err(|mismatch| mismatch.in_field(self, field.name))?;
                    }
                }
                true
            }
            _ => false,
        };
        if is_valid {
            Ok(())
        } else {
            Err(Box::new(TypeMismatch::new(self, value)))
        }
    }
}

/// Go's base64 decoder skips these characters.
pub(crate) const LINE_BREAKS: [char; 2] = ['\r', '\n'];

pub(crate) fn decode_base64(text: &str) -> Result<Vec<u8>, base64::DecodeError> {
    base64::engine::general_purpose::STANDARD.decode(text.replace(LINE_BREAKS, ""))
}

#[cfg(test)]
mod tests;
