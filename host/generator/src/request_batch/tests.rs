use super::*;
use crate::template_validation::validate_all;

fn templates() -> Vec<Template> {
    let template = |headers| wit::Template {
        series: "s".to_owned(),
        method: "GET".to_owned(),
        path: "/".to_owned(),
        headers,
        body: Vec::new(),
        kind: String::new(),
        capture: Vec::new(),
        hints: Vec::new(),
    };
    let template_header = kperf_runtime::Label {
        key: "x-known".to_owned(),
        value: "1".to_owned(),
    };
    let templates = vec![template(Vec::new()), template(vec![template_header])];
    validate_all(templates, &Limits::default()).unwrap()
}

fn batch() -> wit::Batch {
    wit::Batch {
        count: 2,
        template: vec![0, 1],
        path_len: vec![2, 3],
        body_len: vec![0, 1],
        tag: vec![],
        arena: b"/a/bcX".to_vec(),
        extra: vec![],
        done: false,
    }
}

fn convert_modified(change: impl FnOnce(&mut wit::Batch)) -> Result<Batch, String> {
    let mut batch = batch();
    change(&mut batch);
    from_wit(batch, 2, &templates(), &Limits::default()).map_err(|MalformedBatch(reason)| reason)
}

fn column(name: &str, numbers: &[u64], text: &str) -> Column {
    Column {
        name: name.to_owned(),
        numbers: numbers.to_vec(),
        text: text.into(),
    }
}

#[test]
fn malformed_batch_errors_include_actual_sizes() {
    type Change = fn(&mut wit::Batch);
    let cases: &[(Change, &str)] = &[
        (
            |b| b.count = 1_000_000,
            "the batch has 1000000 requests, but at most 2 were requested",
        ),
        (
            |b| b.tag = vec![1],
            "`tag` has length 1; expected 0 or the request count (2)",
        ),
        (
            |b| b.arena.push(0),
            "length 7, but `path-len` and `body-len` add up to 6",
        ),
        (|b| b.arena[2] = b'x', "path of request 1"),
    ];
    for (change, expected) in cases {
        let error = convert_modified(change).unwrap_err();
        assert!(
            error.contains(expected),
            "expected {expected:?} in {error:?}"
        );
    }
    let small_limits = Limits {
        arena_bytes: 5,
        ..Limits::default()
    };
    let MalformedBatch(error) = from_wit(batch(), 2, &templates(), &small_limits).unwrap_err();
    assert!(error.contains("exceeds the limit of 5B"), "{error}");
}

#[test]
fn converts_per_request_deadlines_and_headers_from_wit_batch() {
    let batch = convert_modified(|batch| {
        batch.extra = vec![
            column("deadline-ms", &[0, 7], ""),
            column("header:If-Match", &[0, 3], "\"5\""),
            column("header:x-known", &[1, 0], "2"),
            column("header:x-empty", &[], ""),
        ];
    })
    .unwrap();
    assert_eq!(batch.deadline_ms, [0, 7]);
    let headers_at = |index| {
        let headers = batch.request_headers(index);
        headers
            .map(|(name, value)| format!("{name}={}", value.to_str().unwrap()))
            .collect::<Vec<_>>()
    };
    assert_eq!(headers_at(0), ["x-known=2"]);
    assert_eq!(headers_at(1), ["if-match=\"5\""]);
}

#[test]
fn rejects_unknown_invalid_and_reserved_extra_columns() {
    for (column, expected) in [
        (
            column("priority", &[1, 2], ""),
            "`priority` is not supported by this version of kperf-host; expected `deadline-ms`, `hold-ms` or `header:NAME`",
        ),
        (column("deadline-ms", &[1], ""), "has length 1; expected 0"),
        (column("deadline-ms", &[1, 2], "x"), "must not contain text"),
        (column("header:a b", &[], ""), "invalid header name"),
        (
            column("header:Impersonate-User", &[1, 1], "ab"),
            "reserved for kperf-host",
        ),
        (
            column("header:content-type", &[1, 1], "ab"),
            "only templates may set",
        ),
        (
            column("header:x-known", &[1, 1], "ab"),
            "request 1 that its template also sets",
        ),
        (column("header:x", &[1, 2], "ab"), "too short for request 1"),
        (
            column("header:x", &[u64::MAX, 2], "ab"),
            "too short for request 0",
        ),
        (column("header:x", &[1, 0], "ab"), "add up to 1"),
        (
            column("header:x", &[1, 1], "a\n"),
            "invalid header value for request 1",
        ),
    ] {
        let error = convert_modified(|batch| batch.extra = vec![column]).unwrap_err();
        assert!(
            error.contains(expected),
            "expected {expected:?} in {error:?}"
        );
    }
    let duplicate = column("header:x", &[1, 1], "ab");
    let error =
        convert_modified(|batch| batch.extra = vec![duplicate.clone(), duplicate]).unwrap_err();
    assert!(error.contains("more than once"), "{error}");
}

#[test]
fn outcomes_have_failure_column_only_if_requests_failed() {
    let outcomes = |failure| Outcomes {
        count: 2,
        failure,
        ..Outcomes::default()
    };
    assert!(outcomes_to_wit(outcomes(vec!["", ""])).extra.is_empty());
    let converted = outcomes_to_wit(outcomes(vec!["timeout", ""]));
    assert_eq!(converted.extra[0].numbers, [7, 0]);
    assert_eq!(converted.extra[0].text, b"timeout");
}

#[test]
fn validates_order_count_and_range_of_scheduled_send_times() {
    check_schedule(&[5, 5, 7], 3, Some(5)).unwrap();
    assert!(
        check_schedule(&[4], 1, Some(5))
            .unwrap_err()
            .contains("before")
    );
    assert!(
        check_schedule(&[6, 5], 2, None)
            .unwrap_err()
            .contains("time 1 is 5")
    );
    assert!(
        check_schedule(&[1, 2], 1, None)
            .unwrap_err()
            .contains("at most 1 were requested")
    );
    assert!(
        check_schedule(&[1 << 53], 1, None)
            .unwrap_err()
            .contains("2^53")
    );
}

#[test]
fn requests_have_a_user_exactly_if_their_template_declares_it() {
    let mut templates = templates();
    templates[0].needs_user = true;
    for (lengths, text, is_valid) in [
        ([1, 0], "a", true),
        ([1, 1], "ab", false),
        ([0, 0], "", false),
        ([1, 0], " ", false),
    ] {
        let mut batch = batch();
        batch.extra.push(Column {
            name: "header:impersonate-user".to_owned(),
            numbers: lengths.into(),
            text: text.into(),
        });
        assert_eq!(
            from_wit(batch, 2, &templates, &Limits::default()).is_ok(),
            is_valid,
            "{text:?}"
        );
    }
    assert!(from_wit(batch(), 2, &templates, &Limits::default()).is_err());
}
