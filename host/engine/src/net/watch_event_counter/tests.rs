use super::*;

const ADDED: &str = r#"{"type":"ADDED","object":{"metadata":{"annotations":{"k8s.io/initial-events-end":"true"}}}}"#;
const BOOKMARK: &str = r#"{"type":"BOOKMARK","object":{"kind":"Pod","metadata":{"resourceVersion":"9","annotations":{"k8s.io/initial-events-end":"true"}}}}"#;
const PLAIN_BOOKMARK: &str =
    r#"{"type":"BOOKMARK","object":{"kind":"Pod","metadata":{"resourceVersion":"9"}}}"#;
const GONE: &str = r#"{"type":"ERROR","object":{"kind":"Status","code":410,"reason":"Expired"}}"#;

fn scan(content_type: &[u8], bytes: &[u8], chunk_size: usize) -> WatchScanner {
    let mut scanner = WatchScanner::new(content_type, true);
    for part in bytes.chunks(chunk_size) {
        scanner.consume(part);
    }
    scanner
}

#[test]
fn detects_event_type_when_it_is_the_last_key() {
    let bookmark = r#"{"object":{"metadata":{"annotations":{"k8s.io/initial-events-end":"true"},"name":"a-name-that-fills-the-head"}},"type":"BOOKMARK"}"#;
    let added = r#"{"object":{"metadata":{"annotations":{"k8s.io/initial-events-end":"true"},"name":"a-name-that-fills-the-head"}},"type":"ADDED"}"#;
    let gone = r#"{"object":{"kind":"Status","code":410,"reason":"Expired"},"type":"ERROR"}"#;
    for chunk_size in [1, 7, 4096] {
        let scanner = scan(b"", format!("{added}\n").as_bytes(), chunk_size);
        assert!(!scanner.is_initial_end());
        let scanner = scan(b"", format!("{added}\n{bookmark}\n").as_bytes(), chunk_size);
        assert!(scanner.is_initial_end());
        assert_eq!(scanner.events, 2);
        let scanner = scan(b"", format!("{gone}\n").as_bytes(), chunk_size);
        assert_eq!(scanner.error_status(), Some(410));
    }
}

#[test]
fn extracts_resource_version_from_each_event() {
    let object = [field(1, b"a"), field(6, b"812")].concat();
    let cbor = b"\xa2\x46object\xa1\x48metadata\xa1\x4fresourceVersion\x43812\x44type\x45ADDED";
    let custom = r#"{"type":"ADDED","object":{"metadata":{"annotations":{"a":"{\"resourceVersion\":\"1\"}"},"resourceVersion":"812"}}}"#;
    for (content_type, event) in [
        ("application/json", format!("{custom}\n").into_bytes()),
        (
            "application/vnd.kubernetes.protobuf;stream=watch",
            frame("MODIFIED", &field(1, &object)),
        ),
        ("application/cbor-seq", cbor.to_vec()),
    ] {
        let events = [event.as_slice(), &event].concat();
        for chunk_size in 1..events.len() {
            let mut scanner = scan(content_type.as_bytes(), &events, chunk_size);
            let versions: Vec<u64> = scanner
                .take_versions()
                .filter_map(|event| event.version)
                .collect();
            assert_eq!(versions, [812, 812], "{content_type}");
        }
    }
    // A bookmark is not an object change.
    let mut scanner = scan(b"", format!("{PLAIN_BOOKMARK}\n").as_bytes(), 9);
    assert_eq!(scanner.take_versions().count(), 0);
}

#[test]
fn counts_json_events_across_chunk_boundaries() {
    let text = format!("{ADDED}\n{ADDED}\n{PLAIN_BOOKMARK}\n{BOOKMARK}\n");
    for chunk_size in 1..text.len() {
        let scanner = scan(b"", text.as_bytes(), chunk_size);
        assert_eq!(scanner.events, 4, "chunks of {chunk_size}");
        assert!(scanner.is_initial_end(), "chunks of {chunk_size}");
    }
    let without = format!("{ADDED}\n{PLAIN_BOOKMARK}\n");
    assert!(!scan(b"", without.as_bytes(), 7).is_initial_end());
}

