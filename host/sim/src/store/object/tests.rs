use super::*;

#[test]
fn list_items_omit_kind_and_api_version() {
    let registry = crate::resource_registry::Registry::builtin();
    let configmaps = registry.find("", "v1", "configmaps").unwrap();
    let object = Object::new(
        &configmaps,
        7,
        json!({"metadata": {"name": "a"}, "data": {"k": "v"}}),
    );
    assert_eq!(
        object.json().as_ref(),
        br#"{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"a","resourceVersion":"7"},"data":{"k":"v"}}"#
    );
    let mut item = Vec::new();
    object.write_item(&mut item);
    assert_eq!(
        item,
        br#"{"metadata":{"name":"a","resourceVersion":"7"},"data":{"k":"v"}}"#
    );
}
