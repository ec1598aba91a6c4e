use super::*;

fn schema() -> Schema {
    Schema::parse(
        &json!({
            "type": "object",
            "default": {"resource": "pods"},
            "properties": {
                "resource": {"type": "string"},
                "limit": {"type": "integer", "minimum": 0},
                "nested": {"$ref": "#/$defs/nested"}
            },
            "required": ["resource"],
            "additionalProperties": false,
            "$defs": {"nested": {
                "type": "object", "properties": {"token": {"type": "integer"}}, "additionalProperties": false
            }}
        })
        .to_string(),
    )
    .unwrap()
}

fn problem_messages(config: &Value) -> Vec<String> {
    let mut messages = schema()
        .validate(config)
        .unwrap()
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>();
    messages.sort();
    messages
}

#[test]
fn suggests_closest_match_for_misspelt_key() {
    assert_eq!(
        problem_messages(&json!({"resource": "pods", "limti": 1})),
        ["`/limti`: unknown key, did you mean `limit`?"]
    );
    assert_eq!(
        problem_messages(&json!({"resource": "pods", "nested": {"tokn": 1}})),
        ["`/nested/tokn`: unknown key, did you mean `token`?"]
    );
}

#[test]
fn config_errors_name_key_without_leaking_value() {
    assert_eq!(problem_messages(&json!({})), ["`/resource`: is required"]);
    let messages = problem_messages(&json!({"resource": "pods", "nested": {"token": "s3cret"}}));
    assert_eq!(messages.len(), 1);
    assert!(messages[0].starts_with("`/nested/token`: "), "{messages:?}");
    assert!(!messages[0].contains("s3cret"), "{messages:?}");
    assert!(problem_messages(&json!({"resource": "pods", "limit": -1}))[0].contains("`/limit`"));
}

#[test]
fn reports_errors_inside_optional_object() {
    let schema = Schema::parse(
        &json!({
            "properties": {"to": {"anyOf": [{"$ref": "#/$defs/to"}, {"type": "null"}]}},
            "$defs": {"to": {
                "type": "object", "properties": {"url": {"type": "string"}}, "additionalProperties": false
            }}
        })
        .to_string(),
    )
    .unwrap();
    let first_problem = |config: Value| schema.validate(&config).unwrap()[0].to_string();
    assert_eq!(
        first_problem(json!({"to": {"ulr": "x"}})),
        "`/to/ulr`: unknown key, did you mean `url`?"
    );
    assert_eq!(
        first_problem(json!({"to": {"url": 1}})),
        "`/to/url`: must be a string"
    );
}

#[test]
fn reports_disallowed_keys_and_unsupported_regex() {
    let schema = |schema: Value| Schema::parse(&schema.to_string()).unwrap();
    let first_problem =
        |schema: &Schema, config: Value| schema.validate(&config).unwrap()[0].to_string();
    let by_name = schema(json!({
        "$id": "mine",
        "properties": {"grouping": {"propertyNames": {"pattern": "^[a-z]+$"}}}
    }));
    let message = first_problem(&by_name, json!({"grouping": {"1x": 1}}));
    assert!(
        message.contains("`1x` is not allowed: it must match"),
        "{message}"
    );
    let closed = schema(json!({"properties": {"a": {}}, "unevaluatedProperties": false}));
    assert_eq!(first_problem(&closed, json!({"b": 1})), "`/b`: unknown key");
    let look_ahead = schema(json!({"pattern": "^(?!x)"}));
    let error = look_ahead.validate(&json!("y")).unwrap_err();
    assert!(error.contains("look-around"), "{error}");
}

