use super::*;

#[test]
fn finds_nested_cbor_values_after_tags_and_siblings() {
    // {"a": [1, 2], "b": {"c": "x"}}
    let value = b"\xd9\xd9\xf7\xa2\x41a\x82\x01\x02\x41b\xd9\xd9\xf7\xa1\x41c\x41x";
    assert_eq!(
        find(value, &["b", "c"]).and_then(text),
        Some(b"x".as_slice())
    );
    assert_eq!(find(value, &["a", "c"]), None);
    assert_eq!(
        value_len(&[value.as_slice(), b"\x01"].concat()),
        Some(value.len())
    );
    for end in 0..value.len() {
        assert_eq!(value_len(&value[..end]), None);
    }
    // A declared length that exceeds any body.
    assert_eq!(value_len(b"\x5b\xff\xff\xff\xff\xff\xff\xff\xff"), None);
}
