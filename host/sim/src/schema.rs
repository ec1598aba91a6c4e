//! Validates custom resources against the schema of their CustomResourceDefinition: types and required fields only.

use serde_json::Value;

use crate::{
    json::{entries_of, items_of, text_of},
    status::FieldError,
};

pub(crate) fn check(schema: &Value, path: &str, value: &Value, errors: &mut Vec<FieldError>) {
    let found = match value {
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
        text_of(&schema["type"])
    };
    let fits = expected.is_empty()
        || expected.split(',').any(|expected| expected == found)
        || (expected, found) == ("number", "integer");
    if !fits {
        errors.push(FieldError::wrong_type(path, expected, found));
        return;
    }
    let field = |name: &str| match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    };
    for name in items_of(&schema["required"]).map(text_of) {
        if value[name].is_null() {
            errors.push(FieldError::required(&field(name), ""));
        }
    }
    for (name, value) in entries_of(value) {
        // The metadata is defined by Kubernetes, even if the schema describes it.
        if path.is_empty() && name == "metadata" {
            continue;
        }
        let schema = schema["properties"]
            .get(name)
            .unwrap_or(&schema["additionalProperties"]);
        check(schema, &field(name), value, errors);
    }
    for (i, item) in items_of(value).enumerate() {
        check(&schema["items"], &format!("{path}[{i}]"), item, errors);
    }
}

#[cfg(test)]
mod tests;
