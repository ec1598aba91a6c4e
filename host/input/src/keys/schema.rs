//! Converts the parser's key definitions to JSON Schema.

use serde_json::{Value, json};

use super::{Key, Presence, Type};

pub const DURATION: &str = "^([0-9.]+(ns|us|µs|μs|ms|s|m|h)?)+$";
pub const RATE: &str = "^[0-9.e]+ *(rps|qps|req)?(/([0-9.]*(ns|us|µs|μs|ms|s|m|h)|sec|min)+)?$";
const STATUS: &str = "^[2-5]([0-9]{2}|[xX]{2})$";

pub fn reference(definition: &str) -> Value {
    json!({"$ref": format!("#/definitions/{definition}")})
}

pub fn mapping(keys: &[Key]) -> Value {
    let names = |presence| {
        keys.iter()
            .filter(move |key| key.presence == presence)
            .map(|key| key.name)
    };
    let mut schema = json!({
        "type": "object",
        "additionalProperties": false,
        "required": names(Presence::Required).collect::<Value>(),
        "properties": keys.iter().map(|key| (key.name, property(key))).collect::<Value>(),
    });
    if names(Presence::OneOf).next().is_some() {
        schema["oneOf"] = names(Presence::OneOf)
            .map(|name| json!({"required": [name]}))
            .collect();
    }
    schema
}

pub fn property(key: &Key) -> Value {
    let mut schema = value(&key.value_type);
    schema["description"] = json!(key.description);
    if let Presence::Default(text) = key.presence {
        schema["default"] = yaml::from_str(text).unwrap_or_default();
    }
    if key.is_deprecated {
        schema["deprecated"] = json!(true);
    }
    schema
}

fn value(value_type: &Type) -> Value {
    match value_type {
        Type::Any => json!({}),
        Type::String => json!({"type": "string"}),
        Type::Boolean => json!({"type": "boolean"}),
        Type::Integer => json!({"type": "integer"}),
        Type::Version(version) => json!({"const": version}),
        Type::Range(min, max) => json!({"type": "integer", "minimum": min, "maximum": max}),
        Type::Count(None) => json!({"type": "integer", "minimum": 0}),
        Type::Count(Some(max)) => value(&Type::Range(0, (*max).into())),
        Type::Duration => json!({"type": ["number", "string"], "pattern": DURATION, "minimum": 0}),
        Type::Rate => json!({"type": ["number", "string"], "pattern": RATE, "minimum": 0}),
        Type::Status => {
            json!({"type": ["integer", "string"], "pattern": STATUS, "minimum": 200, "maximum": 599})
        }
        Type::Enum(values) => json!({"enum": values}),
        Type::List(item) => json!({"type": "array", "items": value(item)}),
        Type::NonEmptyList(item) => json!({"type": "array", "items": value(item), "minItems": 1}),
        Type::Map(Type::Any) => json!({"type": "object"}),
        Type::Map(item) => json!({"type": "object", "additionalProperties": value(item)}),
        Type::Mapping(keys) => mapping(keys),
        Type::AnyOf(types) => json!({"anyOf": types.iter().map(value).collect::<Value>()}),
        Type::Named(name) => reference(name),
    }
}
