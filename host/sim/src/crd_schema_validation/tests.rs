use serde_json::json;

use super::*;

#[test]
fn schema_errors_include_field_path() {
    let schema = json!({"type": "object", "properties": {"spec": {"type": "object", "required": ["size"], "properties": {
        "size": {"type": "integer"},
        "parts": {"type": "array", "items": {"type": "string"}},
        "labels": {"type": "object", "additionalProperties": {"type": "string"}},
        "port": {"x-kubernetes-int-or-string": true},
    }}}});
    for (spec, error) in [
        (
            json!({"size": 1.0, "port": "a", "parts": ["a"], "more": 1}),
            None,
        ),
        (json!({}), Some("spec.size: Required value")),
        (
            json!({"size": "1"}),
            Some(
                "spec.size: Invalid value: \"string\": spec.size in body must be of type integer: \"string\"",
            ),
        ),
        (
            json!({"size": 1, "parts": [1]}),
            Some(
                "spec.parts[0]: Invalid value: \"integer\": spec.parts[0] in body must be of type string: \"integer\"",
            ),
        ),
        (
            json!({"size": 1, "labels": {"a": 1}}),
            Some(
                "spec.labels.a: Invalid value: \"integer\": spec.labels.a in body must be of type string: \"integer\"",
            ),
        ),
        (
            json!({"size": 1, "port": true}),
            Some(
                "spec.port: Invalid value: \"boolean\": spec.port in body must be of type integer,string: \"boolean\"",
            ),
        ),
    ] {
        let mut errors = Vec::new();
        let object = json!({"metadata": {"name": 1}, "spec": spec});
        check(&schema, "", &object, &mut errors);
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(errors.first().map(String::as_str), error, "{spec}");
    }
}
