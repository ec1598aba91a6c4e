use super::*;

fn field(name: &str) -> Step {
    Step::Field(name.into())
}

fn pick(key: &str, value: &str) -> Step {
    Step::Pick {
        key: key.into(),
        value: value.into(),
    }
}

#[test]
fn fields_and_picks() {
    for (text, steps) in [
        ("", vec![]),
        ("/", vec![field("")]),
        ("/status/phase", vec![field("status"), field("phase")]),
        ("/a~1b/c~0d", vec![field("a/b"), field("c~d")]),
        (
            "/status/conditions/[type=Ready]/status",
            vec![
                field("status"),
                field("conditions"),
                pick("type", "Ready"),
                field("status"),
            ],
        ),
        ("/[k=a/b=c]", vec![pick("k", "a/b=c")]),
        ("/[k=a]b]/x", vec![pick("k", "a]b"), field("x")]),
        ("/[k=]", vec![pick("k", "")]),
        ("/items/0", vec![field("items"), field("0")]),
    ] {
        let path: Path = text.parse().unwrap();
        assert_eq!(path.steps, steps, "{text}");
        assert_eq!(path.to_string(), text);
    }
}

#[test]
fn errors_name_the_path_and_the_form() {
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
