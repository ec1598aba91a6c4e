use std::io::Write as _;

use super::*;

const SMALL: Kind = Kind::new("a small file", 1);

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
    encoder.write_all(text).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn reads_gzip_and_utf16_files_transparently() {
    let utf16: Vec<u8> = "\u{feff}a: 1\r\n"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    for bytes in [b"a: 1\n".to_vec(), utf16.clone(), gzip(&utf16)] {
        assert_eq!(read_from(&*bytes, SMALL).unwrap(), "a: 1\n");
        let mut text = String::new();
        stream(&*bytes).unwrap().read_to_string(&mut text).unwrap();
        assert_eq!(text.trim_end(), "a: 1");
    }
}

#[test]
fn file_errors_name_path_and_cause() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.yaml");
    let large = vec![b' '; (1 << 20) + 1];
    for (bytes, expected) in [
        (&b""[..], "a.yaml: is empty"),
        (b"\r\n \n", "a.yaml: is empty"),
        (
            &large,
            "a.yaml: exceeds the limit of 1 MiB for a small file",
        ),
        (&gzip(&large), "a.yaml: exceeds the limit of 1 MiB"),
        (b"M\xfcller", "a.yaml: is not UTF-8 text: line 1"),
    ] {
        std::fs::write(&path, bytes).unwrap();
        let error = read(&path, SMALL).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    std::fs::write(&path, "").unwrap();
    assert_eq!(read(&path, SMALL.allow_empty()).unwrap(), "");
    let error = read(dir.path(), SMALL).unwrap_err().to_string();
    assert!(error.contains("is a directory, not a file"), "{error}");
    let error = read(&dir.path().join("b"), SMALL).unwrap_err();
    assert!(error.to_string().contains("b: cannot be read: No such"));
}
