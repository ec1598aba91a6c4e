use super::*;

#[test]
fn a_word_is_the_same_however_it_is_broken() {
    for text in [
        "s3cret-token",
        "s3cret\n    -token",
        "s3cret\r\n-tok\r\n\ten",
        r"s3cret\n  -token",
        r"s3cret\\r\\n-token",
        "s3cret\\\n   -token",
        r"s3cret\-token",
        "s\x003\0c\0r\0e\0t\0\r\0\n\0 \0-\0t\0o\0k\0e\0n\0",
    ] {
        for at in 0..text.len() {
            let mut plain = Plain::default();
            plain.push(&text.as_bytes()[..at]);
            plain.push(&text.as_bytes()[at..]);
            assert_eq!(plain.bytes(), b"s3cret-token", "{text:?}, split at {at}");
        }
    }
}
