use std::io::{Cursor, Write as _, repeat};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{read::MultiGzDecoder, write::GzEncoder};
use kperf_cluster::target::secrets;

use super::*;

const TOKEN: &str = "t0k3n-in-a-stream";
/// Filler text around a secret.
const LINE: &[u8] = b"GET /api/v1/namespaces/ns-0/pods?limit=500\n";

/// Reads through the guard until the end of the file or an error.
fn read(from: impl Read) -> (Vec<u8>, Result<usize>) {
    secrets::note("the token", TOKEN);
    let mut file = Guarded::new(from, "log");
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
fn nothing_of_a_secret_comes_out_wherever_it_stands() {
    let block = BLOCK_BYTES as usize;
    let around_the_end = |end: usize| (end - TOKEN.len() - 1..=end + 1).step_by(3);
    for at in [0, 1, 5 << 20]
        .into_iter()
        .chain(around_the_end(HELD_BYTES))
        .chain(around_the_end(block))
        .chain(around_the_end(2 * block - HELD_BYTES))
    {
        for secret in [TOKEN.to_owned(), STANDARD.encode(TOKEN)] {
            let text = [&log(at), secret.as_bytes(), &log(block)].concat();
            let (bytes, result) = read(&*text);
            let refused = result.unwrap_err();
            assert_eq!(refused.kind(), ErrorKind::PermissionDenied, "at {at}");
            assert!(refused.to_string().contains("`log` contains credentials"));
            assert!(bytes.len() <= at && text.starts_with(&bytes), "at {at}");
        }
    }
}

#[test]
fn other_files_come_out_whole() {
    for length in [
        0,
        1,
        HELD_BYTES,
        HELD_BYTES + 1,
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
fn what_gzip_has_compressed_is_looked_at_as_it_comes_out() {
    let mut compressed = GzEncoder::new(Vec::new(), Default::default());
    for text in [&log(5 << 20), TOKEN.as_bytes(), LINE] {
        compressed.write_all(text).unwrap();
    }
    let compressed = compressed.finish().unwrap();
    let (bytes, result) = read(MultiGzDecoder::new(Cursor::new(compressed)));
    assert!(result.is_err() && bytes.len() <= 5 << 20);
}

#[test]
fn a_file_without_end_takes_no_more_memory() {
    let mut file = Guarded::new(repeat(b' '), "log");
    let mut page = vec![0; 1 << 20];
    for _ in 0..20 {
        file.read_exact(&mut page).unwrap();
    }
    let memory = file.block.capacity() + file.held.capacity();
    assert!(memory <= 1 << 20, "{memory} bytes");
}
