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
        messages: vec!["first".to_owned()],
        length_ns: 0,
        achieved_rate: 0.0,
        late: 0,
    };
    assert_eq!(judge(&outcome(&[], 0)), None);
    assert_eq!(judge(&outcome(&[("http/409", "2")], 2)), None);
    let of_both = outcome(&[("http/409", "2"), ("http/403", "1")], 3);
    assert_eq!(judge(&of_both).unwrap(), "1 of 5 operations failed: first");
    let over_a_quota = BulkOutcome {
        messages: vec!["Operation cannot be fulfilled on resourcequotas \"q\"".to_owned()],
        ..outcome(&[("http/409", "2")], 2)
    };
    assert!(judge(&over_a_quota).unwrap().starts_with("2 of 5"));
}
