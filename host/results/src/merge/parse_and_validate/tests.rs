use std::io::Write as _;

use flate2::{Compression, write::GzEncoder};

use super::*;

#[test]
fn detects_gzip_and_rejects_truncated_or_empty_input() {
    let compress = |text: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    };
    let compressed = compress(b"{\"a\": 1}");
    assert_eq!(*decompress(&compressed).unwrap(), *b"{\"a\": 1}");
    assert_eq!(*decompress(b"{}").unwrap(), *b"{}");
    let multi_member = [compressed.clone(), compress(b"{\"b\": 2}")].concat();
    assert_eq!(
        *decompress(&multi_member).unwrap(),
        *b"{\"a\": 1}{\"b\": 2}"
    );
    for len in 2..compressed.len() {
        let error = decompress(&compressed[..len]).unwrap_err();
        let is_expected = error.to_string().contains("truncated or corrupt gzip data");
        assert!(is_expected, "{len}: {error}");
    }
    for empty in [&b""[..], b" \n", &compress(b"\n")] {
        let error = parse_report(empty).unwrap_err().to_string();
        assert!(error.starts_with("the report is empty"), "{error}");
    }
}
