use serde_json::json;

use super::*;

#[test]
fn every_built_in_kind_has_a_go_type() {
    for resource in crate::resource_registry::Registry::builtin().resources() {
        let name = format!("{}.{}", resource.version, resource.kind);
        let go_type = GoType::by_name(&name).expect(&name);
        assert!(matches!(go_type.shape(), Shape::Struct(_)), "{name}");
    }
}

#[test]
fn type_check_accepts_values_that_go_json_decoding_accepts() {
    let pod = GoType::by_name("v1.Pod").unwrap();
    for spec in [
        json!({"containers": null, "unknown": 1}),
        json!({"containers": [{"resources": {"limits": {"cpu": 1, "memory": "1.5Gi"}}}]}),
        json!({"containers": [{"livenessProbe": {"httpGet": {"port": "http"}}}]}),
        json!({"containers": [{"livenessProbe": {"httpGet": {"port": 80}}}]}),
    ] {
        assert!(pod.check(&json!({ "spec": spec })).is_ok(), "{spec}");
    }
}
