use super::*;

const TEXT: &str = "a: ü\nb: \u{1f600}\n";

/// Encodes `text` in every supported encoding, and with both kinds of line endings.
fn encodings(text: &str) -> Vec<Vec<u8>> {
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    };
    let windows = text.replace('\n', "\r\n");
    [text, &windows]
        .iter()
        .flat_map(|text| {
            let with_bom = format!("\u{feff}{text}");
            [
                text.as_bytes().to_vec(),
                with_bom.clone().into_bytes(),
                utf16(&with_bom, u16::to_le_bytes),
                utf16(&with_bom, u16::to_be_bytes),
            ]
        })
        .collect()
}

#[test]
fn decodes_by_bom_or_as_utf8() {
    for bytes in encodings(TEXT) {
        assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:x?}");
    }
    let empty = ["", "\u{feff}"].map(|text| decode(text.as_bytes()).unwrap().into_owned());
    assert_eq!(empty, ["", ""]);
}

#[test]
fn decodes_long_streams_in_chunks() {
    let long = TEXT.repeat(5_000);
    for bytes in encodings(&long) {
        let mut text = String::new();
        // Read in small pieces, as from a pipe.
        let pieces = bytes.chunks(4097).fold(
            Box::new(std::io::empty()) as Box<dyn Read + Send>,
            |before, piece| Box::new(before.chain(piece)),
        );
        decoding_reader(pieces).read_to_string(&mut text).unwrap();
        assert!(text.replace("\r\n", "\n") == long, "{:x?}", &bytes[..8]);
    }
}

#[test]
fn stream_without_bom_is_unchanged() {
    for bytes in [
        &b"a line\n\xff\xe9\n"[..],
        b"A\0B\0\x01\0\x02\0",
        b"\0\0\0\0\x07",
        b"A",
        b"",
    ] {
        let mut read = Vec::new();
        decoding_reader(bytes).read_to_end(&mut read).unwrap();
        assert_eq!(read, bytes);
    }
}

#[test]
fn errors_name_line_and_remedy() {
    for (bytes, expected) in [
        (
            &b"a: 1\n# M\xfcller\n"[..],
            "UTF-8 text: line 2 has an invalid byte",
        ),
        (
            b"\xef\xbb\xbf\xef\xbf\xbd\r\n\r\n\xfc",
            "UTF-8 text: line 3 has an invalid byte",
        ),
        (b"a: \xc3", "UTF-8 text: line 1 has an invalid byte"),
        (
            b"\xff\xfea\0\n\0b",
            "UTF-16LE text: line 2 has an invalid byte",
        ),
        // UTF-16 without a BOM, and UTF-16 appended to UTF-8.
        (b"a\0:\0", "UTF-8 text: line 1 has a NUL byte"),
        (b"\0a\0:", "UTF-8 text: line 1 has a NUL byte"),
        (b"a: 1\nb\0:\0", "UTF-8 text: line 2 has a NUL byte"),
    ] {
        assert_eq!(
            decode(bytes).unwrap_err().to_string(),
            format!("is not {expected}; save the file as UTF-8")
        );
    }
}
