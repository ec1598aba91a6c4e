use super::*;

#[test]
fn lines_of_another_stream_are_taken_out_of_an_object() {
    let object = "{\n  \"a\": [\n    1\n  ]\n}";
    let mixed = "{\n  \"a\": [\nwarning: slow\n{\"ts\":1}\n    1\n  ]\n}\nDone\n{\"c\":3}\n";
    let found = scan(mixed);
    assert_eq!(found.objects, [object, "{\"c\":3}"]);
    assert_eq!(found.check_whole(), Ok(()));
    for line in [r#"time="09:00" msg="a {b}""#, r#"W0302 no file "a": b"#] {
        assert_eq!(scan(&mixed.replace("warning: slow", line)), found, "{line}");
    }
    // Corrupt lines of the object itself are not skipped.
    for damaged in ["\"a\": [", "1 }", "x: \"y\"", "no line feed  \"b\": 2,"] {
        assert!(
            scan(&mixed.replace("warning: slow", damaged))
                .broken
                .is_some(),
            "{damaged}"
        );
    }
}

#[test]
fn objects_between_other_lines() {
    let text = "Starting\n{\"ts\":1}\n{\n  \"a\": {\n}\n}\nDone {\"no\":1}\n";
    let found = scan(text);
    assert_eq!(found.objects, ["{\"ts\":1}", "{\n  \"a\": {\n}\n}"]);
    assert_eq!(found.broken, None);
}

#[test]
fn cut_and_interleaved_are_told_apart() {
    assert!(scan("{\n\"a\": [1,\n").broken.unwrap().cut);
    assert!(!scan("{\n\"a\": [1,\nlog line\n2]}\n").broken.unwrap().cut);
    assert!(scan("{\n\"a\": [\n{\"ts\":1}\n").broken.unwrap().cut);
}

#[test]
fn an_object_on_the_line_of_an_error_is_found() {
    let found = scan("{\n\"a\": 1,\n{\"ts\":1}\n\"b\": 2\n}\n{\"c\":3}\n");
    assert_eq!(found.objects, ["{\"ts\":1}", "{\"c\":3}"]);
    assert!(!found.broken.unwrap().cut);
}

#[test]
fn neither_depth_nor_repetition_overwhelms() {
    // These inputs would take quadratic time if the scan restarted at each line.
    assert!(scan(&"{\"a\":".repeat(1_000_000)).broken.is_some());
    assert!(scan(&"{\"a\":\n".repeat(1_000_000)).broken.is_some());
    assert!(
        scan(&("{\"a\":\n".repeat(1_000_000) + "!"))
            .broken
            .is_some()
    );
    assert!(scan(&"{\n".repeat(1_000_000)).broken.is_some());
    assert!(scan(&"{\n!\n".repeat(1_000_000)).broken.is_some());
}
