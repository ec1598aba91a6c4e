use super::*;

#[test]
fn what_arrives_is_what_was_packed() {
    // Digests are incompressible.
    let large: Vec<u8> = (0u32..60_000)
        .flat_map(|n| Sha256::digest(n.to_le_bytes()).to_vec())
        .collect();
    for bytes in [&b""[..], b"{}", &large] {
        let parcel = Parcel::pack(bytes);
        assert!(parcel.parts.iter().all(|part| part.len() <= PART_BYTES));
        let packed = parcel.parts.concat();
        assert_eq!(
            unpack(&packed, parcel.length, &parcel.sha256).unwrap(),
            bytes
        );
        unpack(&packed, parcel.length, "0").expect_err("wrong digest");
        unpack(&packed[..packed.len() / 2], parcel.length, &parcel.sha256)
            .expect_err("truncated data");
    }
    assert!(Parcel::pack(&large).parts.len() > 1);
    assert!(Parcel::pack_in(b"abcdef", 4).parts.len() > 1);
}
