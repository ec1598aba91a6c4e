use super::*;

fn field(name: &str) -> Segment {
    Segment::field(name)
}

fn select(key: &str, value: &str) -> Segment {
    Segment {
        token: format!("[{key}={value}]"),
        selector: Some(Selector {
            key: key.into(),
            value: value.into(),
        }),
    }
}

#[test]
fn parses_fields_escapes_and_element_selectors() {
    for (text, segments) in [
        ("", vec![]),
        ("/", vec![field("")]),
        ("/status/phase", vec![field("status"), field("phase")]),
        ("/a~1b/c~0d", vec![field("a/b"), field("c~d")]),
        (
            "/status/conditions/[type=Ready]/status",
            vec![
                field("status"),
                field("conditions"),
                select("type", "Ready"),
                field("status"),
            ],
        ),
        ("/[k=a/b=c]", vec![select("k", "a/b=c")]),
        ("/[k=a]b]/x", vec![select("k", "a]b"), field("x")]),
        ("/[k=]", vec![select("k", "")]),
        ("/items/0", vec![field("items"), field("0")]),
    ] {
        assert_eq!(parse(text).unwrap(), segments, "{text}");
    }
}

#[test]
fn parse_errors_include_path_and_expected_syntax() {
    for (text, part) in [
        ("status/phase", "start with '/'"),
        ("/a~2b", "~0"),
        ("/a~", "~0"),
        ("/c/[type=Ready", "closing"),
        ("/c/[Ready]/x", "[key=value]"),
        ("/c/[=Ready]", "[key=value]"),
    ] {
        let error = parse(text).expect_err(text);
        assert!(
            error.contains(part) && error.contains(&format!("{text:?}")),
            "{error}"
        );
    }
    assert!(parse(&"/a".repeat(65)).is_err());
}

#[test]
fn brackets_are_literal_in_object_keys() {
    let value = serde_json::json!({"[a=b]": {"[c]": 1}});
    let segments = parse_lenient("/[a=b]/[c]").unwrap();
    assert_eq!(lookup(&value, &segments).unwrap(), 1);
    assert!(lookup(&value, &parse("/[a=b]").unwrap()).is_some());
    assert_eq!(parse_lenient("/a~2"), None);
}
