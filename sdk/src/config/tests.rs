use super::*;
use serde_json::json;

/// Pods to read.
#[derive(Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Sample {
    /// How many.
    #[schemars(range(min = 1))]
    key_space_size: i64,
    #[serde(default)]
    nested: Option<Nested>,
}

#[derive(Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Nested {
    on: bool,
}

#[test]
fn schema_includes_constraints_descriptions_and_default() {
    let schema = schema::<Sample>(Some(json!({"keySpaceSize": 3})));
    assert_eq!(
        schema["$schema"],
        "https://json-schema.org/draft/2020-12/schema"
    );
    assert_eq!(schema["additionalProperties"], json!(false));
    assert_eq!(schema["description"], "Pods to read.");
    assert_eq!(schema["required"], json!(["keySpaceSize"]));
    let key = &schema["properties"]["keySpaceSize"];
    assert_eq!(key["minimum"], json!(1));
    assert_eq!(key["description"], "How many.");
    assert_eq!(schema["default"], json!({"keySpaceSize": 3}));
    assert_eq!(super::schema::<Sample>(None).get("default"), None);
}

#[test]
fn config_errors_name_the_invalid_key() {
    let key = |json: &str| {
        let failure = parse::<Sample>(json).unwrap_err();
        assert_eq!(failure.code, "invalid-config");
        (
            failure.find_hint("key").unwrap().to_owned(),
            failure.message,
        )
    };
    let (path, message) = key(r#"{"keySpaceSize": "a"}"#);
    assert_eq!(path, "keySpaceSize");
    assert!(
        message.starts_with("keySpaceSize: invalid type"),
        "{message}"
    );
    let (path, _) = key(r#"{"keySpaceSize": 1, "nested": {"on": 3}}"#);
    assert_eq!(path, "nested.on");
    let (_, message) = key(r#"{"keySpaceSize": 1, "keyspace": 2}"#);
    assert!(message.contains("keyspace"), "{message}");
    let (_, message) = key("{}");
    assert!(message.contains("keySpaceSize"), "{message}");
    key("{} {}");
    key("[1");
}

#[test]
fn plugin_without_config_accepts_only_empty_json_object() {
    assert_eq!(parse::<NoConfig>(""), Ok(NoConfig {}));
    assert_eq!(parse::<NoConfig>("{}"), Ok(NoConfig {}));
    assert!(parse::<NoConfig>(r#"{"a": 1}"#).is_err());
}
