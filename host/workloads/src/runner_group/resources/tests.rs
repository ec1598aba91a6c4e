use serde_json::json;

use super::*;

/// An empty string stands for an absent flag.
fn resolve(from_file: &Value, requests: &str, limits: &str) -> anyhow::Result<Value> {
    let flag = |text: &str| (!text.is_empty()).then(|| text.parse().unwrap());
    let overrides = ResourceOverrides {
        requests: flag(requests),
        limits: flag(limits),
    };
    overrides.resolve(from_file)
}

#[test]
fn defaults_apply_only_to_resources_without_request_or_limit() {
    assert_eq!(
        resolve(&Value::Null, "", "").unwrap(),
        json!({"requests": {"cpu": "100m", "memory": "128Mi"}})
    );
    assert_eq!(
        resolve(&json!({"requests": {"cpu": 2}}), "", "").unwrap(),
        json!({"requests": {"cpu": 2, "memory": "128Mi"}})
    );
    assert_eq!(
        resolve(&json!({"limits": {"memory": "64Mi"}}), "", "").unwrap(),
        json!({"requests": {"cpu": "100m"}, "limits": {"memory": "64Mi"}})
    );
    assert_eq!(
        resolve(&Value::Null, "", "cpu=50m,memory=1Gi").unwrap(),
        json!({"limits": {"cpu": "50m", "memory": "1Gi"}})
    );
}

#[test]
fn flags_override_the_file_per_resource_and_none_removes_a_section() {
    let file = json!({"requests": {"cpu": 2, "memory": "1Gi"}, "limits": {"cpu": 4}});
    assert_eq!(
        resolve(&file, "cpu=3", "").unwrap(),
        json!({"requests": {"cpu": "3", "memory": "1Gi"}, "limits": {"cpu": 4}})
    );
    assert_eq!(
        resolve(&file, "none", "").unwrap(),
        json!({"limits": {"cpu": 4}})
    );
    assert_eq!(resolve(&file, "none", "none").unwrap(), Value::Null);
    assert_eq!(resolve(&Value::Null, "none", "").unwrap(), Value::Null);
}

#[test]
fn rejects_request_above_limit_and_malformed_input() {
    let error =
        |file: Value, requests, limits| resolve(&file, requests, limits).unwrap_err().to_string();
    let message = error(json!({"limits": {"cpu": 1}}), "cpu=1001m", "");
    assert!(
        message.contains("cpu request \"1001m\" exceeds their limit 1"),
        "{message}"
    );
    let message = error(json!({"requests": {"memory": "1Gi"}}), "", "memory=1G");
    assert!(message.contains("memory request"), "{message}");
    let message = error(json!({"requests": "cpu=1"}), "", "");
    assert!(
        message.contains("`resources.requests` must be a mapping"),
        "{message}"
    );
    for text in ["", "cpu", "=1", "cpu=", "cpu=-1", "memory=1GB", "cpu=1,"] {
        text.parse::<ResourceList>().unwrap_err();
    }
}
