use std::sync::Arc;

use serde_json::json;

use super::SprigContext;
use crate::{RenderOptions, Template};

fn render(text: &str) -> Result<String, String> {
    let context = SprigContext {
        seed: 1,
        now: Arc::new(|| 1_700_000_000_000_000_000),
        environment: Arc::default(),
        unset_variables: Arc::default(),
    };
    let template = Template::parse("t", text, &super::functions(&context));
    let rendered =
        template.and_then(|template| template.render(&json!({"n": 3}), &RenderOptions::default()));
    rendered.map_err(|error| error.to_string())
}

#[test]
fn date_functions_use_injected_clock() {
    for (template, expected) in [
        ("{{now}}", "2023-11-14 22:13:20 +0000 UTC"),
        ("{{now.Unix}} {{unixEpoch now}}", "1700000000 1700000000"),
        (
            "{{now.Format \"15:04\"}} {{now | date \"2006\"}}",
            "22:13 2023",
        ),
        (
            "{{htmlDate \"\"}} {{ago (now | dateModify \"-90s\")}}",
            "2023-11-14 1m30s",
        ),
    ] {
        assert_eq!(render(template).unwrap(), expected, "{template}");
    }
}

#[test]
fn random_functions_are_reproducible_and_vary_between_calls() {
    let text =
        "{{randAlphaNum 8}} {{randInt 1 9000}} {{uuidv4}} {{randBytes 3}} {{shuffle \"abcdefgh\"}}";
    assert_eq!(render(text), render(text));
    let twice = render("{{randAlphaNum 8}} {{randAlphaNum 8}}").unwrap();
    let (first, second) = twice.split_once(' ').unwrap();
    assert_ne!(first, second);
}

#[test]
fn rejects_invalid_arguments_and_unsupported_functions() {
    for (template, expected) in [
        ("{{randInt 3 3}}", "empty range"),
        ("{{repeat 3000000 \"ab\"}}", "exceeds the limit"),
        ("{{until 9000000000}}", "exceeds the limit"),
        ("{{genCA \"a\" 1}}", "\"genCA\" is not supported"),
        (
            "{{dateInZone \"15\" 0 \"Europe/Rome\"}}",
            "is not supported; use UTC",
        ),
        ("{{b64dec \"gIGC\"}}", "not valid UTF-8"),
    ] {
        let error = render(template).expect_err(template);
        assert!(error.contains(expected), "{template}: {error}");
    }
}
