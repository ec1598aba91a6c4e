use std::io::{Cursor, Write as _, repeat};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{read::MultiGzDecoder, write::GzEncoder};
use kperf_cluster::target::known_credentials;

use super::*;

const TOKEN: &str = "t0k3n-in-a-stream";
/// Filler text around a secret.
const LINE: &[u8] = b"GET /api/v1/namespaces/ns-0/pods?limit=500\n";

/// Reads through the guard until the end of the file or an error.
fn read(reader: impl Read) -> (Vec<u8>, Result<usize>) {
    known_credentials::register("the token", TOKEN);
    let mut file = SecretGuard::new(reader, "log", ScannerCache::default());
    let mut bytes = Vec::new();
    let result = file.read_to_end(&mut bytes);
    if result.is_err() {
        let again = file.read(&mut [0; 100]).unwrap_err();
        assert_eq!(again.kind(), ErrorKind::PermissionDenied);
    }
    (bytes, result)
}

fn log(length: usize) -> Vec<u8> {
    LINE.iter().copied().cycle().take(length).collect()
}

#[test]
fn read_fails_before_returning_secret_at_any_offset() {
    let block = BLOCK_BYTES as usize;
    let around_boundary = |end: usize| (end - TOKEN.len() - 1..=end + 1).step_by(3);
    for offset in [0, 1, 5 << 20]
        .into_iter()
        .chain(around_boundary(HOLDBACK_BYTES))
        .chain(around_boundary(block))
        .chain(around_boundary(2 * block - HOLDBACK_BYTES))
    {
        for secret in [TOKEN.to_owned(), STANDARD.encode(TOKEN)] {
            let text = [&log(offset), secret.as_bytes(), &log(block)].concat();
            let (bytes, result) = read(&*text);
            let error = result.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::PermissionDenied, "at {offset}");
            assert!(error.to_string().contains("`log` contains credentials"));
            assert!(
                bytes.len() <= offset && text.starts_with(&bytes),
                "at {offset}"
            );
        }
    }
}

#[test]
fn passes_files_without_secrets_unchanged() {
    for length in [
        0,
        1,
        HOLDBACK_BYTES,
        HOLDBACK_BYTES + 1,
        BLOCK_BYTES as usize,
        1 << 20,
    ] {
        let text = log(length);
        let (bytes, result) = read(&*text);
        assert_eq!(result.unwrap(), length);
        assert!(bytes == text, "{length} bytes");
    }
}

#[test]
fn detects_secret_in_decompressed_gzip() {
    let mut compressed = GzEncoder::new(Vec::new(), Default::default());
    for text in [&log(5 << 20), TOKEN.as_bytes(), LINE] {
        compressed.write_all(text).unwrap();
    }
    let compressed = compressed.finish().unwrap();
    let (bytes, result) = read(MultiGzDecoder::new(Cursor::new(compressed)));
    assert!(result.is_err() && bytes.len() <= 5 << 20);
}

#[test]
fn endless_input_uses_bounded_memory() {
    let mut file = SecretGuard::new(repeat(b' '), "log", ScannerCache::default());
    let mut buffer = vec![0; 1 << 20];
    for _ in 0..20 {
        file.read_exact(&mut buffer).unwrap();
    }
    let memory = file.block.capacity() + file.pending.capacity();
    assert!(memory <= 1 << 20, "{memory} bytes");
}
