use super::*;

fn capture(pointers: &[&str]) -> Capture {
    let pointers: Vec<String> = pointers.iter().map(ToString::to_string).collect();
    Capture::new(&Rc::new(CapturePointers::parse(&pointers).unwrap()))
}

fn captured_json(capture: &Capture) -> String {
    let mut out = Vec::new();
    let length = capture.write(&mut out);
    assert_eq!(length, out.len());
    String::from_utf8(out).unwrap()
}

fn scan(pointers: &[&str], text: &str) -> String {
    let mut whole = capture(pointers);
    whole.consume(text.as_bytes());
    let whole = captured_json(&whole);
    let mut bytewise = capture(pointers);
    for byte in text.as_bytes().chunks(1) {
        bytewise.consume(byte);
    }
    assert_eq!(captured_json(&bytewise), whole);
    whole
}

const LIST: &str = r#"{"kind":"PodList","metadata":{"resourceVersion":"7","continue":"abc"},"items":[{"metadata":{"name":"a"}},{"metadata":{"name":"b/c","x~y":1}}]}"#;

#[test]
fn captures_values_by_json_pointer_and_null_if_missing() {
    assert_eq!(
        scan(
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
        scan(&["/metadata", "/metadata/continue"], LIST),
        r#"[{"continue":"abc","resourceVersion":"7"},"abc"]"#
    );
}

#[test]
fn captures_headers_and_scans_body_only_for_json_pointers() {
    let headers = |name: &str| (name == "etag").then(|| b"\"7\"".to_vec());
    let mut both = capture(&["header:etag", "/metadata/continue", "header:x"]);
    both.capture_headers(headers);
    both.consume(LIST.as_bytes());
    assert_eq!(captured_json(&both), r#"["\"7\"","abc",null]"#);
    let mut header = capture(&["header:etag"]);
    assert!(!header.is_reading());
    header.capture_headers(headers);
    header.consume(b"1");
    assert_eq!(captured_json(&header), r#"["\"7\""]"#);
}

#[test]
fn matches_serde_json_on_escapes_and_whitespace() {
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
        assert_eq!(scan(&[pointer], text), format!("[{expected}]"), "{pointer}");
    }
    let expected = pointers.map(|pointer| value.pointer(pointer).cloned());
    let expected = serde_json::to_string(&expected).unwrap();
    assert_eq!(scan(&pointers, text), expected);
}

#[test]
fn stops_scanning_once_all_pointers_are_resolved() {
    let start = LIST.find("items").unwrap() - 1;
    for pointers in [
        &["/metadata/continue", "/metadata/resourceVersion"][..],
        // This member is missing, which is known at the end of its parent object.
        &["/metadata/remainingItemCount"],
        &["/kind", "/metadata"],
    ] {
        let mut capture = capture(pointers);
        assert!(capture.is_reading());
        capture.consume(&LIST.as_bytes()[..start]);
        assert!(!capture.is_reading(), "{pointers:?}");
    }
}

#[test]
fn truncated_json_yields_values_before_the_truncation() {
    let truncated = &LIST[..LIST.len() - 30];
    assert_eq!(
        scan(
            &["/metadata/resourceVersion", "/items/1/metadata/x~0y"],
            truncated
        ),
        r#"["7",null]"#
    );
    assert_eq!(scan(&["/a"], "not json"), "[null]");
    assert_eq!(scan(&["/a"], ""), "[null]");
    assert_eq!(scan(&["/a"], "}]}"), "[null]");
    let deep = "[".repeat(100_000);
    assert_eq!(scan(&["/0/0"], &deep), "[null]");
}

#[test]
fn values_over_the_size_limit_become_null() {
    let large = "x".repeat(MAX_VALUE_BYTES);
    let text = format!(r#"{{"large":"{large}","list":["{large}"],"small":1}}"#);
    let pointers = ["/large", "/list", "/small"];
    assert_eq!(scan(&pointers, &text), "[null,null,1]");
    let half = "x".repeat(MAX_VALUE_BYTES / 2);
    let text = format!(r#"{{"a":"{half}","b":"{half}","c":2}}"#);
    let captured = scan(&["/a", "/b", "/c"], &text);
    assert_eq!(captured, format!(r#"["{half}",null,2]"#));
}

#[test]
fn rejects_pointer_without_leading_slash() {
    assert_eq!(
        CapturePointers::parse(&["metadata".to_owned()]).unwrap_err(),
        "metadata"
    );
}

#[test]
fn captures_metadata_of_protobuf_objects_and_lists() {
    let pointers = [
        "/metadata/resourceVersion",
        "/metadata/uid",
        "/metadata/creationTimestamp",
        "/metadata/namespace",
        "/spec/uid",
    ];
    // Both bodies are truncated after the metadata. The object has an empty namespace.
    let node =
        "k8s\0\x0a\x06\x12\x04Node\x12\x7f\x0a\x7d\x1a\x00\x2a\x01u\x32\x03812\x42\x02\x08\x3c";
    assert_eq!(
        scan(&pointers, node),
        r#"["812","u","1970-01-01T00:01:00Z",null,null]"#
    );
    let list = "k8s\0\x0a\x09\x12\x07PodList\x12\x7f\x0a\x07\x12\x0277\x1a\x01c";
    assert_eq!(scan(&pointers, list), r#"["77",null,null,null,null]"#);
    assert_eq!(scan(&["/metadata/continue"], list), r#"["c"]"#);
    assert_eq!(scan(&["/metadata/uid"], "kind: Node\n"), "[null]");
}

#[test]
fn list_selector_captures_from_first_matching_element() {
    let text =
        r#"{"c":[1,{"v":"a","k":"x"},{"v":"b","k":"y/z","p":[{"n":80}]},{"v":"c","k":"x"}],"d":2}"#;
    let pointers = [
        "/c/[k=x]/v",
        "/c/[k=y/z]/p/[n=80]",
        "/c/[k=no]",
        "/c/3/v",
        "/d",
    ];
    assert_eq!(scan(&pointers, text), r#"["a",{"n":80},null,"c",2]"#);
}
