use serde_json::json;

use super::*;

const OBJECT: Option<ObjectValues> = Some(ObjectValues {
    index: 7,
    payload_bytes: 3,
    seed: 1,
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
        ("<$payload>", json!("<tem>")),
        ("$indexed", json!("yes")),
        ("$name", json!("c-7")),
        ("${n}th", json!("5th")),
        ("${n}", json!(5)),
        ("${{index}}", json!(7)),
        ("$padding(2)-$padding($n)", json!("te-templ")),
        ("$random(4, 4)", json!("4")),
        ("${{random(1)}}", json!(0)),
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
fn kubernetes_variable_references_are_literal() {
    let substituted = variables().substitute(&json!("$(POD_IP):$n $(A_$n) $$(B)"), OBJECT);
    assert_eq!(substituted, Ok(json!("$(POD_IP):5 $(A_5) $(B)")));
}

#[test]
fn versions_of_a_crd_are_not_substituted() {
    let manifest = |kind: &str, name: &str| {
        let versions = json!([{"pattern": "^a$", "description": "$$(VAR) $n"}]);
        json!({"kind": kind, "metadata": {"name": name}, "spec": {"versions": versions}})
    };
    let substitute =
        |kind| variables().substitute_manifest(&manifest(kind, "$name"), OBJECT.unwrap());
    let crd = "CustomResourceDefinition";
    assert_eq!(substitute(crd), Ok(manifest(crd, "c-7")));
    assert_ne!(substitute("Widget"), Ok(manifest("Widget", "c-7")));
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
fn rejects_undefined_variables() {
    for text in ["$missing", "${HOME}"] {
        let error = variables().substitute(&text.into(), OBJECT).unwrap_err();
        assert!(error.contains("`$$`"), "{text}: {error}");
    }
}

#[test]
fn escaped_variable_names_do_not_count_as_used() {
    let text = "$a $$b $$$c $index $ $unique ${random($d)}";
    assert_eq!(used_in(text, &Map::new()), ["a", "c", "d"].into());
}

fn render(values: Value, value: Value, index: u64) -> Value {
    let variables = Variables::new(serde_json::from_value(values).unwrap(), "ns-1", "r1");
    let object = OBJECT.map(|object| ObjectValues { index, ..object });
    variables.substitute(&value, object).unwrap()
}

#[test]
fn user_variables_override_random_padding_and_unique() {
    let values = json!({"random": "r", "padding": "p", "unique": "u"});
    let text = json!("$random(5) $padding(x) $unique");
    assert_eq!(render(values, text, 0), "r(5) p(x) u");
}

#[test]
fn other_dollars_in_the_value_of_a_variable_are_literal() {
    let values = json!({"script": "$HOME $$ $indexth $random(0) é$"});
    assert_eq!(
        render(values, json!("$script"), 7),
        "$HOME $$ 7th $random(0) é$"
    );
}

#[test]
fn equal_strings_have_equal_random_values_within_an_object() {
    let random = "$random(1000000)";
    let value = json!([random, random, "$random(0,999999)", "$a", "x$a", "$b"]);
    let object = |index| render(json!({"a": random, "b": random}), value.clone(), index);
    let first = object(0);
    assert_eq!(first[0], first[1]);
    assert_ne!(first[0], first[2]);
    assert_eq!(first[4], format!("x{}", first[3].as_str().unwrap()));
    assert_ne!(first[3], first[5]);
    assert_ne!(first[0], object(1)[0]);
}

#[test]
fn long_padding_differs_between_fields_and_objects() {
    let value = json!(["$padding(300)", "$a", "$a"]);
    let object = |index| render(json!({"a": "$padding(300)"}), value.clone(), index);
    let texts: Vec<Vec<String>> = serde_json::from_value(json!([object(0), object(1)])).unwrap();
    assert_eq!(BTreeSet::from_iter(texts.concat()).len(), 6);
    assert_eq!(object(0), object(0));
}

#[test]
fn random_covers_its_range_and_unique_never_repeats() {
    let values = |text: &str| -> BTreeSet<String> {
        let objects = (0..200).map(|index| render(json!({}), text.into(), index));
        objects.map(to_text).collect()
    };
    assert_eq!(Vec::from_iter(values("$random(3)")), ["0", "1", "2"]);
    assert_eq!(Vec::from_iter(values("$random(7,9)")), ["7", "8", "9"]);
    let ids = values("$unique");
    assert_eq!(ids.len(), 200);
    assert!(ids.iter().all(|id| id.starts_with(char::is_lowercase)));
}

#[test]
fn rejects_invalid_arguments_before_objects_are_rendered() {
    for text in [
        "$random",
        "$random(0)",
        "$random(2,1)",
        "$random(1",
        "$padding(9999999)",
    ] {
        assert!(
            variables().substitute(&text.into(), None).is_err(),
            "{text}"
        );
    }
}

#[test]
fn a_dollar_that_cannot_be_a_variable_is_literal() {
    for text in [
        "5$",
        "${n",
        "${}",
        "^[a-z]+$|^$",
        "$1 ${2} $@ $é",
        "${n:-3}",
    ] {
        assert_eq!(
            variables().substitute(&text.into(), OBJECT),
            Ok(text.into())
        );
    }
}

#[test]
fn substituting_declared_variables_leaves_other_dollars() {
    let value = json!({"$kind": "$n", "text": "${n}x $$n $other $$other $$ $next $index 5$"});
    assert_eq!(
        variables().substitute_declared(&value),
        json!({"pods": 5, "text": "5x $n $other $$other $$ $next $index 5$"})
    );
}

#[test]
fn a_template_renders_the_same_with_its_constants_substituted() {
    let values =
        json!({"n": 5, "script": "$HOME $$", "port": "80$index", "id": "$HOME$random($n,$n)"});
    let template = json!([
        "$n",
        "$$n $script$",
        "${{port}}",
        "$index$n",
        "$padding($n)",
        "$id",
        "$run"
    ]);
    let declared = Variables::declared(serde_json::from_value(values.clone()).unwrap());
    assert_eq!(
        render(
            declared.per_object_values().into(),
            declared.substitute_in_template(&template),
            7
        ),
        render(values, template, 7)
    );
}

#[test]
fn rendered_size_matches_the_rendered_value() {
    let variables =
        Variables::declared(serde_json::from_value(json!({"a": "<$padding(50)>"})).unwrap());
    let value = json!({"$a": ["$a$a $payload $$", "$padding(100)", 1]});
    let rendered = variables.substitute(&value, OBJECT).unwrap();
    assert_eq!(
        variables.rendered_size(&value, 3),
        rendered.to_string().len() as u64
    );
}

#[test]
fn fuzz_variables() {
    let samples = [
        "$n $kind-${name}th $$ $list",
        "${{random(1, $n)}}",
        "$padding($n)$unique$payload",
        "$random(4)/$namespace",
        r#"{"a": "$kind", "b": $n}"#,
    ];
    let variables = variables();
    kperf_test_support::fuzz_text(&samples, |text| {
        let escaped = text.replace('$', "$$").into();
        assert_eq!(variables.substitute(&escaped, OBJECT), Ok(text.into()));
        let value = Value::from(text);
        let _ = (
            variables.substitute_declared(&value),
            variables.substitute_for_generator(&value),
            variables.rendered_size(&value, 3),
        );
        variables.substitute(&value, OBJECT).is_ok()
    });
}
