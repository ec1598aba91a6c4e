use super::*;

#[test]
fn frame_header_round_trips() {
    let header = Header {
        payload_bytes: 0x01_02_03,
        kind: kind::HEADERS,
        flags: flag::END_HEADERS | flag::END_STREAM,
        stream: 0x7fff_fffd,
    };
    assert_eq!(header.to_bytes(), [1, 2, 3, 1, 5, 0x7f, 0xff, 0xff, 0xfd]);
    assert_eq!(Header::parse(header.to_bytes()), header);
    // The reserved bit is ignored.
    assert_eq!(Header::parse([0, 0, 0, 0, 0, 0x80, 0, 0, 1]).stream, 1);
}

#[test]
fn error_codes_display_their_rfc_names() {
    assert_eq!(ErrorCode(0).to_string(), "NO_ERROR");
    assert_eq!(ErrorCode(13).to_string(), "HTTP_1_1_REQUIRED");
    assert_eq!(ErrorCode(99).to_string(), "error code 0x63");
}
