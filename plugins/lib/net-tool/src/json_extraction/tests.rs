use super::*;

#[test]
fn skips_log_lines_interleaved_with_json_object() {
    let object = "{\n  \"a\": [\n    1\n  ]\n}";
    let mixed = "{\n  \"a\": [\nwarning: slow\n{\"ts\":1}\n    1\n  ]\n}\nDone\n{\"c\":3}\n";
    let scanned = scan(mixed);
    assert_eq!(scanned.objects, [object, "{\"c\":3}"]);
    assert_eq!(scanned.check_complete(), Ok(()));
    for line in [r#"time="09:00" msg="a {b}""#, r#"W0302 no file "a": b"#] {
        assert_eq!(
            scan(&mixed.replace("warning: slow", line)),
            scanned,
            "{line}"
        );
    }
    // Corrupt lines of the object itself are not skipped.
    for corrupt in ["\"a\": [", "1 }", "x: \"y\"", "no line feed  \"b\": 2,"] {
        assert!(
            scan(&mixed.replace("warning: slow", corrupt))
                .invalid
                .is_some(),
            "{corrupt}"
        );
    }
}

#[test]
fn finds_json_objects_between_other_lines() {
    let text = "Starting\n{\"ts\":1}\n{\n  \"a\": {\n}\n}\nDone {\"no\":1}\n";
    let scanned = scan(text);
    assert_eq!(scanned.objects, ["{\"ts\":1}", "{\n  \"a\": {\n}\n}"]);
    assert_eq!(scanned.invalid, None);
}

#[test]
fn distinguishes_truncated_from_malformed_json() {
    assert!(scan("{\n\"a\": [1,\n").invalid.unwrap().truncated);
    assert!(
        !scan("{\n\"a\": [1,\nlog line\n2]}\n")
            .invalid
            .unwrap()
            .truncated
    );
    assert!(scan("{\n\"a\": [\n{\"ts\":1}\n").invalid.unwrap().truncated);
}

#[test]
fn scan_resumes_after_json_error_and_finds_later_objects() {
    let scanned = scan("{\n\"a\": 1,\n{\"ts\":1}\n\"b\": 2\n}\n{\"c\":3}\n");
    assert_eq!(scanned.objects, ["{\"ts\":1}", "{\"c\":3}"]);
    assert!(!scanned.invalid.unwrap().truncated);
}

#[test]
fn scans_deeply_nested_and_repetitive_input_quickly() {
    // These inputs would take quadratic time if the scan restarted at each line.
    assert!(scan(&"{\"a\":".repeat(1_000_000)).invalid.is_some());
    assert!(scan(&"{\"a\":\n".repeat(1_000_000)).invalid.is_some());
    assert!(
        scan(&("{\"a\":\n".repeat(1_000_000) + "!"))
            .invalid
            .is_some()
    );
    assert!(scan(&"{\n".repeat(1_000_000)).invalid.is_some());
    assert!(scan(&"{\n!\n".repeat(1_000_000)).invalid.is_some());
}
