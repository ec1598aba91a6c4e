use serde_json::json;

use super::*;

fn evaluate(predicate: Predicate, left: Option<&str>, right: Option<&str>) -> bool {
    CompiledCheck { slot: 0, predicate }.is_satisfied(&[left, right])
}

#[test]
fn exists_and_absent_checks_treat_null_as_missing() {
    for (text, is_present) in [
        (Some("1"), true),
        (Some("{}"), true),
        (Some("null"), false),
        (None, false),
    ] {
        assert_eq!(evaluate(Predicate::Exists, text, None), is_present);
        assert_eq!(evaluate(Predicate::Absent, text, None), !is_present);
    }
}

#[test]
fn equality_checks_compare_json_values() {
    let equals =
        |value: Value, text| evaluate(Predicate::Equals(ExpectedValue::new(&value)), text, None);
    assert!(equals(json!("True"), Some("\"True\"")));
    assert!(equals(json!("a/b"), Some("\"a\\/b\"")));
    assert!(equals(json!("ü\n"), Some("\"\\u00fc\\n\"")));
    assert!(equals(json!(1), Some("1.0")));
    assert!(equals(
        json!({"a": 1, "b": [2]}),
        Some("{ \"b\": [2], \"a\":1}")
    ));
    for (value, text) in [
        (json!("True"), Some("\"False\"")),
        (json!("1"), Some("1")),
        (json!(1), Some("\"1\"")),
        (json!(9_007_199_254_740_993_u64), Some("9007199254740992")),
        (json!("x"), None),
        (json!("x"), Some("null")),
    ] {
        assert!(!equals(value.clone(), text), "{value} {text:?}");
        assert!(evaluate(
            Predicate::NotEquals(ExpectedValue::new(&value)),
            text,
            None
        ));
    }
    let one_of = || {
        Predicate::OneOf(vec![
            ExpectedValue::new(&json!("a")),
            ExpectedValue::new(&json!(2)),
        ])
    };
    assert!(evaluate(one_of(), Some("\"a\""), None) && evaluate(one_of(), Some("2"), None));
    assert!(!evaluate(one_of(), Some("\"b\""), None) && !evaluate(one_of(), None, None));
}

#[test]
fn at_least_and_at_most_checks_match_only_numbers() {
    for (text, at_least, at_most) in [
        (Some("3"), true, true),
        (Some("4.5"), true, false),
        (Some("-7"), false, true),
        (Some("\"3\""), false, false),
        (None, false, false),
    ] {
        assert_eq!(
            evaluate(Predicate::AtLeast(3.0), text, None),
            at_least,
            "{text:?}"
        );
        assert_eq!(
            evaluate(Predicate::AtMost(3.0), text, None),
            at_most,
            "{text:?}"
        );
    }
}

#[test]
fn field_comparisons_treat_missing_left_value_as_zero() {
    for (left, right, equal, at_least) in [
        (Some("3"), Some("3"), true, true),
        (Some("4"), Some("3"), false, true),
        (Some("2"), Some("3"), false, false),
        (None, Some("0"), true, true),
        (None, Some("3"), false, false),
        (Some("3"), None, false, false),
        (None, None, false, false),
        (Some("null"), Some("0"), true, true),
        (Some("\"a\""), Some("\"a\""), true, false),
        (None, Some("\"a\""), false, false),
    ] {
        assert_eq!(
            evaluate(Predicate::EqualsField(1), left, right),
            equal,
            "{left:?} {right:?}"
        );
        assert_eq!(
            evaluate(Predicate::AtLeastField(1), left, right),
            at_least,
            "{left:?} {right:?}"
        );
    }
}
