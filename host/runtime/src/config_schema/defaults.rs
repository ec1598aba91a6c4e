//! Defaults of keys that a schema also lists as `required`.

use serde_json::Value;

/// Limits the work for schemas whose references are circular or branch exponentially.
const MAX_STEPS: u32 = 100_000;
const MAX_DEPTH: u32 = 64;
/// Limits the growth of a configuration, because every item of a list may receive the same large default.
const MAX_ADDED_BYTES: usize = 16 << 20;

/// Returns whether the user must set `key` of the object that `schema` describes. `document` is the root schema.
#[must_use]
pub fn is_required(document: &Value, schema: &Value, key: &str) -> bool {
    let mut required = schema["required"].as_array().into_iter().flatten();
    required.any(|name| name == key)
        && default_value(document, &schema["properties"][key]).is_none()
}

/// Fills in every omitted key that is required and has a default. A valid configuration has no such key.
pub(super) fn add_required_defaults(document: &Value, config: &mut Value) {
    let mut walker = Walker {
        document,
        steps_left: MAX_STEPS,
        bytes_left: MAX_ADDED_BYTES,
    };
    walker.visit(document, config, 0);
}

fn resolve<'a>(document: &'a Value, schema: &Value) -> Option<&'a Value> {
    document.pointer(schema["$ref"].as_str()?.strip_prefix('#')?)
}

/// Null means that there is no value.
fn default_value<'a>(document: &'a Value, schema: &'a Value) -> Option<&'a Value> {
    let referenced = || resolve(document, schema)?.get("default");
    let default = schema.get("default").or_else(referenced);
    default.filter(|default| !default.is_null())
}

/// Returns the single alternative besides null, which describes an optional value. With more alternatives, the intended
/// one is unknown.
fn only_non_null(alternatives: &[Value]) -> Option<&Value> {
    let mut non_null = alternatives
        .iter()
        .filter(|schema| schema["type"] != "null");
    let first = non_null.next()?;
    non_null.next().is_none().then_some(first)
}

/// Visits a configuration together with its schema, and inserts the defaults.
struct Walker<'a> {
    document: &'a Value,
    steps_left: u32,
    bytes_left: usize,
}

impl<'a> Walker<'a> {
    fn visit(&mut self, schema: &'a Value, value: &mut Value, depth: u32) {
        let is_container = value.is_object() || value.is_array();
        if !is_container || !schema.is_object() || depth > MAX_DEPTH || self.steps_left == 0 {
            return;
        }
        self.steps_left -= 1;
        let list = |keyword: &str| schema[keyword].as_array().map_or(&[][..], Vec::as_slice);
        // These subschemas describe `value` itself, not one of its children.
        let mut subschemas: Vec<_> = resolve(self.document, schema).into_iter().collect();
        subschemas.extend(list("allOf"));
        subschemas.extend(only_non_null(list("anyOf")));
        subschemas.extend(only_non_null(list("oneOf")));
        for schema in subschemas {
            self.visit(schema, value, depth + 1);
        }
        match value {
            Value::Object(object) => {
                for key in list("required").iter().filter_map(Value::as_str) {
                    if !object.contains_key(key)
                        && let Some(default) = self.take_default(&schema["properties"][key])
                    {
                        object.insert(key.to_owned(), default);
                    }
                }
                // Patterns are not evaluated, so with `patternProperties` it is unknown which keys are additional.
                let has_patterns = schema.get("patternProperties").is_some();
                let additional = schema.get("additionalProperties").filter(|_| !has_patterns);
                for (key, child) in object {
                    if let Some(schema) = schema["properties"].get(key).or(additional) {
                        self.visit(schema, child, depth + 1);
                    }
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let schema = list("prefixItems").get(index).unwrap_or(&schema["items"]);
                    self.visit(schema, item, depth + 1);
                }
            }
            _ => {}
        }
    }

    /// Returns a copy of the default, and subtracts its size from `bytes_left`.
    fn take_default(&mut self, schema: &'a Value) -> Option<Value> {
        let default = default_value(self.document, schema).filter(|_| self.bytes_left > 0)?;
        self.bytes_left = self.bytes_left.saturating_sub(default.to_string().len());
        Some(default.clone())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fills_required_keys_at_any_depth() {
        let item = json!({"$ref": "#/$defs/item"});
        let schema = json!({
            "required": ["top", "name"],
            "properties": {
                "top": {"default": {}, "allOf": [item]},
                "name": {"type": "string"},
                "list": {"items": item},
                "map": {"additionalProperties": item},
                "optional": {"anyOf": [item, {"type": "null"}]},
                "either": {"oneOf": [item, {"type": "object"}]},
            },
            "$defs": {"item": {"required": ["n"], "properties": {"n": {"default": 1}, "m": {"default": 2}}}},
        });
        let mut config =
            json!({"list": [{}, {"n": 5}], "map": {"a": {}}, "optional": {}, "either": {}});
        add_required_defaults(&schema, &mut config);
        let one = json!({"n": 1});
        let expected = json!({"top": one, "list": [one, {"n": 5}], "map": {"a": one}, "optional": one, "either": {}});
        assert_eq!(config, expected);
        assert!(!is_required(&schema, &schema, "top"));
        assert!(is_required(&schema, &schema, "name"));
    }

    #[test]
    fn circular_schema_terminates() {
        let root = json!({"$ref": "#", "default": {}});
        let schema = json!({"allOf": [root, root], "required": ["a"], "properties": {"a": root}});
        add_required_defaults(&schema, &mut json!({}));
    }
}
