use super::*;

/// Examples from RFC 7541, appendices C.4 and C.6.
#[test]
fn decodes_rfc_7541_examples() {
    for (encoded, text) in [
        (
            &[
                0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff,
            ][..],
            "www.example.com",
        ),
        (&[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf], "no-cache"),
        (&[0x64, 0x02], "302"),
        (&[0x64, 0x0e, 0xff], "307"),
        (
            &[
                0xd0, 0x7a, 0xbe, 0x94, 0x10, 0x54, 0xd4, 0x44, 0xa8, 0x20, 0x05, 0x95, 0x04, 0x0b,
                0x81, 0x66, 0xe0, 0x82, 0xa6, 0x2d, 0x1b, 0xff,
            ],
            "Mon, 21 Oct 2013 20:13:21 GMT",
        ),
        (&[], ""),
    ] {
        assert_eq!(decode(encoded).as_deref(), Some(text.as_bytes()), "{text}");
    }
}

#[test]
fn decodes_every_huffman_symbol() {
    // Kraft's equality: the lengths form a complete prefix code.
    let kraft_sum: f64 = CODE_LENGTHS
        .iter()
        .map(|&length| 0.5_f64.powi(i32::from(length)))
        .sum();
    assert!((kraft_sum - 1.0).abs() < 1e-12);
    // Encode every symbol by the definition of canonical codes, and decode it again.
    let mut order: Vec<usize> = (0..SYMBOLS).collect();
    order.sort_by_key(|&symbol| (CODE_LENGTHS[symbol], symbol));
    let (mut code, mut length) = (0_u64, 0_u8);
    for symbol in order {
        code <<= CODE_LENGTHS[symbol] - length;
        length = CODE_LENGTHS[symbol];
        let padding = (8 - length % 8) % 8;
        let padded = (code << padding) | ((1 << padding) - 1);
        let bytes = padded.to_be_bytes();
        let bytes = &bytes[8 - usize::from((length + padding) / 8)..];
        let expected = (symbol < 256).then(|| vec![symbol as u8]);
        assert_eq!(decode(bytes), expected, "symbol {symbol}");
        code += 1;
    }
}

#[test]
fn rejects_invalid_huffman_padding() {
    assert_eq!(decode(&[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbe]), None);
    assert_eq!(decode(&[0xff]), None);
    assert_eq!(decode(&[0xff, 0xff, 0xff, 0xff]), None);
}
