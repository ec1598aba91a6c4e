use serde_json::json;

use super::*;

#[test]
fn derives_required_grants_from_built_in_request_types() {
    for (plugin, config, expected) in [
        ("stale_list", json!({"resource": "pods"}), "list:pods"),
        (
            "quorum_list",
            json!({"resource": "deployments", "group": "apps", "namespace": "a"}),
            "list:deployments.apps@a",
        ),
        (
            "watch_list",
            json!({"resource": "configmaps", "namespace": "a"}),
            "list,watch:configmaps@a",
        ),
        (
            "stale_get",
            json!({"resource": "nodes", "name": "n"}),
            "get:nodes",
        ),
        (
            "put",
            json!({"group": "core", "resource": "configmaps", "namespace": "a"}),
            "update:configmaps@a",
        ),
        (
            "patch",
            json!({"resource": "configmaps", "namespace": "a"}),
            "patch:configmaps@a",
        ),
        (
            "get_pod_log",
            json!({"namespace": "a", "name": "p"}),
            "get:pods/log@a",
        ),
        (
            "post_del",
            json!({"resource": "pods", "namespace": "a"}),
            "create,delete:pods@a",
        ),
    ] {
        let grant = required_grant(plugin, &config).unwrap().unwrap();
        assert_eq!(grant.to_string(), expected);
    }
    assert!(required_grant("third_party", &json!({})).is_none());
    let named = json!({"resource": "secrets", "namespace": "a", "name": "p"});
    let rule = required_grant("quorum_get", &named)
        .unwrap()
        .unwrap()
        .to_rbac_rule();
    assert_eq!(rule.unwrap()["resourceNames"], json!(["p"]));
    required_grant("stale_list", &json!({"resource": "Pods"}))
        .unwrap()
        .unwrap_err();
}
