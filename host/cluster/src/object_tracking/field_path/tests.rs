use super::*;

fn field(name: &str) -> Segment {
    Segment::Field(name.into())
}

fn select(key: &str, value: &str) -> Segment {
    Segment::Select {
        key: key.into(),
        value: value.into(),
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
        let path: Path = text.parse().unwrap();
        assert_eq!(path.segments, segments, "{text}");
        assert_eq!(path.to_string(), text);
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
        let error = text.parse::<Path>().expect_err(text).to_string();
        assert!(
            error.contains(part) && error.contains(&format!("{text:?}")),
            "{error}"
        );
    }
    assert!("/a".repeat(65).parse::<Path>().is_err());
}
