use super::*;

fn tagged(number: u8, bytes: &[u8]) -> Vec<u8> {
    [
        &[number << 3 | 2, u8::try_from(bytes.len()).unwrap()][..],
        bytes,
    ]
    .concat()
}

fn envelope(version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
    let meta = [tagged(1, version.as_bytes()), tagged(2, kind.as_bytes())].concat();
    [
        b"k8s\0".to_vec(),
        tagged(1, &meta),
        tagged(2, raw),
        tagged(3, b""),
        tagged(4, b""),
    ]
    .concat()
}

#[test]
fn decodes_config_map() {
    let metadata = [tagged(1, b"a"), tagged(2, b""), tagged(8, b"")].concat();
    let data = [tagged(1, b"k"), tagged(2, b"v")].concat();
    let body = envelope(
        "v1",
        "ConfigMap",
        &[tagged(1, &metadata), tagged(2, &data)].concat(),
    );
    assert_eq!(
        decode(&body),
        Ok(
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"k": "v"}})
        )
    );
}

#[test]
fn rejects_unknown_kinds_fields_and_malformed_input() {
    assert_eq!(
        decode(&envelope("v1", "Gadget", b"")),
        Err(DecodeError::Unsupported)
    );
    assert_eq!(
        decode(&envelope("v1", "ConfigMap", &tagged(9, b"x"))),
        Err(DecodeError::Unsupported)
    );
    let valid = envelope("v1", "ConfigMap", &tagged(1, &tagged(1, b"a")));
    for end in 0..valid.len() {
        // A truncated message must lead to an error or a smaller object, never to a panic.
        let _ = decode(valid.get(..end).unwrap());
    }
    for bytes in [
        &b""[..],
        b"{}",
        b"k8s\0\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff",
        b"k8s\0\x0a\x7f",
    ] {
        assert_eq!(decode(bytes), Err(DecodeError::Malformed), "{bytes:?}");
    }
}
