use super::*;

#[test]
fn empty_columns_are_zero_and_captures_are_cut_from_the_arena() {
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
    let all: Vec<_> = outcomes.iter().collect();
    assert_eq!(all.len(), 3);
    assert!(all[0].is_success() && !all[1].is_success() && !all[2].is_success());
    assert_eq!((all[1].status, all[1].failure), (None, Some("timeout")));
    assert_eq!(all[2].failure, Some("http"));
    assert_eq!(all[2].tag, 7);
    assert_eq!(all[0].captured, b"[1]");
    assert_eq!((all[0].value(0), all[0].value(1)), (1.into(), Value::Null));
    assert_eq!(all[1].captured, b"");
    // A length beyond the end of the arena must not panic, and returns the remaining bytes.
    assert_eq!(all[2].captured, b"[22]");
}
