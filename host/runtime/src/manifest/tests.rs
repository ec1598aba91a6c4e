use super::*;

fn manifest(name: &str) -> PluginManifest {
    PluginManifest {
        name: name.to_owned(),
        version: "1.2.3".to_owned(),
        summary: "A summary.".to_owned(),
        wanted_grants: vec!["list:nodes".to_owned()],
        ..PluginManifest::from_schema(json!({"x-grants": ["get:pods"]}), World::ReactiveGenerator)
    }
}

fn read(component: &[u8]) -> Option<PluginManifest> {
    Parts::new(component)
        .json
        .map(|json| PluginManifest::from_json("test", json).unwrap())
}

#[test]
fn manifest_section_is_added_replaced_and_removed() {
    let bare = wat::parse_str("(component (core module))").unwrap();
    assert_eq!(read(&bare), None);
    let first = with_manifest(&bare, &manifest("first"));
    assert_eq!(read(&first), Some(manifest("first")));
    let second = with_manifest(&first, &manifest("second"));
    assert_eq!(read(&second), Some(manifest("second")));
    assert_eq!(without_manifest(&second), bare);
}

#[test]
fn manifest_is_found_before_sections_that_other_tools_append() {
    let bare = wat::parse_str("(component)").unwrap();
    let other_section = [0, 4, 1, b'x', 1, 2];
    let component = [
        &with_manifest(&bare, &manifest("first"))[..],
        &other_section,
    ]
    .concat();
    assert_eq!(read(&component), Some(manifest("first")));
    assert_eq!(
        without_manifest(&component),
        [&bare[..], &other_section].concat()
    );
}

#[test]
fn truncated_component_has_no_manifest() {
    let component = with_manifest(&wat::parse_str("(component)").unwrap(), &manifest("first"));
    for length in 0..component.len() {
        assert_eq!(read(&component[..length]), None, "{length}");
    }
}

#[test]
fn invalid_manifests_are_rejected_with_the_reason() {
    let valid: Value = serde_json::from_str(&manifest("first").to_json()).unwrap();
    let with = |key: &str, value: Value| {
        let mut document = valid.clone();
        document[key] = value;
        document.to_string()
    };
    for (json, reason) in [
        ("{".to_owned(), "is not valid JSON"),
        ("[]".to_owned(), "lacks the object `configSchema`"),
        (with("version", json!(1)), "lacks the string `version`"),
        (with("world", json!("planet")), "unknown world `planet`"),
        (with("name", json!("../x")), "invalid plugin name `../x`"),
        (
            " ".repeat(2 * Limits::default().schema_bytes + 1),
            "exceeds the limit",
        ),
    ] {
        let error = PluginManifest::from_json("theirs.wasm", json.as_bytes())
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(reason) && error.contains("theirs.wasm"),
            "{error}"
        );
    }
    assert!(PluginManifest::from_json("test", with("later", json!(1)).as_bytes()).is_ok());
}

#[test]
fn validates_plugin_names() {
    for good in ["quorum_list", "a", "kperf-json", "v2_list"] {
        assert!(is_plugin_name(good), "{good}");
    }
    for bad in [
        "",
        "2a",
        "A",
        "a b",
        "a__b",
        "a-",
        "-a",
        "a/b",
        "é",
        &"a".repeat(65),
    ] {
        assert!(!is_plugin_name(bad), "{bad}");
    }
}

#[test]
fn malformed_keywords_are_ignored_except_grants() {
    let parse = |schema: Value| Declarations::parse(&schema, World::Benchmark);
    let malformed = json!({
        "x-role": "report-exporter", "x-order": -1, "x-results": ["a", 1], "x-shares-schedule": "true", "x-query-files": [],
    });
    assert_eq!(parse(malformed), parse(json!({})));
    for grants in [
        json!(null),
        json!("get:pods"),
        json!([1]),
        json!(vec!["get:pods"; 65]),
    ] {
        parse(json!({"x-grants": grants}))
            .grants
            .unwrap()
            .unwrap_err();
    }
}
