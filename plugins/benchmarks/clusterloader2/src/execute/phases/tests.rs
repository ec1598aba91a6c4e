use super::*;

#[test]
fn what_is_there_already_is_no_error() {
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
    assert_eq!(judge(&outcome(&[], 0)), None);
    let existing = |count| outcome(&[("http/409", "2"), ("already-exists", count)], 2);
    assert_eq!(judge(&existing("2")), None);
    assert_eq!(
        judge(&existing("1")).unwrap(),
        "1 of 5 operations failed: first"
    );
    let conflicts = outcome(&[("http/409", "2")], 2);
    assert!(judge(&conflicts).unwrap().starts_with("2 of 5"));
}
