use super::*;

fn valid_batch() -> Batch {
    Batch {
        count: 2,
        template: vec![0, 1],
        path_len: vec![2, 0],
        body_len: vec![1, 3],
        arena: b"/xBCCC".to_vec(),
        deadline_ms: vec![0, 5],
        hold_ms: vec![7, 0],
        headers: vec![HeaderColumn {
            name: HeaderName::from_static("x-a"),
            values: vec![empty_header_value(), HeaderValue::from_static("1")],
        }],
        ..Batch::default()
    }
}

#[test]
fn rejects_inconsistent_batch_columns() {
    type Change = fn(&mut Batch);
    let cases: &[(Change, &str)] = &[
        (|_| {}, ""),
        (|batch| *batch = Batch::default(), ""),
        (
            |batch| batch.tag = vec![1],
            "`tag` has length 1; expected 0 or the request count (2)",
        ),
        (
            |batch| batch.deadline_ms = vec![1; 3],
            "`deadline-ms` has length 3; expected 0 or the request count (2)",
        ),
        (
            |batch| batch.headers[0].values.truncate(1),
            "`x-a` has length 1; expected 0 or the request count (2)",
        ),
        (
            |batch| batch.template = vec![0, 2],
            "refers to template 2, but the highest index is 1",
        ),
        (|batch| batch.arena.push(0), "`arena` has length 7"),
        (|batch| batch.arena.clear(), "`arena` has length 0"),
        (
            |batch| batch.body_len = vec![u32::MAX; 2],
            "add up to 8589934592",
        ),
        (|batch| batch.count = u32::MAX, "`template` has length 2"),
    ];
    for (change, expected) in cases {
        let mut batch = valid_batch();
        change(&mut batch);
        let message = batch
            .check_columns(2)
            .err()
            .map_or_else(String::new, |error| error.to_string());
        assert!(
            message.contains(expected) && message.is_empty() == expected.is_empty(),
            "expected {expected:?} in {message:?}"
        );
    }
    assert!(valid_batch().check_columns(0).is_err());
    assert!(valid_batch().check_limit(2).is_ok());
    let error = valid_batch().check_limit(1).unwrap_err().to_string();
    assert!(
        error.contains("the batch has 2 requests, but at most 1 were requested"),
        "{error}"
    );
}

#[test]
fn parses_valid_paths_and_rejects_invalid_paths() {
    let path = |text: &'static str| {
        let row = Row {
            index: 3,
            path: 1..1 + text.len(),
            ..valid_batch().row(0, 0)
        };
        parse_path(&row, &Bytes::from(format!("x{text}y")))
    };
    assert_eq!(path("/a?b=c").unwrap().as_str(), "/a?b=c");
    for (text, expected) in [
        ("a", "path of request 3, `a`, does not start"),
        ("/a b", "path of request 3, `/a b`, is invalid"),
    ] {
        let error = path(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn append_copies_all_per_request_columns() {
    let source = valid_batch();
    let rows: Vec<Row> = source.rows().collect();
    assert_eq!(source.bytes(&rows[0].path), b"/x");
    assert_eq!(source.bytes(&rows[1].body), b"CCC");
    let mut merged = Batch::default();
    for row in [0, 1, 0] {
        merged.append(&source, &rows[row], 7);
    }
    merged.check_columns(8).unwrap();
    assert_eq!(merged.template, [7; 3]);
    assert_eq!(merged.arena, b"/xBCCC/xB");
    assert_eq!(merged.deadline_ms, [0, 5, 0]);
    assert_eq!(merged.hold_ms, [7, 0, 7]);
    let headers = |index| merged.request_headers(index).count();
    assert_eq!([headers(0), headers(1), headers(2)], [0, 1, 0]);
    assert_eq!(merged.headers[0].values[1], "1");
}
