use super::*;

const OBJECT: Option<ObjectValues> = Some(ObjectValues {
    index: 7,
    payload_bytes: 3,
});

fn variables() -> Variables {
    let values = json!({"n": 5, "kind": "pods", "name": "c-$index", "indexed": "yes", "list": [1]});
    Variables::new(serde_json::from_value(values).unwrap(), "ns-1", "r1")
}

#[test]
fn substitutes_each_documented_variable_syntax() {
    for (text, expected) in [
        ("$n", json!(5)),
        ("$list", json!([1])),
        ("$n $kind", json!("5 pods")),
        ("$namespace/$run", json!("ns-1/r1")),
        ("$index", json!("7")),
        ("c-$index-$index", json!("c-7-7")),
        ("<$payload>", json!("<xxx>")),
        ("$indexed", json!("yes")),
        ("$name", json!("c-7")),
        ("", json!("")),
    ] {
        let substituted = variables().substitute(&text.into(), OBJECT);
        assert_eq!(substituted, Ok(expected), "{text}");
    }
}

#[test]
fn double_dollar_is_a_literal_dollar_before_any_name() {
    for (text, expected) in [
        ("$$", "$"),
        ("$$$$", "$$"),
        ("$$n", "$n"),
        ("$$$n", "$5"),
        ("$$index", "$index"),
        ("$$payload", "$payload"),
        ("$$namespace", "$namespace"),
        ("$${HOME}", "${HOME}"),
    ] {
        for object in [None, OBJECT] {
            let substituted = variables().substitute(&text.into(), object);
            assert_eq!(substituted, Ok(expected.into()), "{text}");
        }
    }
}

#[test]
fn substitutes_variables_in_keys_but_keeps_patch_directives() {
    let value = json!({"key-$index": 1, "$kind": 2, "$patch": "delete"});
    assert_eq!(
        variables().substitute(&value, OBJECT),
        Ok(json!({"key-7": 1, "pods": 2, "$patch": "delete"}))
    );
}

#[test]
fn rejects_undefined_variables_and_lone_dollars() {
    for text in ["$missing", "5$", "${n}"] {
        let error = variables().substitute(&text.into(), OBJECT).unwrap_err();
        assert!(error.contains("`$$`"), "{text}: {error}");
    }
}

#[test]
fn escaped_variable_names_do_not_count_as_used() {
    assert_eq!(used_in("$a $$b $$$c $index $"), ["a", "c"].into());
}
