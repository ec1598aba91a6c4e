use super::*;
use kperf_sdk::testing;

fn config_with(key: &str, value: Value) -> Value {
    let mut config = Put::default_config().unwrap();
    config[key] = value;
    config
}

#[test]
fn series_name_masks_object_name() {
    for group in ["", "core"] {
        let opened = testing::open::<Put>(config_with("group", json!(group))).unwrap();
        let (requests, _) = opened.next(50).unwrap();
        assert_eq!(requests.len(), 50);
        for request in requests {
            assert_eq!(
                request.series,
                "PUT /api/v1/namespaces/ns-0/configmaps/:name?timeout=1m0s"
            );
        }
    }
}

#[test]
fn requests_match_those_of_kperf() {
    for group in ["", "core"] {
        let opened = testing::open::<Put>(config_with("group", json!(group))).unwrap();
        assert!(opened.templates[0].headers.is_empty());
        let (requests, _) = opened.next(50).unwrap();
        assert_eq!(requests.len(), 50);
        let mut payloads = std::collections::BTreeSet::new();
        for request in requests {
            let body: Value = serde_json::from_str(&request.body).unwrap();
            let name = body["metadata"]["name"].as_str().unwrap();
            assert_eq!(
                request.path,
                format!("/api/v1/namespaces/ns-0/configmaps/{name}?timeout=1m0s")
            );
            assert!(name.strip_prefix("cm-").unwrap().parse::<u64>().unwrap() < 100);
            assert_eq!(body["kind"], "ConfigMap");
            assert_eq!(body["metadata"]["namespace"], "ns-0");
            assert_eq!(body["metadata"].as_object().unwrap().len(), 2);
            let payload = body["data"]["payload"].as_str().unwrap();
            assert_eq!(payload.len(), 1024);
            assert!(payload.bytes().all(|byte| byte.is_ascii_alphanumeric()));
            payloads.insert(payload.to_owned());
        }
        assert_eq!(payloads.len(), 50);
    }
}

#[test]
fn escapes_special_characters_in_name() {
    let opened = testing::open::<Put>(config_with("name", json!("a\"}b\""))).unwrap();
    let (requests, _) = opened.next(1).unwrap();
    let body: Value = serde_json::from_str(&requests[0].body).unwrap();
    assert!(
        body["metadata"]["name"]
            .as_str()
            .unwrap()
            .starts_with("a\"}b\"-")
    );
    assert!(
        requests[0]
            .path
            .starts_with("/api/v1/namespaces/ns-0/configmaps/a%22%7Db%22-")
    );
}

#[test]
fn accepts_value_size_alias_unless_conflicting() {
    let mut config = config_with("valueSize", json!(7));
    config.as_object_mut().unwrap().remove("payloadSize");
    let opened = testing::open::<Put>(config).unwrap();
    let body: Value = serde_json::from_str(&opened.next(1).unwrap().0[0].body).unwrap();
    assert_eq!(body["data"]["payload"].as_str().unwrap().len(), 7);
    let failure = testing::open::<Put>(config_with("valueSize", json!(7)))
        .err()
        .unwrap();
    assert_eq!(failure.find_hint("key"), Some("valueSize"));
    assert!(testing::open::<Put>(config_with("valueSize", json!(1024))).is_ok());
}

#[test]
fn rejects_invalid_config_with_kperf_messages() {
    let unsupported = |group: &str, version: &str, resource: &str| {
        format!(
            "put currently only supports core/v1 configmaps, got group={group} version={version} resource={resource}"
        )
    };
    for (key, value, message) in [
        (
            "version",
            json!(""),
            "kube metadata: version is required".to_owned(),
        ),
        (
            "resource",
            json!(""),
            "kube metadata: resource is required".to_owned(),
        ),
        (
            "group",
            json!("apps"),
            unsupported("apps", "v1", "configmaps"),
        ),
        ("version", json!("v2"), unsupported("", "v2", "configmaps")),
        ("resource", json!("pods"), unsupported("", "v1", "pods")),
        ("name", json!(""), "name pattern is required".to_owned()),
        ("keySpaceSize", json!(0), "keySpaceSize must > 0".to_owned()),
        ("payloadSize", json!(0), "payloadSize must > 0".to_owned()),
        ("payloadSize", json!(-1), "payloadSize must > 0".to_owned()),
        (
            "payloadSize",
            Value::Null,
            "payloadSize must > 0".to_owned(),
        ),
    ] {
        let failure = testing::open::<Put>(config_with(key, value)).err().unwrap();
        assert_eq!(
            (failure.code.as_str(), &failure.message),
            ("invalid-config", &message)
        );
        assert_eq!(failure.find_hint("key"), Some(key));
    }
}
