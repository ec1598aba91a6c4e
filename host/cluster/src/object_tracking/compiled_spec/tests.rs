use serde_json::{Value, json};

use super::*;
use crate::object_tracking::tracked_object::tests::{milestone, pod_spec};

fn compile_error(check: Check) -> String {
    let mut spec = pod_spec();
    spec.milestones = vec![milestone("ready", vec![check])];
    Plan::compile(&spec).unwrap_err().to_string()
}

#[test]
fn invalid_check_error_includes_milestone_operator_and_path() {
    for (check, expected) in [
        (
            Check::new("status", Op::Exists, Value::Null),
            "start with '/'",
        ),
        (Check::new("/a", Op::Exists, json!(1)), "expected no value"),
        (Check::new("/a", Op::Equals, Value::Null), "absent"),
        (Check::new("/a", Op::OneOf, json!("x")), "array"),
        (Check::new("/a", Op::OneOf, json!([])), "array"),
        (Check::new("/a", Op::AtLeast, json!("3")), "number"),
        (
            Check::new("/a", Op::EqualsField, json!(3)),
            "path of another",
        ),
        (
            Check::new("/a", Op::EqualsField, json!("b")),
            "start with '/'",
        ),
    ] {
        let (path, op) = (check.path.clone(), check.op.to_string());
        let error = compile_error(check);
        for part in [expected, &path, &op, "\"ready\"", "check 0", "\"pods\""] {
            assert!(error.contains(part), "{error}: {part}");
        }
    }
}

#[test]
fn rejects_deleted_milestone_with_checks_and_oversized_specs() {
    let mut spec = pod_spec();
    let mut deleted_with_checks =
        milestone("gone", vec![Check::new("/a", Op::Exists, Value::Null)]);
    deleted_with_checks.deleted = true;
    spec.milestones = vec![deleted_with_checks];
    assert!(Plan::compile(&spec).is_err());
    spec.milestones = vec![Milestone::default(); 65];
    assert!(Plan::compile(&spec).is_err());
    spec.milestones.clear();
    spec.capture = vec![String::new(); 65];
    assert!(Plan::compile(&spec).is_err());
    spec.capture = vec!["nope".into()];
    let error = Plan::compile(&spec).unwrap_err().to_string();
    assert!(error.contains("capture 0"), "{error}");
}

#[test]
fn duplicate_field_paths_are_extracted_once() {
    let mut spec = pod_spec();
    spec.capture = vec!["/metadata/uid".into(), "/x".into(), "/x".into()];
    let plan = Plan::compile(&spec).unwrap();
    assert_eq!(plan.captures, [UID, 4, 4]);
    // The last slot is for the message about unschedulable pods.
    assert_eq!(plan.slot_count, 6);
}
