//! Accessors and conversions for function arguments.

use serde_json::{Map, Number, Value};

use crate::comparison::type_name;
use crate::value_formatting::print;

/// Maximum length of a list, or of a string in bytes, that a function may return.
pub(super) const MAX_LENGTH: usize = 4 * 1024 * 1024;

/// Returns the argument at `index`, or null if there is none.
pub(super) fn argument(arguments: &[Value], index: usize) -> &Value {
    arguments.get(index).unwrap_or(&Value::Null)
}

pub(super) fn string(value: &Value) -> Result<&str, String> {
    value.as_str().ok_or_else(|| {
        format!(
            "incorrect argument type: got: {} want: string",
            type_name(value)
        )
    })
}

pub(super) fn list(value: &Value) -> Result<&Vec<Value>, String> {
    value
        .as_array()
        .ok_or_else(|| format!("expected a list, got {}", type_name(value)))
}

pub(super) fn map(value: &Value) -> Result<&Map<String, Value>, String> {
    value
        .as_object()
        .ok_or_else(|| format!("expected a dict, got {}", type_name(value)))
}

/// Formats a value like Go's `%v`.
pub(super) fn text(value: &Value) -> Result<String, String> {
    let mut out = String::new();
    print(&mut out, value, MAX_LENGTH)
        .map(|()| out)
        .map_err(|_| too_long())
}

pub(super) fn too_long() -> String {
    format!("string exceeds the limit of {MAX_LENGTH} bytes")
}

pub(super) fn from_float(value: f64) -> Result<Value, String> {
    Number::from_f64(value)
        .map(Value::Number)
        .ok_or_else(|| "the result is not a finite number".to_owned())
}
