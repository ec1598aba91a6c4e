use flate2::{Compression, write::GzEncoder};

use super::*;

fn member(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).unwrap();
    // kube-apiserver flushes before it closes a member.
    encoder.flush().unwrap();
    encoder.finish().unwrap()
}

fn decode<'a>(frames: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<u8>, GzipError> {
    let (mut gzip, mut decoded) = (GzipDecoder::new(true, 0), Vec::new());
    for frame in frames {
        gzip.decode(frame, |text| {
            decoded.extend_from_slice(text);
            true
        })?;
    }
    gzip.finish()?;
    assert_eq!(gzip.uncompressed_bytes(), decoded.len() as u64);
    Ok(decoded)
}

#[test]
fn decodes_members_split_at_any_byte() {
    let body = [member(b"first\n"), member(b""), member(b"third\n")].concat();
    for offset in 0..=body.len() {
        let (head, tail) = body.split_at(offset);
        assert_eq!(decode([head, tail]).unwrap(), b"first\nthird\n", "{offset}");
    }
}

#[test]
fn decodes_large_members_in_frames_of_any_size() {
    let numbers: Vec<u8> = (0..30_000_u32).flat_map(u32::to_le_bytes).collect();
    let repeated = vec![b'x'; 1 << 20];
    let body = [member(&numbers), member(&repeated), member(&numbers)].concat();
    let expected = [&numbers[..], &repeated, &numbers].concat();
    for size in [1, 1000, 1 << 14, body.len()] {
        assert!(decode(body.chunks(size)).unwrap() == expected, "{size}");
    }
}

#[test]
fn accepts_empty_body() {
    assert_eq!(decode([]), Ok(Vec::new()));
}

#[test]
fn detects_truncation_at_any_byte() {
    let first = member(b"first\n");
    let body = [first.clone(), member(b"second\n")].concat();
    for length in (1..body.len()).filter(|length| *length != first.len()) {
        assert_eq!(
            decode([&body[..length]]),
            Err(GzipError::Truncated),
            "{length}"
        );
    }
}

#[test]
fn detects_corruption_in_any_member() {
    let good = member(b"some text\n");
    // The magic number, the type of the first deflate block, the checksum and the length.
    for (offset, bits) in [
        (0, 0xff),
        (10, 0b110),
        (good.len() - 8, 1),
        (good.len() - 4, 1),
    ] {
        let mut bad = good.clone();
        bad[offset] = if offset == 10 {
            bad[offset] | bits
        } else {
            bad[offset] ^ bits
        };
        for members in [[&bad[..], &good], [&good, &bad]] {
            assert_eq!(decode(members), Err(GzipError::Corrupt), "{offset}");
        }
    }
}

#[test]
fn rejects_trailing_bytes() {
    let good = member(b"some text\n");
    for trailing in [&b"\0"[..], b"\n", b"<html>an error page</html>"] {
        assert!(decode([&good, trailing]).is_err(), "{trailing:?}");
    }
}

#[test]
fn skips_decoding_once_output_is_not_needed() {
    let body = member(&vec![b'x'; 10 << 20]);
    let (mut gzip, mut read) = (GzipDecoder::new(true, 0), 0);
    for frame in body.chunks(5000) {
        let result = gzip.decode(frame, |text| {
            read += text.len();
            read < 1000
        });
        assert_eq!(result, Ok(()));
    }
    assert_eq!(gzip.finish(), Ok(()));
    assert!((1000..2 << 20).contains(&read), "{read}");
    assert_eq!(gzip.decoded_bytes, None);
    assert_eq!(gzip.uncompressed_bytes(), 10 << 20);
}

#[test]
fn checks_gzip_magic_number_even_if_decoding_is_skipped() {
    let result = GzipDecoder::new(false, 0).decode(b"plain text", |_| true);
    assert_eq!(result, Err(GzipError::Corrupt));
}
