use super::*;

fn label(key: &str, value: &str) -> Label {
    Label {
        key: key.to_owned(),
        value: value.to_owned(),
    }
}

fn valid_template() -> wit::Template {
    wit::Template {
        series: "LIST /api/v1/pods".to_owned(),
        method: "GET".to_owned(),
        path: "/api/v1/pods?limit=500".to_owned(),
        headers: vec![label("Accept", "application/json")],
        body: Vec::new(),
        kind: String::new(),
        capture: vec!["/metadata/continue".to_owned(), "header:ETag".to_owned()],
        hints: Vec::new(),
    }
}

fn validation_error(change: impl FnOnce(&mut wit::Template)) -> String {
    let mut template = valid_template();
    change(&mut template);
    validate_all(vec![template], &Limits::default()).unwrap_err()
}

#[test]
fn accepts_valid_template_and_lowercases_header_names() {
    let templates = validate_all(vec![valid_template()], &Limits::default()).unwrap();
    assert_eq!(templates[0].headers["accept"], "application/json");
    assert_eq!(templates[0].capture, ["/metadata/continue", "header:etag"]);
    assert_eq!(templates[0].kind, ExchangeKind::Request);
}

#[test]
fn rejects_invalid_template_fields() {
    type Change = fn(&mut wit::Template);
    let cases: &[(Change, &str)] = &[
        (|t| t.method = "get".into(), "invalid method `get`"),
        (|t| t.method = "G T".into(), "invalid method `G T`"),
        (|t| t.method = "CONNECT".into(), "invalid method `CONNECT`"),
        (|t| t.path = "api".into(), "does not start with `/`"),
        (|t| t.path = "/a b".into(), "is invalid"),
        (|t| t.path = "/a\r\nx: y".into(), "is invalid"),
        (|t| t.path = "/a#b".into(), "fragment"),
        (|t| t.series = String::new(), "series name"),
        (|t| t.series = "a\nb".into(), "control characters"),
        (|t| t.kind = "exec".into(), "unknown request kind `exec`"),
        (|t| t.kind = "watch".into(), "requires the hint `hold-ms`"),
        (
            |t| t.capture = vec!["metadata".into()],
            "neither a JSON pointer",
        ),
        (
            |t| t.capture = vec!["/a~2".into()],
            "neither a JSON pointer",
        ),
        (
            |t| t.capture = vec!["header:a b".into()],
            "invalid header name",
        ),
    ];
    for (change, expected) in cases {
        let error = validation_error(change);
        assert!(
            error.contains(expected),
            "expected {expected:?} in {error:?}"
        );
        assert!(error.starts_with("template 0"), "{error}");
    }
}

#[test]
fn rejects_reserved_and_invalid_template_headers() {
    for name in [
        "Authorization",
        "Connection",
        "Transfer-Encoding",
        "TE",
        "Upgrade",
        "Host",
        "Content-Length",
        "impersonate-uid",
        "impersonate-extra-scopes",
    ] {
        let error = validation_error(|t| t.headers = vec![label(name, "x")]);
        assert!(
            error.contains("is reserved for kperf-host"),
            "{name}: {error}"
        );
    }
    let mut template = valid_template();
    template.headers = vec![
        label("Impersonate-User", "u"),
        label("Impersonate-Group", "a"),
        label("Impersonate-Group", "b"),
    ];
    let templates = validate_all(vec![template], &Limits::default()).unwrap();
    let groups = templates[0].headers.get_all("impersonate-group");
    assert_eq!(groups.iter().count(), 2);
    let error = validation_error(|t| t.headers = vec![label("x-a", "s3cret\r\nx-b: c")]);
    assert!(
        error.contains("`x-a`") && !error.contains("s3cret"),
        "{error}"
    );
    assert!(
        validation_error(|t| t.headers = vec![label("x a", "")])
            .contains("not a valid header name")
    );
}

#[test]
fn watch_template_requires_valid_hold_ms_hint() {
    let mut template = valid_template();
    template.kind = "watch".into();
    template.hints = vec![label("hold-ms", "1500"), label("other", "ignored")];
    let templates = validate_all(vec![template], &Limits::default()).unwrap();
    let hold = Duration::from_millis(1500);
    assert_eq!(templates[0].kind, ExchangeKind::Watch { hold });
    for invalid in ["0", "-1", "1s", "99999999999999"] {
        let error = validation_error(|t| {
            t.kind = "watch".into();
            t.hints = vec![label("hold-ms", invalid)];
        });
        assert!(error.contains("hold-ms"), "{invalid}: {error}");
    }
}

#[test]
fn rejects_zero_or_too_many_templates() {
    let empty_error = validate_all(Vec::new(), &Limits::default()).unwrap_err();
    assert!(empty_error.contains("0 request templates"), "{empty_error}");
    let excess_error =
        validate_all(vec![valid_template(); 12_501], &Limits::default()).unwrap_err();
    assert!(
        excess_error.contains("12501 request templates; expected 1 to 12500"),
        "{excess_error}"
    );
}
