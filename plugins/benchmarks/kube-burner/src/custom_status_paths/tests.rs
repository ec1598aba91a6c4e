use serde_json::json;

use super::*;

fn parse(key: &str, value: &str) -> Result<Check, String> {
    to_check(&StatusPath {
        key: key.to_owned(),
        value: value.to_owned(),
    })
}

/// Covers all filters in kube-burner 2.7.3, its documentation and kube-burner-ocp.
#[test]
fn parses_jq_filters_used_by_upstream_kube_burner() {
    let ready = "/status/conditions/[type=Ready]/status";
    for (key, value, path, accepted) in [
        (
            r#"(.conditions.[] | select(.type == "Ready")).status"#,
            "True",
            ready,
            json!(["True"]),
        ),
        (
            r#".conditions[] | select(.type=="Ready") | .status"#,
            "True",
            ready,
            json!(["True"]),
        ),
        (
            r#"((.conditions // []) | .[] | select(.type == "Ready")).status"#,
            "True",
            ready,
            json!(["True"]),
        ),
        (
            ".readyToUse | tostring | ascii_downcase",
            "true",
            "/status/readyToUse",
            json!(["true", "True", "TRUE", true]),
        ),
        (
            ".capacity.storage",
            "20Gi",
            "/status/capacity/storage",
            json!(["20Gi"]),
        ),
        (
            r#".nodes[0]["a/b"] | tostring"#,
            "3",
            "/status/nodes/0/a~1b",
            json!(["3", 3]),
        ),
    ] {
        let check = parse(key, value).unwrap();
        assert_eq!((&*check.path, check.value), (path, Some(accepted)), "{key}");
    }
    let any = parse(".conditions[].type", "Available").unwrap();
    assert_eq!(
        (&*any.path, any.op),
        ("/status/conditions/[type=Available]", Op::Exists)
    );
}

#[test]
fn rejects_unsupported_jq_filters() {
    for (key, expected) in [
        (".a | length", "unsupported jq syntax at `length`"),
        (".a) | .b", "unsupported jq syntax at `) | .b`"),
        ("(.a", "expected `)`"),
        (
            r#".a[] | select(.b == "c" and .d)"#,
            "expected `)` before `and .d)`",
        ),
        (".a[] | .b | .c", "`[]` is supported only before"),
        (r#".a | select(.b == "c")"#, "only after `[]`"),
    ] {
        let error = parse(key, "x").unwrap_err();
        assert!(error.contains(expected), "{key}: {error}");
    }
}
