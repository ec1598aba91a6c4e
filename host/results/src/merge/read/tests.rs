use std::io::Write as _;

use flate2::{Compression, write::GzEncoder};

use super::*;

#[test]
fn gzip_and_plain_text_are_told_apart() {
    let pack = |text: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    };
    let packed = pack(b"{\"a\": 1}");
    assert_eq!(*unpacked(&packed).unwrap(), *b"{\"a\": 1}");
    assert_eq!(*unpacked(b"{}").unwrap(), *b"{}");
    let several = [packed.clone(), pack(b"{\"b\": 2}")].concat();
    assert_eq!(*unpacked(&several).unwrap(), *b"{\"a\": 1}{\"b\": 2}");
    for cut in 2..packed.len() {
        let error = unpacked(&packed[..cut]).unwrap_err();
        let is_named = error.to_string().contains("truncated or corrupt gzip data");
        assert!(is_named, "{cut}: {error}");
    }
    for empty in [&b""[..], b" \n", &pack(b"\n")] {
        let error = report(empty).unwrap_err().to_string();
        assert!(error.starts_with("the report is empty"), "{error}");
    }
}
