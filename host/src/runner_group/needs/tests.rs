use serde_json::json;

use super::*;

#[test]
fn kperfs_kinds_need_what_they_say() {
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
        let grant = of_kperf(plugin, &config).unwrap().unwrap();
        assert_eq!(grant.to_string(), expected);
    }
    assert!(of_kperf("third_party", &json!({})).is_none());
    let named = json!({"resource": "secrets", "namespace": "a", "name": "p"});
    let rule = of_kperf("quorum_get", &named).unwrap().unwrap().rule();
    assert_eq!(rule.unwrap()["resourceNames"], json!(["p"]));
    of_kperf("stale_list", &json!({"resource": "Pods"}))
        .unwrap()
        .unwrap_err();
}
