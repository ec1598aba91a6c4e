use super::*;

#[test]
fn validation_failure_status_lists_api_group_kind_and_field_errors() {
    let status = Status::invalid(
        "apps",
        "Deployment",
        "x",
        &[
            FieldError::required("metadata.name", "name or generateName is required"),
            FieldError::forbidden("spec", "no"),
        ],
    );
    assert_eq!(
        status.message,
        "Deployment.apps \"x\" is invalid: [metadata.name: Required value: name or generateName is required, spec: Forbidden: no]"
    );
    assert_eq!(status.details["causes"][1]["field"], "spec");
    assert_eq!(status.details["group"], "apps");
}

#[test]
fn apply_conflict_message_matches_kube_apiserver() {
    let status = Status::apply_conflict(&[("alice".to_owned(), ".data.k".to_owned())]);
    assert_eq!(
        status.message,
        "Apply failed with 1 conflict: conflict with \"alice\": .data.k"
    );
}
