use super::*;

fn find(field: MetadataField, content_type: &str, body: &[u8]) -> Option<String> {
    let mut results = [1, 5, body.len()].map(|chunk_size| {
        let mut metadata = MetadataScanner::new(field, content_type.as_bytes());
        body.chunks(chunk_size.max(1))
            .for_each(|part| metadata.consume(part));
        metadata.value(field)
    });
    results.sort();
    assert_eq!(
        results[0], results[2],
        "the result must not depend on the chunk size"
    );
    results[0].take()
}

fn token(content_type: &str, page: &[u8]) -> Option<String> {
    find(MetadataField::Continue, content_type, page)
}

#[test]
fn finds_continue_token_in_every_format() {
    let long = "x".repeat(2 << 20);
    // Lists of custom kinds have their metadata last.
    let json = format!(r#"{{"items":[{{"data":"{long}"}}],"metadata":{{"continue":"abc"}}}}"#);
    let yaml = "items:\n- metadata:\n    continue: no\n  continue: no\nmetadata:\n  continue: abc\n  resourceVersion: \"1\"\n";
    // A list with the token, and a truncated item.
    let list = b"\x0a\x05\x1a\x03abc\x12\x7f";
    let protobuf = [b"k8s\0\x0a\x04\x0a\x02v1\x12\xff\x7f".as_slice(), list].concat();
    let cbor =
        b"\xd9\xd9\xf7\xa2\x45items\x81\xa1\x48continue\x42no\x48metadata\xa1\x48continue\x43abc";
    for (content_type, page) in [
        ("application/json", json.as_bytes()),
        ("application/yaml", yaml.as_bytes()),
        ("application/vnd.kubernetes.protobuf", &protobuf),
        ("application/cbor", cbor),
    ] {
        let found = token(content_type, page);
        assert_eq!(found.as_deref(), Some("abc"), "{content_type}");
        assert_eq!(token(content_type, b""), None);
    }
    let last = br#"{"metadata":{"continue":"","resourceVersion":"1"},"items":[]}"#;
    assert_eq!(token("application/json", last), None);
}

#[test]
fn finds_resource_version_in_every_format() {
    let json = br#"{"kind":"Pod","metadata":{"name":"a","resourceVersion":"812"}}"#;
    let yaml = b"kind: Pod\nmetadata:\n  name: a\n  resourceVersion: \"812\"\n";
    // A truncated object with a name, a resource version and a generation.
    let object = b"\x0a\x7f\x0a\x01a\x32\x03812\x38\x01";
    let protobuf = [b"k8s\0\x0a\x04\x0a\x02v1\x12\xff\x7f".as_slice(), object].concat();
    let cbor = b"\xd9\xd9\xf7\xa1\x48metadata\xa1\x4fresourceVersion\x43812";
    for (content_type, body) in [
        ("application/json", json.as_slice()),
        ("application/yaml", yaml),
        ("application/vnd.kubernetes.protobuf", &protobuf),
        ("application/cbor", cbor),
    ] {
        let found = find(MetadataField::ResourceVersion, content_type, body);
        assert_eq!(found.as_deref(), Some("812"), "{content_type}");
    }
    // The response to a DELETE is a Status.
    let status = br#"{"kind":"Status","metadata":{},"status":"Success"}"#;
    assert_eq!(
        find(MetadataField::ResourceVersion, "application/json", status),
        None
    );
}
