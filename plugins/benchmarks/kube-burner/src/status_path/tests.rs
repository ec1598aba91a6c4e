use serde_json::json;

use super::*;

fn checked(key: &str, value: &str) -> Result<Check, String> {
    check(&StatusPath {
        key: key.to_owned(),
        value: value.to_owned(),
    })
}

/// Covers all filters in kube-burner 2.7.3, its documentation and kube-burner-ocp.
#[test]
fn published_filters_are_understood() {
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
        let check = checked(key, value).unwrap();
        assert_eq!((&*check.path, check.value), (path, Some(accepted)), "{key}");
    }
    let any = checked(".conditions[].type", "Available").unwrap();
    assert_eq!(
        (&*any.path, any.op),
        ("/status/conditions/[type=Available]", Op::Exists)
    );
}

#[test]
fn another_filter_is_refused() {
    for (key, says) in [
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
        let refused = checked(key, "x").unwrap_err();
        assert!(refused.contains(says), "{key}: {refused}");
    }
}
