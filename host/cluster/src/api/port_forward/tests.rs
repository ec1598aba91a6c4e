use super::*;

#[tokio::test]
async fn separates_data_from_port_numbers_and_errors() {
    let frames = b"\x82\x03\x00\x50\x00\x82\x03\x01\x50\x00\x02\x03\x00ab\x89\x01p\x80\x01c\x82\x08\x01refused";
    let mut data = Vec::new();
    let error = receive(&frames[..], &mut data).await;
    assert_eq!(
        (&data[..], error.as_deref()),
        (&b"abc"[..], Some("refused"))
    );
}

#[tokio::test]
async fn splits_a_request_into_masked_frames() {
    let mut frames = Vec::new();
    send(&[b'x'; MAX_SENT_BYTES + 1][..], &mut frames)
        .await
        .unwrap();
    assert!(frames.starts_with(b"\x82\xfd\0\0\0\0\0xx"));
    assert!(frames.ends_with(b"x\x82\x82\0\0\0\0\0x"));
}

#[test]
fn shortens_errors_of_containerd() {
    let error = "error forwarding port 8443 to pod 2c99, uid : failed to connect to localhost:8443 inside namespace \"2c99\", \
        IPv4: dial tcp4 127.0.0.1:8443: connect: connection refused IPv6 dial tcp6: address localhost: no suitable address found ";
    assert_eq!(root_cause(error), "connection refused");
}

#[test]
fn fuzz_frames() {
    let samples: [&[u8]; 2] = [
        b"\x82\x03\x00\x50\x00\x82\x03\x01\x50\x00\x02\x03\x00ab\x89\x01p\x80\x01c\x82\x08\x01refused",
        b"\x82\x7e\x00\x03\x00\x50\x00\x82\x7f\0\0\0\0\0\0\0\x02\x00a\x88\x00",
    ];
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    kperf_test_support::fuzz(&samples, |frames| {
        let mut data = Vec::new();
        runtime.block_on(receive(frames, &mut data));
        assert!(data.len() <= frames.len());
        !data.is_empty()
    });
}
