use super::*;

#[test]
fn redacts_quoted_objects_in_any_syntax() {
    for object in [
        r#"{"data":{"a":"aHVudGVy"},"kind":"Secret"}"#,
        r#"{\"stringData\":{\"a\":\"}hünter\"}}"#,
        r#"map[string]interface {}{"data":map[string]interface {}{"a":"aHVudGVy"}}"#,
        "map[data:map[a:aHVudGVy] kind:Secret]",
        r#"{Name:"DB", Value:"hunter"}"#,
        "{\n  'client_secret': 'hunter'\n}",
    ] {
        let redacted = redact_server_text(&format!("invalid: {object}: wrong type"));
        assert_eq!(redacted, "invalid: [redacted]: wrong type");
    }
}

#[test]
fn output_loses_only_objects_that_may_be_secrets() {
    let truncated = "not ready: {\"data\":{\"a\":\"aHV…\nnext line";
    assert_eq!(redact_output(truncated), "not ready: [redacted]\nnext line");
    assert_eq!(redact_output("{data: {a: b}, kind: Secret}"), "[redacted]");
    let config_map = "{data: {a: b}, kind: ConfigMap}";
    assert_eq!(redact_output(config_map), config_map);
}

#[test]
fn keeps_text_without_secrets() {
    for text in [
        r#"spec.selector: Invalid value: {"app":"web"}: field is immutable"#,
        "GET /api/v1/pods?labelSelector=token=a&limit=5&continue=abcdefghij&key=a",
        "GET /a?token=$token&password=[redacted]: ü?=",
    ] {
        assert_eq!(redact_server_text(text), text);
    }
}

#[test]
fn redacts_credentials_in_queries() {
    assert_eq!(
        redact_output("GET /a?access_token=a.b==&limit=1&X-Api-Key=c: denied"),
        "GET /a?access_token=[redacted]&limit=1&X-Api-Key=[redacted]: denied"
    );
    assert_eq!(
        redact_url("GET /a?auth=Bearer abc"),
        "GET /a?auth=[redacted]"
    );
    assert_eq!(
        redact_error("GET", "/a?token=k7Qw%2F2xVb", 400, "k7Qw/2xVb has expired"),
        "[redacted] has expired"
    );
}

#[test]
fn withholds_rejections_of_secrets() {
    let path = "/gateway/api/v1/namespaces/a/secrets?dryRun=All";
    for status in [400, 403, 422, 500] {
        assert_eq!(
            redact_error("POST", path, status, "hunter is weak"),
            WITHHELD
        );
    }
    for (path, status, message) in [
        (path, 403, "secrets is forbidden"),
        (path, 409, "already exists"),
        ("/api/v1/namespaces/secrets/pods", 422, "invalid name"),
    ] {
        assert_eq!(redact_error("POST", path, status, message), message);
    }
}

#[test]
fn redacts_parameters_after_an_escaped_ampersand() {
    assert_eq!(
        redact_output(r"GET /a?limit=1\u0026sig=abcdefghij\u0026key=a"),
        r"GET /a?limit=1\u0026sig=[redacted]\u0026key=a"
    );
}