#[test]
fn invalid_enum_value_error_lists_allowed_values() {
    let schema = Schema::parse(
        &json!({
            "type": "object",
            "properties": {
                "shape": {"oneOf": [
                    {"const": "histogram", "type": "string", "description": "Counts."},
                    {"const": "summary", "type": "string"}
                ]},
                "method": {"enum": ["PUT", "POST", null]},
                "style": {"anyOf": [{"$ref": "#/$defs/style"}, {"type": "null"}]},
                "either": {"anyOf": [{"type": "string"}, {"type": "integer"}]},
            },
            "$defs": {"style": {"oneOf": [{"enum": ["map", "list"]}, {"const": "classic"}]}}
        })
        .to_string(),
    )
    .unwrap();
    let first_problem = |config: Value| schema.validate(&config).unwrap()[0].to_string();
    assert_eq!(
        first_problem(json!({"shape": "s3cret"})),
        "`/shape`: must be one of histogram, summary"
    );
    assert_eq!(
        first_problem(json!({"method": "GET"})),
        "`/method`: must be one of PUT, POST"
    );
    assert_eq!(
        first_problem(json!({"style": 7})),
        "`/style`: must be one of map, list, classic"
    );
    assert_eq!(
        first_problem(json!({"either": true})),
        "`/either`: must be a string or an integer"
    );
    let circular = json!({"$ref": "#"});
    assert!(choices(&circular, &circular).is_empty());
    let wide = json!({"oneOf": vec![json!({"$ref": "#"}); 1000]});
    assert!(choices(&wide, &wide).is_empty());
}

#[test]
fn default_config_comes_from_schema_and_validates() {
    let default = schema().default_config();
    assert_eq!(default, json!({"resource": "pods"}));
    assert!(schema().validate(&default).unwrap().is_empty());
}

#[test]
fn empty_schema_rejects_all_keys() {
    let schema = Schema::parse("").unwrap();
    assert!(schema.validate(&json!({})).unwrap().is_empty());
    assert_eq!(schema.validate(&json!({"a": 1})).unwrap().len(), 1);
}

#[test]
fn subprocess_validation_matches_in_process_validation() {
    let schema = schema();
    for config in [json!({}), json!({"resource": "pods", "limti": 1})] {
        let input = format!("{}{config}", schema.document());
        let output = Schema::run_validation_task(input.as_bytes()).unwrap();
        let reported: Vec<(String, String)> = serde_json::from_slice(&output).unwrap();
        let problems = schema.validate(&config).unwrap();
        let problems = problems
            .into_iter()
            .map(|problem| (problem.pointer, problem.message));
        assert_eq!(reported, problems.collect::<Vec<_>>());
    }
    let error = Schema::run_validation_task(br#"{"type": "objekt"}{}"#).unwrap_err();
    assert!(error.contains("not a valid JSON Schema"), "{error}");
    assert!(Schema::run_validation_task(b"{}").is_err());
}

#[test]
fn rejects_invalid_schemas_and_external_references() {
    assert!(Schema::parse("{").is_err());
    assert!(Schema::parse("true").is_err());
    let invalid = Schema::parse(r#"{"type": "objekt"}"#).unwrap();
    assert!(invalid.validator().is_err());
    // The server and the file exist, so a validator that follows references would find them.
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    server.set_nonblocking(true).unwrap();
    let mut file = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut file, b"{}").unwrap();
    for url in [
        format!("http://{}/schema.json", server.local_addr().unwrap()),
        format!("file://{}", file.path().display()),
    ] {
        let external = Schema::parse(&json!({"$ref": url}).to_string()).unwrap();
        assert!(external.validator().is_err(), "{url}");
    }
    let accept_error = server.accept().unwrap_err();
    assert_eq!(accept_error.kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
fn fills_in_defaults_for_omitted_keys() {
    let schema = json!({
        "properties": {
            "share": {"type": "number", "default": 0.1},
            "name": {"type": ["string", "null"], "default": null},
            "lists": {"$ref": "#/$defs/lists", "default": {"limit": 500}},
        },
        "$defs": {"lists": {"properties": {"limit": {"default": 100}, "pages": {"default": 1}}}},
    });
    let schema = Schema::new(schema);
    for (input, expected) in [
        (json!({}), json!({"share": 0.1, "lists": {"limit": 500}})),
        (
            json!({"share": 0, "lists": {"pages": 2}}),
            json!({"share": 0, "lists": {"limit": 100, "pages": 2}}),
        ),
    ] {
        let mut config = input;
        schema.add_defaults(&mut config);
        assert_eq!(config, expected);
    }
}
