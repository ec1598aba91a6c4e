use super::*;

#[test]
fn removes_line_breaks_escapes_and_nul_across_chunks() {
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
        for split in 0..text.len() {
            let mut normalised = NormalisedText::default();
            normalised.push(&text.as_bytes()[..split]);
            normalised.push(&text.as_bytes()[split..]);
            assert_eq!(
                normalised.bytes(),
                b"s3cret-token",
                "{text:?}, split at {split}"
            );
        }
    }
}
