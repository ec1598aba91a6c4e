use serde_json::json as value;

use super::*;

fn patched(patch: Patch, object: &Value, body: &[u8]) -> Result<Value, u16> {
    let result = patch.apply(object, body, |_| Ok(()));
    result.map_err(|status| status.code)
}

#[test]
fn applies_valid_json_patch_and_rejects_invalid_with_400_or_422() {
    let object = value!({"data": {"a": "1"}});
    for (body, expected) in [
        (
            r#"[{"op":"replace","path":"/data/a","value":"2"}]"#,
            Ok(value!({"data": {"a": "2"}})),
        ),
        ("{}", Err(400)),
        (r#"[{"op":"test","path":"/data/a","value":"9"}]"#, Err(422)),
        (r#"[{"op":"remove","path":"/x"}]"#, Err(422)),
    ] {
        let result = patched(Patch::Json, &object, body.as_bytes());
        assert_eq!(result, expected, "{body}");
    }
}

#[test]
fn merge_patch_null_removes_field() {
    let object = value!({"data": {"a": "1", "b": "2"}});
    for (body, expected) in [
        (r#"{"data":{"a":null}}"#, Ok(value!({"data": {"b": "2"}}))),
        ("[]", Err(400)),
        ("{", Err(400)),
    ] {
        let result = patched(Patch::Merge, &object, body.as_bytes());
        assert_eq!(result, expected, "{body}");
    }
}
