use serde_json::{Value, json};

use super::*;

fn parse(written: &Value) -> Result<State, InvalidEntry> {
    let text = |key: &str| written[key].as_str().map(str::to_owned);
    let list = |key: &str| {
        let entries = written[key].as_array()?.iter();
        Some(entries.map(|entry| parse(entry).unwrap()).collect())
    };
    let entry = Entry {
        condition: text("condition"),
        field: text("field"),
        equals: written.get("equals").cloned(),
        absent: written["absent"].as_bool(),
        all_of: list("allOf"),
        any_of: list("anyOf"),
    };
    entry.into_state(|test| test)
}

fn holds(written: &Value, object: &Value) -> bool {
    let state = parse(written).unwrap();
    assert_eq!(parse(&state.to_json()).as_ref(), Ok(&state));
    state.holds(&|test| test.is_met(test.input(object)))
}

#[test]
fn field_without_equals_must_not_be_false_or_empty() {
    let unset = json!([false, "false", "False", "", [], {}]);
    let set = json!([true, "Running", 0, [0], {"a": null}]);
    for (values, is_set) in [(unset, false), (set, true)] {
        for value in values.as_array().unwrap() {
            let object = json!({"a": value});
            assert_eq!(holds(&json!({"field": "/a"}), &object), is_set, "{value}");
            assert!(holds(&json!({"field": "/a", "absent": false}), &object));
            assert!(!holds(&json!({"field": "/a", "absent": true}), &object));
        }
    }
    for object in [json!({}), json!({"a": null})] {
        assert!(!holds(&json!({"field": "/a"}), &object));
        assert!(!holds(&json!({"field": "/a", "absent": false}), &object));
        assert!(holds(&json!({"field": "/a", "absent": true}), &object));
    }
}

#[test]
fn equals_compares_across_types() {
    for (expected, found, is_equal) in [
        (json!("1"), json!(1), true),
        (json!(1), json!(1.0), true),
        (json!(false), json!(false), true),
        (json!("running"), json!("Running"), false),
        (json!(i64::MAX), json!(i64::MAX - 1), false),
        (json!(0), Value::Null, false),
    ] {
        let written = json!({"field": "/a", "equals": expected});
        assert_eq!(holds(&written, &json!({"a": found})), is_equal, "{written}");
    }
}

#[test]
fn condition_types_ignore_case() {
    let object = json!({"status": {"conditions": [
        {"type": "Ready", "status": "True"}, {"type": "Stalled", "status": "False"},
    ]}});
    for (written, expected) in [
        (json!({"condition": "ready"}), true),
        (json!({"condition": "STALLED"}), false),
        (json!({"condition": "stalled", "equals": false}), true),
        (json!({"condition": "stalled", "absent": true}), false),
        (json!({"condition": "Synced", "absent": true}), true),
        (json!({"condition": "Synced", "equals": false}), false),
    ] {
        assert_eq!(holds(&written, &object), expected, "{written}");
    }
}

/// `a and (b or c)`.
fn nested_state() -> State {
    let any_of = json!({"anyOf": [{"field": "/b"}, {"field": "/c"}]});
    parse(&json!({"allOf": [{"field": "/a"}, any_of]})).unwrap()
}

#[test]
fn deciding_tests_explain_the_result() {
    let state = nested_state();
    for (met, holds, deciding) in [
        ("", false, "/a/b/c"),
        ("/a", false, "/b/c"),
        ("/b", false, "/a"),
        ("/a/c", true, "/a/c"),
    ] {
        let is_met = |test: &Test| met.contains(test.input_path());
        assert_eq!(state.holds(&is_met), holds, "{met}");
        let tests = state.deciding_tests(&is_met).into_iter();
        assert_eq!(String::from_iter(tests.map(Test::input_path)), deciding);
    }
}

#[test]
fn restriction_treats_other_tests_as_met() {
    for (selected, expected) in [
        ("/a/b/c", Some("/a is set and (/b is set or /c is set)")),
        ("/a/b", Some("/a is set")),
        ("/b", None),
    ] {
        let state = nested_state().restricted_to(&|test| selected.contains(test.input_path()));
        assert_eq!(state.map(|state| state.to_string()).as_deref(), expected);
    }
}

#[test]
fn invalid_entries_name_their_key() {
    for (written, key_suffix) in [
        (json!({}), ""),
        (json!({"condition": "A", "field": "/a"}), ""),
        (json!({"anyOf": []}), ""),
        (json!({"anyOf": [{"field": "/a"}], "absent": true}), ""),
        (json!({"condition": "Ready=False"}), ".condition"),
        (json!({"condition": "A", "equals": "Done"}), ".equals"),
        (json!({"field": "status"}), ".field"),
        (json!({"field": "/a[?(@.type=='A')]/status"}), ".field"),
        (
            json!({"field": "/a", "equals": 1, "absent": true}),
            ".absent",
        ),
    ] {
        let error = parse(&written).unwrap_err();
        assert_eq!(error.key_suffix, key_suffix, "{written}");
    }
}
