use super::*;

#[test]
fn parses_kperf_spec_uris() {
    let file = |text: &str| SpecUri::File(text.into());
    for (text, expected) in [
        ("group.yaml", file("group.yaml")),
        ("/tmp/group.yaml", file("/tmp/group.yaml")),
        ("file:///tmp/a%20b.yaml", file("/tmp/a b.yaml")),
        (
            "configmap://lists",
            SpecUri::ConfigMap {
                name: "lists".to_owned(),
                namespace: "default".to_owned(),
                key: "spec".to_owned(),
            },
        ),
        (
            "configmap://lists?namespace=load&specName=spec.yaml",
            SpecUri::ConfigMap {
                name: "lists".to_owned(),
                namespace: "load".to_owned(),
                key: "spec.yaml".to_owned(),
            },
        ),
    ] {
        assert_eq!(text.parse::<SpecUri>().unwrap(), expected, "{text}");
    }
    for (text, expected) in [
        ("", "empty"),
        ("http://x", "unsupported RunnerGroupSpec's URI scheme: http"),
        ("file://group.yaml", "absolute path"),
        ("configmap://", "needs a name"),
        ("configmap://a?name=b", "unknown parameter name"),
    ] {
        let error = text.parse::<SpecUri>().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn reads_utf16_spec_from_config_map_binary_data() {
    let object = serde_json::json!({
        "data": {"text": "a: 1"},
        "binaryData": {"wide": "//5hADoAIAAxAA=="},
    });
    for key in ["text", "wide"] {
        let bytes = config_map_value(&object, key).unwrap();
        assert_eq!(kperf_text::decode(&bytes).unwrap(), "a: 1");
    }
    assert_eq!(config_map_value(&object, "none"), None);
}

#[test]
fn derives_default_group_name_from_uri() {
    for (text, expected) in [
        ("/x/Mixed_lists.yaml", "mixed-lists"),
        ("10-pods.yaml", "pods"),
        ("configmap://spec", "spec"),
        ("___.yaml", "group"),
    ] {
        assert_eq!(text.parse::<SpecUri>().unwrap().default_name(), expected);
    }
}
