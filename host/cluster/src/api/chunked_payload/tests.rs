use super::*;

#[test]
fn unpack_round_trips_and_detects_corruption() {
    // Digests are incompressible.
    let large: Vec<u8> = (0u32..60_000)
        .flat_map(|n| digest(&SHA256, &n.to_le_bytes()).as_ref().to_vec())
        .collect();
    for bytes in [&b""[..], b"{}", &large] {
        let payload = ChunkedPayload::pack(bytes);
        assert!(
            payload
                .parts
                .iter()
                .all(|part| part.len() <= MAX_PART_BYTES)
        );
        let packed = payload.parts.concat();
        assert_eq!(
            unpack(&packed, payload.length, &payload.sha256).unwrap(),
            bytes
        );
        unpack(&packed, payload.length, "0").expect_err("wrong digest");
        unpack(&packed[..packed.len() / 2], payload.length, &payload.sha256)
            .expect_err("truncated data");
    }
    assert!(ChunkedPayload::pack(&large).parts.len() > 1);
    assert!(
        ChunkedPayload::pack_with_part_size(b"abcdef", 4)
            .parts
            .len()
            > 1
    );
}
