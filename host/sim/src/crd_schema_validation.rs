//! Validates custom resources against the schema of their CustomResourceDefinition: types and required fields only.

use serde_json::Value;

use crate::{
    json_accessors::{array_items, object_entries, str_or_empty},
    status_errors::FieldError,
};

pub(crate) fn check(schema: &Value, path: &str, value: &Value, errors: &mut Vec<FieldError>) {
    let actual = match value {
        // Null counts as a missing value.
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.as_f64().is_some_and(|n| n.fract() == 0.0) => "integer",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let expected = if schema["x-kubernetes-int-or-string"] == true {
        "integer,string"
    } else {
        str_or_empty(&schema["type"])
    };
    let type_matches = expected.is_empty()
        || expected.split(',').any(|expected| expected == actual)
        || (expected, actual) == ("number", "integer");
    if !type_matches {
        errors.push(FieldError::wrong_type(path, expected, actual));
        return;
    }
    let child_path = |name: &str| match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    };
    for name in array_items(&schema["required"]).map(str_or_empty) {
        if value[name].is_null() {
            errors.push(FieldError::required(&child_path(name), ""));
        }
    }
    for (name, value) in object_entries(value) {
        // The metadata is defined by Kubernetes, even if the schema describes it.
        if path.is_empty() && name == "metadata" {
            continue;
        }
        let schema = schema["properties"]
            .get(name)
            .unwrap_or(&schema["additionalProperties"]);
        check(schema, &child_path(name), value, errors);
    }
    for (i, item) in array_items(value).enumerate() {
        check(&schema["items"], &format!("{path}[{i}]"), item, errors);
    }
}

#[cfg(test)]
mod tests;
