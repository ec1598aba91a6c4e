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

fn said(config: &Value) -> Vec<String> {
    let mut said = schema()
        .problems(config)
        .unwrap()
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>();
    said.sort();
    said
}

#[test]
fn a_misspelt_key_is_named_with_its_neighbour() {
    assert_eq!(
        said(&json!({"resource": "pods", "limti": 1})),
        ["`/limti`: unknown key, did you mean `limit`?"]
    );
    assert_eq!(
        said(&json!({"resource": "pods", "nested": {"tokn": 1}})),
        ["`/nested/tokn`: unknown key, did you mean `token`?"]
    );
}

#[test]
fn missing_and_wrong_values_name_the_key_but_not_the_value() {
    assert_eq!(said(&json!({})), ["`/resource`: is required"]);
    let wrong = said(&json!({"resource": "pods", "nested": {"token": "s3cret"}}));
    assert_eq!(wrong.len(), 1);
    assert!(wrong[0].starts_with("`/nested/token`: "), "{wrong:?}");
    assert!(!wrong[0].contains("s3cret"), "{wrong:?}");
    assert!(said(&json!({"resource": "pods", "limit": -1}))[0].contains("`/limit`"));
}

#[test]
fn a_mistake_in_an_optional_object_is_found() {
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
    let said = |config: Value| schema.problems(&config).unwrap()[0].to_string();
    assert_eq!(
        said(json!({"to": {"ulr": "x"}})),
        "`/to/ulr`: unknown key, did you mean `url`?"
    );
    assert_eq!(
        said(json!({"to": {"url": 1}})),
        "`/to/url`: must be a string"
    );
}

#[test]
fn keys_that_cannot_be_are_named() {
    let schema = |schema: Value| Schema::parse(&schema.to_string()).unwrap();
    let said = |of: &Schema, config: Value| of.problems(&config).unwrap()[0].to_string();
    let by_name = schema(json!({
        "$id": "mine",
        "properties": {"grouping": {"propertyNames": {"pattern": "^[a-z]+$"}}}
    }));
    let one = said(&by_name, json!({"grouping": {"1x": 1}}));
    assert!(one.contains("`1x` is not allowed: it must match"), "{one}");
    let closed = schema(json!({"properties": {"a": {}}, "unevaluatedProperties": false}));
    assert_eq!(said(&closed, json!({"b": 1})), "`/b`: unknown key");
    let ahead = schema(json!({"pattern": "^(?!x)"}));
    let why = ahead.problems(&json!("y")).unwrap_err();
    assert!(why.contains("look-around"), "{why}");
}

#[test]
fn a_wrong_choice_is_told_which_there_are() {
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
    let said = |config: Value| schema.problems(&config).unwrap()[0].to_string();
    assert_eq!(
        said(json!({"shape": "s3cret"})),
        "`/shape`: must be one of histogram, summary"
    );
    assert_eq!(
        said(json!({"method": "GET"})),
        "`/method`: must be one of PUT, POST"
    );
    assert_eq!(
        said(json!({"style": 7})),
        "`/style`: must be one of map, list, classic"
    );
    assert_eq!(
        said(json!({"either": true})),
        "`/either`: must be a string or an integer"
    );
    let endless = json!({"$ref": "#"});
    assert!(choices(&endless, &endless).is_empty());
    let wide = json!({"oneOf": vec![json!({"$ref": "#"}); 1000]});
    assert!(choices(&wide, &wide).is_empty());
}

#[test]
fn the_default_stands_in_and_is_valid() {
    let default = schema().default_config();
    assert_eq!(default, json!({"resource": "pods"}));
    assert!(schema().problems(&default).unwrap().is_empty());
}

#[test]
fn an_empty_schema_takes_no_key() {
    let schema = Schema::parse("").unwrap();
    assert!(schema.problems(&json!({})).unwrap().is_empty());
    assert_eq!(schema.problems(&json!({"a": 1})).unwrap().len(), 1);
}

#[test]
fn a_child_says_the_same() {
    let schema = schema();
    for config in [json!({}), json!({"resource": "pods", "limti": 1})] {
        let input = format!("{}{config}", schema.document());
        let answer = Schema::answer_parent(input.as_bytes()).unwrap();
        let said: Vec<(String, String)> = serde_json::from_slice(&answer).unwrap();
        let problems = schema.problems(&config).unwrap();
        let problems = problems
            .into_iter()
            .map(|said| (said.pointer, said.message));
        assert_eq!(said, problems.collect::<Vec<_>>());
    }
    let why = Schema::answer_parent(br#"{"type": "objekt"}{}"#).unwrap_err();
    assert!(why.contains("not a valid JSON Schema"), "{why}");
    assert!(Schema::answer_parent(b"{}").is_err());
}

#[test]
fn a_schema_must_be_one_and_stand_alone() {
    assert!(Schema::parse("{").is_err());
    assert!(Schema::parse("true").is_err());
    let wrong = Schema::parse(r#"{"type": "objekt"}"#).unwrap();
    assert!(wrong.validator().is_err());
    // The server and the file exist, so a validator that follows references would find them.
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    server.set_nonblocking(true).unwrap();
    let mut file = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut file, b"{}").unwrap();
    for url in [
        format!("http://{}/schema.json", server.local_addr().unwrap()),
        format!("file://{}", file.path().display()),
    ] {
        let elsewhere = Schema::parse(&json!({"$ref": url}).to_string()).unwrap();
        assert!(elsewhere.validator().is_err(), "{url}");
    }
    let asked = server.accept().unwrap_err();
    assert_eq!(asked.kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
fn keys_that_are_left_out_have_their_defaults() {
    let schema = json!({
        "properties": {
            "share": {"type": "number", "default": 0.1},
            "name": {"type": ["string", "null"], "default": null},
            "lists": {"$ref": "#/$defs/lists", "default": {"limit": 500}},
        },
        "$defs": {"lists": {"properties": {"limit": {"default": 100}, "pages": {"default": 1}}}},
    });
    let schema = Schema::of(schema);
    for (given, wanted) in [
        (json!({}), json!({"share": 0.1, "lists": {"limit": 500}})),
        (
            json!({"share": 0, "lists": {"pages": 2}}),
            json!({"share": 0, "lists": {"limit": 100, "pages": 2}}),
        ),
    ] {
        let mut config = given;
        schema.add_defaults(&mut config);
        assert_eq!(config, wanted);
    }
}
