use serde_json::json;

use super::*;

fn apply(config: Value, schema: &Value, settings: &[&str]) -> anyhow::Result<Value> {
    let settings: Vec<String> = settings
        .iter()
        .map(|setting| (*setting).to_owned())
        .collect();
    Overrides::parse(&settings)?.apply(config, schema)
}

#[test]
fn undeclared_values_parse_as_json_or_fall_back_to_strings() {
    let settings = [
        "limit=500",
        "virtualNodes=true",
        "grouping.zone=a/b",
        "selector=app=sim",
        "name=\"7\"",
    ];
    assert_eq!(
        apply(Value::Null, &Value::Null, &settings).unwrap(),
        json!({"limit": 500, "virtualNodes": true, "grouping": {"zone": "a/b"}, "selector": "app=sim", "name": "7"})
    );
}

#[test]
fn string_in_the_file_keeps_typed_digits_unless_it_stands_for_a_number() {
    for (declared, expected) in [
        (json!("1.29"), json!("1.30")),
        (json!("latest"), json!("1.30")),
        (json!(1.29), json!(1.3)),
        (json!("20s"), json!(1.3)),
        (json!("600/m"), json!(1.3)),
        (json!("$rate"), json!(1.3)),
    ] {
        let config = apply(json!({"key": declared}), &Value::Null, &["key=1.30"]).unwrap();
        assert_eq!(config["key"], expected, "{declared}");
        let from_file = Override::new("key", with_text(json!(1.3), "1.30"), Origin::VariableFile);
        let value = from_file.value(&json!({"key": declared}), &Value::Null);
        assert_eq!(value, expected, "{declared}");
    }
}

#[test]
fn string_in_the_schema_keeps_typed_text() {
    let schema = json!({
        "properties": {
            "labels": {"anyOf": [{"$ref": "#/$defs/labels"}, {"type": "null"}]},
            "port": {"type": ["string", "integer"]},
            "cycle": {"$ref": "#/properties/cycle"},
        },
        "$defs": {"labels": {"additionalProperties": {"type": "string"}}},
    });
    let settings = [
        "labels.build=4711",
        "labels.canary=true",
        "port=80",
        "cycle=1",
    ];
    assert_eq!(
        apply(json!({"port": "http"}), &schema, &settings).unwrap(),
        json!({"labels": {"build": "4711", "canary": "true"}, "port": 80, "cycle": 1})
    );
}

#[test]
fn rejects_malformed_settings() {
    for (setting, expected) in [
        ("limit", "KEY=VALUE"),
        ("=1", "empty key"),
        ("a..b=1", "empty key"),
        ("a.b=1", "`a` is not a mapping"),
    ] {
        let error = apply(json!({"a": 1}), &Value::Null, &[setting]).unwrap_err();
        assert!(format!("{error:#}").contains(expected), "{error:#}");
    }
}

#[test]
fn names_of_kubernetes_fields_do_not_apply_to_plugins() {
    let config = json!({"body": {"env": [{"value": 1}]}});
    let schema = json!({"additionalProperties": {"additionalProperties": {"items": {
        "properties": {"value": {"type": "integer"}},
    }}}});
    for (schema, expected) in [(schema, json!(5)), (Value::Null, json!("5"))] {
        let config = apply(config.clone(), &schema, &["body.env.0.value=5"]).unwrap();
        assert_eq!(config["body"]["env"][0]["value"], expected);
    }
    let entry = json!({"plugin": "./a.wasm", "config": config});
    let entry = apply(entry, &Value::Null, &["config.body.env.0.value=5"]).unwrap();
    assert_eq!(entry["config"]["body"]["env"][0]["value"], 5);
}
