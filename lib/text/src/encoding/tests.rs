use super::*;

const TEXT: &str = "a: ü\nb: \u{1f600}\n";

/// Encodes `text` in every supported encoding, with and without a BOM, and with both kinds of line endings.
fn encodings(text: &str) -> Vec<Vec<u8>> {
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    };
    let windows = text.replace('\n', "\r\n");
    [text, &windows]
        .iter()
        .flat_map(|text| {
            let with_bom = format!("{BOM}{text}");
            [
                text.as_bytes().to_vec(),
                with_bom.clone().into_bytes(),
                utf16(text, u16::to_le_bytes),
                utf16(text, u16::to_be_bytes),
                utf16(&with_bom, u16::to_le_bytes),
                utf16(&with_bom, u16::to_be_bytes),
            ]
        })
        .collect()
}

#[test]
fn decodes_utf8_and_utf16_with_any_bom_or_line_ending() {
    for bytes in encodings(TEXT) {
        assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:x?}");
    }
    let cr_only = TEXT.replace('\n', "\r");
    assert_eq!(decode(cr_only.as_bytes()).as_deref(), Ok(TEXT));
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
        decoding_reader(pieces)
            .unwrap()
            .read_to_string(&mut text)
            .unwrap();
        assert!(text.replace("\r\n", "\n") == long, "{:x?}", &bytes[..8]);
    }
}

#[test]
fn stream_passes_non_text_bytes_through_unchanged() {
    for bytes in [
        &b"a line\n\xff\xe9\n"[..],
        b"A\0B\0\x01\0\x02\0",
        b"\xff\xfeA\0\x01\0",
        b"\0\0\0\0\x07",
        b"A",
        b"",
    ] {
        let mut read = Vec::new();
        decoding_reader(bytes)
            .unwrap()
            .read_to_end(&mut read)
            .unwrap();
        assert_eq!(read, bytes);
    }
}

#[test]
fn encoding_errors_name_cause_and_line() {
    for (bytes, expected) in [
        (
            &b"a: 1\n# M\xfcller\n"[..],
            "is not UTF-8: byte 0xfc in line 2 looks like Latin-1; save the file as UTF-8",
        ),
        (
            b"# \x83\x65\x83\x58\x83\x67 \x83\x89\n",
            "is not UTF-8: byte 0x83 in line 1",
        ),
        (
            b"a: \xc3",
            "is truncated: it ends in the middle of a character",
        ),
        (b"\xff\xfea\0b", "is UTF-16, but truncated or corrupt"),
        (b"a: 1\nb\0:\0", "is not a text file: byte 0x00 in line 2"),
        (
            b"\x7fELF\x02\x01\xff",
            "is not a text file: byte 0x02 in line 1",
        ),
    ] {
        let error = decode(bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
