use super::*;

fn capture(pointers: &[&str]) -> Capture {
    let pointers: Vec<String> = pointers.iter().map(ToString::to_string).collect();
    Capture::new(&Rc::new(Pointers::parse(&pointers).unwrap()))
}

fn written(capture: &Capture) -> String {
    let mut out = Vec::new();
    let length = capture.write(&mut out);
    assert_eq!(length, out.len());
    String::from_utf8(out).unwrap()
}

fn read(pointers: &[&str], text: &str) -> String {
    let mut whole = capture(pointers);
    whole.take(text.as_bytes());
    let whole = written(&whole);
    let mut bytewise = capture(pointers);
    for byte in text.as_bytes().chunks(1) {
        bytewise.take(byte);
    }
    assert_eq!(written(&bytewise), whole);
    whole
}

const LIST: &str = r#"{"kind":"PodList","metadata":{"resourceVersion":"7","continue":"abc"},"items":[{"metadata":{"name":"a"}},{"metadata":{"name":"b/c","x~y":1}}]}"#;

#[test]
fn values_are_found_and_missing_ones_are_null() {
    assert_eq!(
        read(
            &[
                "/metadata/continue",
                "/nope",
                "/items/1/metadata/name",
                "/items/1/metadata/x~0y"
            ],
            LIST
        ),
        r#"["abc",null,"b/c",1]"#
    );
    assert_eq!(
        read(&["/metadata", "/metadata/continue"], LIST),
        r#"[{"continue":"abc","resourceVersion":"7"},"abc"]"#
    );
}

#[test]
fn headers_stand_among_the_values_and_the_body_is_read_for_the_others_alone() {
    let headers = |name: &str| (name == "etag").then(|| b"\"7\"".to_vec());
    let mut both = capture(&["header:etag", "/metadata/continue", "header:x"]);
    both.take_headers(headers);
    both.take(LIST.as_bytes());
    assert_eq!(written(&both), r#"["\"7\"","abc",null]"#);
    let mut header = capture(&["header:etag"]);
    assert!(!header.is_reading());
    header.take_headers(headers);
    header.take(b"1");
    assert_eq!(written(&header), r#"["\"7\""]"#);
}

#[test]
fn every_value_is_found_however_it_is_written() {
    let text = r#" { "a\"}\\" : [ -1.5e3 , "]\\\"," , { } , [[], {"b/": null}], true ] ,
            "\u0061": {"": "\u00e9\\"} , "n":0} "#;
    let value: Value = serde_json::from_str(text).unwrap();
    let pointers = [
        "",
        "/a\"}\\",
        "/a\"}\\/0",
        "/a\"}\\/1",
        "/a\"}\\/2",
        "/a\"}\\/3/1/b~1",
        "/a\"}\\/4",
        "/a\"}\\/5",
        "/a/",
        "/a",
        "/n",
        "/n/x",
    ];
    for pointer in pointers {
        let expected = value.pointer(pointer).unwrap_or(&Value::Null);
        assert_eq!(read(&[pointer], text), format!("[{expected}]"), "{pointer}");
    }
    let expected = pointers.map(|pointer| value.pointer(pointer).cloned());
    let expected = serde_json::to_string(&expected).unwrap();
    assert_eq!(read(&pointers, text), expected);
}

#[test]
fn a_text_is_read_no_further_than_needed() {
    let start = LIST.find("items").unwrap() - 1;
    for pointers in [
        &["/metadata/continue", "/metadata/resourceVersion"][..],
        // This member is missing, which is known at the end of its parent object.
        &["/metadata/remainingItemCount"],
        &["/kind", "/metadata"],
    ] {
        let mut capture = capture(pointers);
        assert!(capture.is_reading());
        capture.take(&LIST.as_bytes()[..start]);
        assert!(!capture.is_reading(), "{pointers:?}");
    }
}

#[test]
fn a_cut_off_text_gives_what_came_before_the_cut() {
    let cut = &LIST[..LIST.len() - 30];
    assert_eq!(
        read(
            &["/metadata/resourceVersion", "/items/1/metadata/x~0y"],
            cut
        ),
        r#"["7",null]"#
    );
    assert_eq!(read(&["/a"], "not json"), "[null]");
    assert_eq!(read(&["/a"], ""), "[null]");
    assert_eq!(read(&["/a"], "}]}"), "[null]");
    let deep = "[".repeat(100_000);
    assert_eq!(read(&["/0/0"], &deep), "[null]");
}

#[test]
fn little_is_kept_of_large_values() {
    let large = "x".repeat(MAX_VALUE_BYTES);
    let text = format!(r#"{{"large":"{large}","list":["{large}"],"small":1}}"#);
    let pointers = ["/large", "/list", "/small"];
    assert_eq!(read(&pointers, &text), "[null,null,1]");
    let half = "x".repeat(MAX_VALUE_BYTES / 2);
    let text = format!(r#"{{"a":"{half}","b":"{half}","c":2}}"#);
    let found = read(&["/a", "/b", "/c"], &text);
    assert_eq!(found, format!(r#"["{half}",null,2]"#));
}

#[test]
fn a_pointer_must_start_with_a_slash() {
    assert_eq!(
        Pointers::parse(&["metadata".to_owned()]).unwrap_err(),
        "metadata"
    );
}
