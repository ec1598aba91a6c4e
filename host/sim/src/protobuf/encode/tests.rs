use serde_json::json;

use super::*;

#[test]
fn protobuf_encoding_round_trips() {
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "a", "labels": {"k": "v"}, "creationTimestamp": "2026-01-02T03:04:05Z"},
        "spec": {"ports": [{"port": 80, "targetPort": "http"}, {"port": 81, "targetPort": 8081}]},
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "b", "generation": 300},
        "spec": {
            "hostNetwork": true, "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "c", "resources": {"limits": {"cpu": "500m"}}}],
        },
    });
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "data": {"k": "dg=="}});
    for object in [service, pod, secret] {
        let bytes = encode(&object).unwrap();
        assert_eq!(super::super::decode(&bytes), Ok(object));
    }
    assert_eq!(
        encode(&json!({"apiVersion": "a/v1", "kind": "Gadget"})),
        None
    );
}
