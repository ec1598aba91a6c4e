use http::HeaderValue;

use super::*;

fn origin() -> Origin {
    Origin {
        scheme: http::uri::Scheme::HTTPS,
        authority: "h:6443".parse().unwrap(),
    }
}

/// All fields of a block, read with [`FieldReader`].
fn fields(block: &[u8]) -> Vec<(String, String)> {
    let text = |text: HeaderString| String::from_utf8(text.decode().unwrap().into_owned()).unwrap();
    let mut fields = FieldReader::new(block).unwrap();
    let mut out = Vec::new();
    while let Some(field) = fields.next().unwrap() {
        out.push((text(field.name), text(field.value)));
    }
    out
}

#[test]
fn request_headers_round_trip() {
    let mut headers = HeaderMap::new();
    headers.insert(header::ACCEPT, HeaderValue::from_static("application/json"));
    let mut token = HeaderValue::from_str(&format!("Bearer {}", "t".repeat(300))).unwrap();
    token.set_sensitive(true);
    headers.insert(header::AUTHORIZATION, token);
    headers.insert("x-mine", HeaderValue::from_static("1"));
    for method in [Method::GET, Method::POST, Method::PATCH] {
        let head = RequestHead::new(&origin(), &method, &headers);
        let mut block = vec![NO_DYNAMIC_TABLE];
        head.put(&mut block, b"/api/v1/pods?limit=5", 1234);
        let expected: Vec<(String, String)> = [
            (":method", method.as_str()),
            (":scheme", "https"),
            (":authority", "h:6443"),
            (":path", "/api/v1/pods?limit=5"),
            ("accept", "application/json"),
            ("authorization", &format!("Bearer {}", "t".repeat(300))),
            ("x-mine", "1"),
            ("content-length", "1234"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
        assert_eq!(fields(&block), expected);
        let extra = (
            HeaderName::from_static("if-match"),
            HeaderValue::from_static("\"5\""),
        );
        let mut with_extra = vec![NO_DYNAMIC_TABLE];
        head.with_headers(&[extra]).put(&mut with_extra, b"/", 0);
        let last = ("if-match".to_owned(), "\"5\"".to_owned());
        assert_eq!(fields(&with_extra).last(), Some(&last));
        let secret = block.iter().position(|&byte| byte == 0x1f).unwrap();
        // The index of `authorization`, 23, is split into 15 in the first byte and the remainder in the second. The
        // first byte also marks the field as "never indexed".
        assert_eq!(block[secret + 1], 23 - 15);
    }
}

/// The first response of RFC 7541, appendix C.6.1, and the same with `content-length`.
#[test]
fn parses_huffman_encoded_response() {
    let mut block = vec![
        0x48, 0x82, 0x64, 0x02, 0x58, 0x85, 0xae, 0xc3, 0x77, 0x1a, 0x4b, 0x61, 0x96, 0xd0, 0x7a,
        0xbe, 0x94, 0x10, 0x54, 0xd4, 0x44, 0xa8, 0x20, 0x05, 0x95, 0x04, 0x0b, 0x81, 0x66, 0xe0,
        0x82, 0xa6, 0x2d, 0x1b, 0xff,
    ];
    let response = ResponseHead::parse(&block).unwrap();
    assert_eq!((response.status, response.content_length), (302, None));
    assert_eq!(response.header("cache-control").unwrap(), b"private");
    assert_eq!(
        response.header("date").unwrap(),
        b"Mon, 21 Oct 2013 20:13:21 GMT"
    );
    assert_eq!(response.header("retry-after"), None);
    put_literal(&mut block, NOT_INDEXED, CONTENT_LENGTH, b"70000");
    assert_eq!(
        ResponseHead::parse(&block).unwrap().content_length,
        Some(70_000)
    );
    put_literal(&mut block, NOT_INDEXED, CONTENT_LENGTH, b"70001");
    assert!(
        ResponseHead::parse(&block).is_err(),
        "conflicting content-length values"
    );
}

#[test]
fn rejects_malformed_header_blocks() {
    for (block, case) in [
        (&[][..], "no status"),
        (&[0x0f, 0x0d, 0x01, b'1'], "first field is not the status"),
        (&[0xbe], "dynamic table entry"),
        (&[0x80], "index zero"),
        (
            &[0x88, 0x20],
            "table size update in the middle of the block",
        ),
        (&[0x3f, 0x01, 0x88], "non-zero table size"),
        (&[0x48, 0x03, b'2', b'0'], "string longer than the block"),
        (&[0x48, 0x02, b'2', b'0'], "two-digit status"),
        (&[0x48, 0x03, b'2', b'x', b'0'], "non-numeric status"),
        (
            &[0x48, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff],
            "unterminated integer",
        ),
        (
            &[0x88, 0x0f, 0x0d, 0x01, b'x'],
            "non-numeric content-length",
        ),
    ] {
        assert!(ResponseHead::parse(block).is_err(), "{case}");
    }
    assert_eq!(ResponseHead::parse(&[0x20, 0x88]).unwrap().status, 200);
}

#[test]
fn finds_content_length_in_any_hpack_representation() {
    assert_eq!(
        huffman::decode(HUFFMAN_CONTENT_LENGTH).unwrap(),
        b"content-length"
    );
    let encoded = [&[0x00, 0x80 | 10][..], HUFFMAN_CONTENT_LENGTH].concat();
    let plain = [&[0x00, 14][..], b"content-length"].concat();
    // `302` in Huffman code, and in plain text.
    for value in [&[0x82, 0x64, 0x02][..], &[3, b'3', b'0', b'2']] {
        for name in [&encoded[..], &plain, &[0x0f, 13]] {
            let block = [&[0x88][..], name, value].concat();
            let response = ResponseHead::parse(&block).unwrap();
            assert_eq!(response.content_length, Some(302), "{block:x?}");
        }
    }
    for value in [&[2, b'+', b'5'][..], &[0], &[21; 22]] {
        let block = [&[0x88, 0x0f, 13][..], value].concat();
        assert!(ResponseHead::parse(&block).is_err(), "{value:?}");
    }
}

#[test]
fn detects_gzip_content_encoding_in_any_hpack_representation() {
    assert_eq!(
        huffman::decode(HUFFMAN_CONTENT_ENCODING).unwrap(),
        b"content-encoding"
    );
    let encoded = [&[0x00, 0x80 | 11][..], HUFFMAN_CONTENT_ENCODING].concat();
    let plain = [&[0x00, 16][..], b"content-encoding"].concat();
    // `gzip` in plain text and in Huffman code, and another encoding.
    for (value, is_gzip) in [
        (&b"\x04gzip"[..], true),
        (&[0x83, 0x9b, 0xd9, 0xab], true),
        (b"\x02br", false),
    ] {
        for name in [&encoded[..], &plain, &[0x0f, 11]] {
            let block = [&[0x88][..], name, value].concat();
            let response = ResponseHead::parse(&block).unwrap();
            assert_eq!(response.is_gzip, is_gzip, "{block:x?}");
        }
    }
}

#[test]
fn random_header_blocks_do_not_panic() {
    let mut state = 1_u64;
    for _ in 0..20_000 {
        let block: Vec<u8> = (0..state % 40)
            .map(|_| {
                state = state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1);
                (state >> 33) as u8
            })
            .collect();
        state = state.wrapping_add(1);
        if let Ok(response) = ResponseHead::parse(&block) {
            let _ = response.header("date");
        }
        let _ = validate(&block);
    }
}

#[test]
fn formats_integers_as_decimal() {
    for number in [0, 7, 10, 65_536, usize::MAX] {
        assert_eq!(decimal(number, &mut [0; 20]), number.to_string().as_bytes());
    }
}

#[test]
fn finds_content_type_in_any_hpack_representation() {
    let encoded = |text: &[u8]| [&[0x80 | text.len() as u8], text].concat();
    let plain = |text: &[u8]| [&[text.len() as u8], text].concat();
    let names = [
        vec![0x0f, 16],
        [vec![0], encoded(HUFFMAN_CONTENT_TYPE)].concat(),
        [vec![0], plain(b"content-type")].concat(),
    ];
    assert_eq!(
        huffman::decode(HUFFMAN_CONTENT_TYPE).unwrap(),
        b"content-type"
    );
    for name in names {
        for text in [HUFFMAN_JSON, HUFFMAN_PROTOBUF, HUFFMAN_CONTENT_LENGTH] {
            let decoded = huffman::decode(text).unwrap();
            for value in [encoded(text), plain(&decoded)] {
                let block = [&[0x88][..], &name, &value].concat();
                let response = ResponseHead::parse(&block).unwrap();
                assert_eq!(response.content_type().unwrap(), decoded);
            }
        }
    }
    assert_eq!(ResponseHead::parse(&[0x88]).unwrap().content_type(), None);
}
