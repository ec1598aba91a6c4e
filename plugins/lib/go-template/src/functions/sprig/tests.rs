use std::sync::Arc;

use serde_json::json;

use super::Outside;
use crate::{RenderOptions, Template};

fn render(text: &str) -> Result<String, String> {
    let outside = Outside {
        seed: 1,
        now: Arc::new(|| 1_700_000_000_000_000_000),
        environment: Arc::default(),
        unknown: Arc::default(),
    };
    let template = Template::parse("t", text, &super::functions(&outside));
    let rendered =
        template.and_then(|template| template.render(&json!({"n": 3}), &RenderOptions::default()));
    rendered.map_err(|error| error.to_string())
}

#[test]
fn the_present_is_the_callers() {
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
fn chance_repeats_and_differs() {
    let text =
        "{{randAlphaNum 8}} {{randInt 1 9000}} {{uuidv4}} {{randBytes 3}} {{shuffle \"abcdefgh\"}}";
    assert_eq!(render(text), render(text));
    let twice = render("{{randAlphaNum 8}} {{randAlphaNum 8}}").unwrap();
    let (one, other) = twice.split_once(' ').unwrap();
    assert_ne!(one, other);
}

#[test]
fn what_cannot_be_done_is_an_error() {
    for (template, why) in [
        ("{{randInt 3 3}}", "empty range"),
        ("{{repeat 3000000 \"ab\"}}", "longer"),
        ("{{until 9000000000}}", "exceeds the limit"),
        ("{{genCA \"a\" 1}}", "\"genCA\" is not supported"),
        (
            "{{dateInZone \"15\" 0 \"Europe/Rome\"}}",
            "is not supported; use UTC",
        ),
        ("{{b64dec \"gIGC\"}}", "not valid UTF-8"),
    ] {
        let error = render(template).expect_err(template);
        assert!(error.contains(why), "{template}: {error}");
    }
}
