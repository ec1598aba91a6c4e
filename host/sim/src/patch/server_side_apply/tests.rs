use super::*;

fn run(current: &Value, config: Value, manager: &str, force: bool) -> Result<Value, Status> {
    apply(current, &config, manager, force, "v1")
}

#[test]
fn removes_fields_no_longer_applied() {
    let first = run(
        &Value::Null,
        json!({"metadata": {"name": "a"}, "data": {"x": "1", "y": "2"}}),
        "m",
        false,
    )
    .unwrap();
    let second = run(
        &first,
        json!({"metadata": {"name": "a"}, "data": {"x": "1"}}),
        "m",
        false,
    )
    .unwrap();
    assert_eq!(second["data"], json!({"x": "1"}));
    assert_eq!(
        second["metadata"]["managedFields"][0]["fieldsV1"],
        json!({"f:data": {"f:x": {}}})
    );
    assert_eq!(second["metadata"]["name"], "a");
}

#[test]
fn conflicts_with_other_manager_unless_forced() {
    let first = run(&Value::Null, json!({"data": {"x": "1"}}), "alice", false).unwrap();
    let error = run(&first, json!({"data": {"x": "2"}}), "bob", false).unwrap_err();
    assert_eq!((error.code, error.reason), (409, "Conflict"));
    assert_eq!(
        error.message,
        "Apply failed with 1 conflict: conflict with \"alice\": .data.x"
    );
    let forced = run(&first, json!({"data": {"x": "2"}}), "bob", true).unwrap();
    assert_eq!(forced["data"]["x"], "2");
    assert_eq!(
        forced["metadata"]["managedFields"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    // If both managers set the same value, they share the field.
    let shared = run(&first, json!({"data": {"x": "1"}}), "bob", false).unwrap();
    let dropped = run(
        &shared,
        json!({"metadata": {"labels": {"l": "1"}}}),
        "bob",
        false,
    )
    .unwrap();
    assert_eq!(dropped["data"]["x"], "1");
}

#[test]
fn removes_list_items_no_longer_applied() {
    let first = run(
        &Value::Null,
        json!({"spec": {"containers": [{"name": "a", "image": "1"}, {"name": "b", "image": "1"}]}}),
        "m",
        false,
    )
    .unwrap();
    let second = run(
        &first,
        json!({"spec": {"containers": [{"name": "b", "image": "2"}]}}),
        "m",
        false,
    )
    .unwrap();
    assert_eq!(
        second["spec"]["containers"],
        json!([{"name": "b", "image": "2"}])
    );
}

#[test]
fn apply_without_change_keeps_the_time_of_its_manager() {
    let config = |text: &str| serde_json::json!({"data": {"k": text}});
    let mut stored = apply(&Value::Null, &config("a"), "one", false, "v1").unwrap();
    stored["metadata"]["managedFields"][0]["time"] = "2020-01-01T00:00:00Z".into();
    let reapply = |text| apply(&stored, &config(text), "one", false, "v1").unwrap();
    assert_eq!(reapply("a"), stored);
    assert_ne!(reapply("b")["metadata"], stored["metadata"]);
}
