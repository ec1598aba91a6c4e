use super::*;

const TEXT: &str = "a: ü\nb: \u{1f600}\n";

/// Encodes `text` in every supported encoding, with and without a BOM, and with both kinds of line endings.
fn saved(text: &str) -> Vec<Vec<u8>> {
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    };
    let windows = text.replace('\n', "\r\n");
    [text, &windows]
        .iter()
        .flat_map(|text| {
            let marked = format!("{BOM}{text}");
            [
                text.as_bytes().to_vec(),
                marked.clone().into_bytes(),
                utf16(text, u16::to_le_bytes),
                utf16(text, u16::to_be_bytes),
                utf16(&marked, u16::to_le_bytes),
                utf16(&marked, u16::to_be_bytes),
            ]
        })
        .collect()
}

#[test]
fn a_text_is_the_same_however_it_was_saved() {
    for bytes in saved(TEXT) {
        assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:x?}");
    }
    let old = TEXT.replace('\n', "\r");
    assert_eq!(decode(old.as_bytes()).as_deref(), Ok(TEXT));
    let empty = ["", "\u{feff}"].map(|text| decode(text.as_bytes()).unwrap().into_owned());
    assert_eq!(empty, ["", ""]);
}

#[test]
fn a_long_text_is_decoded_as_it_flows() {
    let long = TEXT.repeat(5_000);
    for bytes in saved(&long) {
        let mut text = String::new();
        // Read in small pieces, as from a pipe.
        let pieces = bytes.chunks(4097).fold(
            Box::new(std::io::empty()) as Box<dyn Read + Send>,
            |before, piece| Box::new(before.chain(piece)),
        );
        decoded(pieces).unwrap().read_to_string(&mut text).unwrap();
        assert!(text.replace("\r\n", "\n") == long, "{:x?}", &bytes[..8]);
    }
}

#[test]
fn what_is_no_text_flows_as_it_is() {
    for bytes in [
        &b"a line\n\xff\xe9\n"[..],
        b"A\0B\0\x01\0\x02\0",
        b"\xff\xfeA\0\x01\0",
        b"\0\0\0\0\x07",
        b"A",
        b"",
    ] {
        let mut read = Vec::new();
        decoded(bytes).unwrap().read_to_end(&mut read).unwrap();
        assert_eq!(read, bytes);
    }
}

#[test]
fn messages_name_the_cause_and_the_line() {
    for (bytes, says) in [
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
        assert!(error.contains(says), "{error}");
    }
}
