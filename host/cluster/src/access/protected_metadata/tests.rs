use super::*;

#[test]
fn ignores_changes_to_unprotected_fields() {
    for change in [
        r#"{"metadata":{"name":"x","labels":{"a":"b"},"annotations":null},"data":{"a":"\u00e9\u000a"}}"#,
        r#"[{"op":"replace","path":"/metadata/labels/a","value":"b"},{"op":"copy","from":"/data/a","path":"/data/b"}]"#,
        "{}",
    ] {
        assert_eq!(find_in_json(change.as_bytes()), None, "{change}");
    }
}

#[test]
fn detects_protected_metadata_in_protobuf_objects() {
    let proto = "application/vnd.kubernetes.protobuf";
    assert_eq!(find_in_new_object(proto, b"k8s\0\xff\x0a\x04name"), None);
    let labelled = b"k8s\0\xff\x12kperf-host.io/run\x01x";
    assert_eq!(find_in_new_object(proto, labelled), Some("kperf-host.io"));
    assert_eq!(
        find_in_new_object("application/yaml", b"metadata: {}"),
        Some("invalid JSON")
    );
    assert_eq!(find_in_new_object("", b""), None);
}

#[test]
fn detects_changes_to_protected_metadata() {
    for (change, expected) in [
        (
            r#"{"metadata":{"labels":{"kperf-host.io\/run":"x"}}}"#,
            "kperf-host.io",
        ),
        (
            r#"[{"op":"add","path":"/metadata/labels/alpha.kperf.io~1nodepool","value":"x"}]"#,
            "kperf.io",
        ),
        (
            r#"{"metadata":{"labels":{"k\u0070erf-host.io/run":"x"}}}"#,
            "escaped letters",
        ),
        (
            r#"[{"op":"copy","from":"/metadata/annotations","path":"/metadata/labels"}]"#,
            "a JSON Patch operation that copies into `metadata`",
        ),
        (
            r#"[{"op":"move","from":"/data","path":""}]"#,
            "a JSON Patch operation that copies into `metadata`",
        ),
        ("metadata: {labels: {a: b}}", "invalid JSON"),
    ] {
        assert_eq!(find_in_json(change.as_bytes()), Some(expected), "{change}");
    }
    assert_eq!(find_in_json(b"\xff"), Some("invalid UTF-8"));
}
