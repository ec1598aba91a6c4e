//! Makes a schema accept a `$variable` in place of any value.

use serde_json::{Value, json};

use super::key_schema::reference;

pub(super) fn with_variables(mut schema: Value) -> Value {
    extend_children(&mut schema);
    schema["definitions"]["variable"] = json!({"type": "string", "pattern": "[$][{A-Za-z_]"});
    schema
}

fn extend_children(schema: &mut Value) {
    for (keyword, child) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), child) {
            ("properties", Value::Object(schemas)) => schemas.values_mut().for_each(extend),
            ("items" | "additionalProperties", schema) => extend(schema),
            ("definitions" | "$defs", Value::Object(schemas)) => {
                schemas.values_mut().for_each(extend_children)
            }
            ("anyOf" | "oneOf" | "allOf", Value::Array(schemas)) => {
                schemas.iter_mut().for_each(extend_children)
            }
            ("then", schema) => extend_children(schema),
            _ => {}
        }
    }
}

fn extend(schema: &mut Value) {
    extend_children(schema);
    let restrictions = ["enum", "const", "pattern", "$ref", "anyOf", "oneOf"];
    let rejects_some_strings = restrictions
        .iter()
        .any(|keyword| schema.get(keyword).is_some())
        || schema.get("type").is_some_and(|name| name != "string");
    let Some(keywords) = schema.as_object_mut().filter(|_| rejects_some_strings) else {
        return;
    };
    // Editors show the annotations of the outer schema.
    let mut outer: Value = ["description", "default", "deprecated"]
        .into_iter()
        .filter_map(|keyword| keywords.remove_entry(keyword))
        .collect();
    outer["anyOf"] = json!([schema.take(), reference("variable")]);
    *schema = outer;
}
