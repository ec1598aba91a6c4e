use super::*;

#[test]
fn already_exists_errors_do_not_fail_the_step() {
    let outcome = |errors: &[(&str, &str)], failed| BulkOutcome {
        actions: 5,
        succeeded: 5 - failed,
        failed,
        errors: errors
            .iter()
            .map(|(key, value)| Label {
                key: (*key).to_owned(),
                value: (*value).to_owned(),
            })
            .collect(),
        messages: vec!["first".to_owned(), "second".to_owned()],
        length_ns: 0,
        achieved_rate: 0.0,
        late: 0,
    };
    assert_eq!(failure_message(&outcome(&[], 0)), None);
    let existing = |count| outcome(&[("http/409", "2"), ("already-exists", count)], 2);
    assert_eq!(failure_message(&existing("2")), None);
    assert_eq!(
        failure_message(&existing("1")).unwrap(),
        "1 of 5 operations failed: first"
    );
    let conflicts = outcome(&[("http/409", "2")], 2);
    assert!(failure_message(&conflicts).unwrap().starts_with("2 of 5"));
}
