use super::*;

#[test]
fn ordinary_changes_touch_nothing() {
    for change in [
        r#"{"metadata":{"name":"x","labels":{"a":"b"},"annotations":null},"data":{"a":"\u00e9\u000a"}}"#,
        r#"[{"op":"replace","path":"/metadata/labels/a","value":"b"},{"op":"copy","from":"/data/a","path":"/data/b"}]"#,
        "{}",
    ] {
        assert_eq!(found_in(change.as_bytes()), None, "{change}");
    }
}

#[test]
fn a_new_object_may_be_protobuf() {
    let proto = "application/vnd.kubernetes.protobuf";
    assert_eq!(found_in_new(proto, b"k8s\0\xff\x0a\x04name"), None);
    let labelled = b"k8s\0\xff\x12kperf-host.io/run\x01x";
    assert_eq!(found_in_new(proto, labelled), Some("kperf-host.io"));
    assert_eq!(
        found_in_new("application/yaml", b"metadata: {}"),
        Some("invalid JSON")
    );
    assert_eq!(found_in_new("", b""), None);
}

#[test]
fn what_others_act_by_is_found() {
    for (change, found) in [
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
            "a copy into `metadata`",
        ),
        (
            r#"[{"op":"move","from":"/data","path":""}]"#,
            "a copy into `metadata`",
        ),
        ("metadata: {labels: {a: b}}", "invalid JSON"),
    ] {
        assert_eq!(found_in(change.as_bytes()), Some(found), "{change}");
    }
    assert_eq!(found_in(b"\xff"), Some("invalid UTF-8"));
}