#[test]
fn extracts_status_code_from_error_event() {
    let text = format!("{ADDED}\n{GONE}\n");
    let scanner = scan(b"", text.as_bytes(), 5);
    assert_eq!(scanner.error_status(), Some(410));
    let scanner = scan(b"", b"{\"type\":\"ERROR\",]\n", 5);
    assert_eq!(scanner.error_status(), Some(0));
}

fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    assert!(bytes.len() < 128);
    [&[number << 3 | 2, bytes.len() as u8], bytes].concat()
}

fn frame(event_type: &str, object: &[u8]) -> Vec<u8> {
    let unknown = [b"k8s\0".as_slice(), &field(2, object)].concat();
    let event = [
        field(1, event_type.as_bytes()),
        field(2, &field(1, &unknown)),
    ]
    .concat();
    [(event.len() as u32).to_be_bytes().as_slice(), &event].concat()
}

#[test]
fn parses_cbor_events_with_any_key_order() {
    let end = b"\xa1\x48metadata\xa1\x4bannotations\xa1\x58\x19k8s.io/initial-events-end\x44true";
    let added = [
        b"\xd9\xd9\xf7\xa2\x46object\xd9\xd9\xf7".as_slice(),
        end,
        b"\x44type\x45ADDED",
    ]
    .concat();
    let bookmark = [
        b"\xd9\xd9\xf7\xa2\x44type\x48BOOKMARK\x46object".as_slice(),
        end,
    ]
    .concat();
    let gone = b"\xa2\x44type\x45ERROR\x46object\xa1\x44code\x19\x01\x9a";
    let stream = [added.as_slice(), &bookmark, gone].concat();
    for chunk_size in 1..stream.len() {
        let scanner = scan(b"application/cbor-seq", &stream, chunk_size);
        assert_eq!((scanner.events, scanner.error_status()), (3, Some(410)));
        assert!(scanner.is_initial_end());
    }
    assert!(!scan(b"application/cbor-seq", &added, 3).is_initial_end());
}

#[test]
fn parses_protobuf_watch_frames() {
    let content_type = b"application/vnd.kubernetes.protobuf;stream=watch";
    let status = [field(2, b"Failure"), vec![6 << 3, 0x9a, 0x03]].concat();
    let stream = [
        frame("ADDED", b"x k8s.io/initial-events-end x"),
        frame("BOOKMARK", b"k8s.io/initial-events-end"),
        frame("ERROR", &status),
    ]
    .concat();
    for chunk_size in 1..stream.len() {
        let scanner = scan(content_type, &stream, chunk_size);
        assert_eq!(scanner.events, 3);
        assert!(scanner.is_initial_end());
        assert_eq!(scanner.error_status(), Some(410));
    }
    let first = frame("ADDED", b"k8s.io/initial-events-end");
    assert!(!scan(content_type, &first, 3).is_initial_end());
    // Malicious lengths must cause neither a panic nor a large allocation.
    let scanner = scan(content_type, &[0xff; 4096], 11);
    assert_eq!(scanner.events, 0);
}

#[test]
fn last_version_includes_bookmarks_but_not_errors() {
    let object = |version: &[u8]| field(1, &field(6, version));
    let added = r#"{"type":"ADDED","object":{"metadata":{"resourceVersion":"8"}}}"#;
    let cbor = b"\xa2\x46object\xa1\x48metadata\xa1\x4fresourceVersion\x419\x44type\x48BOOKMARK";
    for (content_type, events) in [
        (
            "application/json",
            format!("{added}\n{PLAIN_BOOKMARK}\n{GONE}\n").into_bytes(),
        ),
        (
            "application/vnd.kubernetes.protobuf;stream=watch",
            [
                frame("ADDED", &object(b"8")),
                frame("BOOKMARK", &object(b"9")),
            ]
            .concat(),
        ),
        ("application/cbor-seq", cbor.to_vec()),
    ] {
        let mut scanner = WatchScanner::new(content_type.as_bytes(), false);
        scanner.track_last_version();
        events.chunks(7).for_each(|chunk| scanner.consume(chunk));
        assert_eq!(scanner.take_last_version(), Some(9), "{content_type}");
        assert_eq!(scanner.take_last_version(), None);
    }
}
