use super::*;

#[test]
fn decodes_outcome_columns_and_captures() {
    let outcomes = Outcomes::new(wit::Outcomes {
        count: 3,
        tag: vec![5, 6, 7],
        template: vec![],
        status: vec![201, 0, 404],
        service_ns: vec![],
        size: vec![],
        capture_len: vec![3, 0, 9],
        arena: b"[1][22]".to_vec(),
        extra: vec![
            wit::Column {
                name: "later".to_owned(),
                numbers: vec![1, 2, 3],
                text: vec![],
            },
            wit::Column {
                name: "failure".to_owned(),
                numbers: vec![0, 7, 4],
                text: b"timeouthttp".to_vec(),
            },
        ],
    });
    let decoded: Vec<_> = outcomes.iter().collect();
    assert_eq!(decoded.len(), 3);
    assert!(decoded[0].is_success() && !decoded[1].is_success() && !decoded[2].is_success());
    assert_eq!(
        (decoded[1].status, decoded[1].failure),
        (None, Some("timeout"))
    );
    assert_eq!(decoded[2].failure, Some("http"));
    assert_eq!(decoded[2].tag, 7);
    assert_eq!(decoded[0].captured, b"[1]");
    assert_eq!(
        (decoded[0].value(0), decoded[0].value(1)),
        (1.into(), Value::Null)
    );
    assert_eq!(decoded[1].captured, b"");
    // A length beyond the end of the arena must not panic, and returns the remaining bytes.
    assert_eq!(decoded[2].captured, b"[22]");
}
