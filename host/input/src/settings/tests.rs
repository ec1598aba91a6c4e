use serde_json::json;

use super::*;
use crate::overrides::{Override, Overrides};

/// Applies the settings to a file, and returns each replaced setting with the affected key.
fn replaced(settings: &[(&str, Value, Origin)]) -> Vec<String> {
    let file = json!({"variables": {"a": 1, "b": "$a"}, "rate": "$b", "name": "$a", "labels": {}});
    let to_override = |(path, value, origin): &(&str, Value, Origin)| {
        Override::new(path, value.clone(), origin.clone())
    };
    let overrides = Overrides(settings.iter().map(to_override).collect());
    let mut settings = Settings::default();
    let declared = file["variables"].as_object().unwrap().clone();
    let content = overrides
        .apply_and_record(file, &Value::Null, &mut settings)
        .unwrap();
    settings.set_file(InputFile {
        content: content.into(),
        declared,
        ..InputFile::default()
    });
    let describe =
        |replacement: Replacement| format!("{} at {}", replacement.name, replacement.key);
    settings.replacements().into_iter().map(describe).collect()
}

#[test]
fn only_a_different_value_of_an_unintended_origin_is_reported() {
    let flag = || Origin::flag("--rate");
    for (earlier, later, value, is_reported) in [
        (Origin::Set, flag(), 2.0, true),
        (Origin::Set, flag(), 1.0, false),
        (Origin::Set, Origin::Set, 2.0, true),
        (Origin::Set, Origin::Set, 1.0, false),
        (Origin::VariableFile, Origin::VariableFile, 2.0, false),
        (Origin::Set, Origin::Vary, 2.0, true),
        (Origin::VariableFile, Origin::Set, 2.0, false),
        (Origin::VariableFile, Origin::Vary, 2.0, false),
        (Origin::VariableFile, flag(), 2.0, false),
        (Origin::Environment, Origin::VariableFile, 2.0, true),
        (Origin::Default, flag(), 2.0, false),
    ] {
        let settings = [("rate", json!(1), earlier), ("rate", json!(value), later)];
        assert_eq!(
            replaced(&settings).len(),
            usize::from(is_reported),
            "{settings:?}"
        );
    }
}

#[test]
fn replacement_follows_mappings_and_variables() {
    for (earlier, value, later, expected) in [
        (
            "labels",
            json!({"x": 1}),
            "labels.x",
            Some("labels at labels.x"),
        ),
        ("labels", json!({"y": 1}), "labels.x", None),
        ("labels.x", json!(1), "labels", Some("labels.x at labels.x")),
        ("labels.x", json!(1), "labels.y", None),
        // `a` still applies to `name`.
        ("variables.a", json!(1), "rate", None),
        // No use of `b` remains, so it is reported as unread.
        ("variables.b", json!(1), "rate", None),
    ] {
        let settings = [
            (earlier, value, Origin::Set),
            (later, json!(2), Origin::Vary),
        ];
        assert_eq!(replaced(&settings), expected.as_slice(), "{settings:?}");
    }
}

#[test]
fn value_is_replaced_only_once() {
    let settings = [
        ("rate", json!(1), Origin::VariableFile),
        ("rate", json!(2), Origin::Set),
        ("rate", json!(2), Origin::flag("--rate")),
    ];
    assert_eq!(replaced(&settings), [""; 0]);
}
