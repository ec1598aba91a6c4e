use super::*;

#[test]
fn writes_all_buffered_output_from_memory_or_temp_file() {
    for size in [0, 10, SPOOL_BYTES + 100_000] {
        let bytes: Vec<u8> = (0..size).map(|index| (index % 251) as u8).collect();
        let mut spool = SpooledTempFile::new(SPOOL_BYTES);
        spool.write_all(&bytes).unwrap();
        let mut written = Vec::new();
        write_spool(spool, &mut written, false).unwrap();
        assert!(written == bytes, "{size} bytes");
    }
}

#[test]
fn replaces_control_characters_on_terminal() {
    let mut spool = SpooledTempFile::new(SPOOL_BYTES);
    spool
        .write_all("{\n\t\"ü\": \"\x1b]0;x\x07\"}".as_bytes())
        .unwrap();
    let mut written = Vec::new();
    write_spool(spool, &mut written, true).unwrap();
    let expected = "{\n\t\"ü\": \"\u{fffd}]0;x\u{fffd}\"}";
    assert_eq!(String::from_utf8(written).unwrap(), expected);
}
