use serde_json::json;

use super::*;

fn patched(mut object: Value, patch: Value) -> Value {
    apply(&mut object, patch.as_object().unwrap().clone()).unwrap();
    object
}

#[test]
fn merges_lists_by_merge_key() {
    let pod = json!({"spec": {"containers": [{"name": "a", "image": "1", "env": [{"name": "X", "value": "1"}]}, {"name": "b"}], "tolerations": [{"key": "a"}]}});
    let after = patched(
        pod,
        json!({"spec": {"containers": [{"name": "a", "image": "2", "env": [{"name": "Y", "value": "2"}]}, {"name": "c"}], "tolerations": [{"key": "b"}]}}),
    );
    assert_eq!(
        after,
        json!({"spec": {"containers": [
            {"name": "a", "image": "2", "env": [{"name": "Y", "value": "2"}, {"name": "X", "value": "1"}]},
            {"name": "c"}, {"name": "b"},
        ], "tolerations": [{"key": "b"}]}})
    );
}

#[test]
fn applies_order_delete_and_replace_directives() {
    let object = json!({"spec": {"containers": [{"name": "a"}, {"name": "b"}], "strategy": {"type": "x", "y": 1}}, "metadata": {"finalizers": ["a", "b"]}});
    let after = patched(
        object,
        json!({
            "spec": {
                "$setElementOrder/containers": [{"name": "c"}, {"name": "b"}],
                "containers": [{"$patch": "delete", "name": "a"}, {"name": "c"}],
                "strategy": {"$patch": "replace", "type": "z"},
            },
            "metadata": {"$deleteFromPrimitiveList/finalizers": ["a"], "finalizers": ["c"]},
        }),
    );
    assert_eq!(
        after,
        json!({"spec": {"containers": [{"name": "c"}, {"name": "b"}], "strategy": {"type": "z"}}, "metadata": {"finalizers": ["c", "b"]}})
    );
}

#[test]
fn merged_list_follows_patch_order() {
    let list = |names: &[&str]| {
        let items: Vec<Value> = names.iter().map(|name| json!({"name": name})).collect();
        json!({ "containers": items })
    };
    for (before, patch, after) in [
        (&["a", "b"][..], &["c"][..], &["c", "a", "b"][..]),
        (&["a", "b"], &["b", "c"], &["a", "b", "c"]),
        (&["a", "b", "c"], &["c", "a"], &["b", "c", "a"]),
    ] {
        assert_eq!(patched(list(before), list(patch)), list(after), "{patch:?}");
    }
    // A list that becomes empty is removed.
    let delete_patch = json!({"containers": [{"name": "a", "$patch": "delete"}]});
    assert_eq!(patched(list(&["a"]), delete_patch), json!({}));
}

#[test]
fn rejects_malformed_strategic_patches() {
    let object = json!({"spec": {"containers": [{"name": "a"}]}});
    for patch in [
        json!({"spec": {"containers": [{"image": "x"}]}}),
        json!({"spec": {"containers": ["a"]}}),
        json!({"$patch": "explode"}),
    ] {
        let changes = patch.as_object().unwrap().clone();
        assert!(apply(&mut object.clone(), changes).is_err(), "{patch}");
    }
    assert_eq!(
        patched(json!({"a": 1}), json!({"a": {"b": 2}})),
        json!({"a": {"b": 2}})
    );
}
