use super::*;

fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    let length = match u8::try_from(payload.len()) {
        Ok(short @ ..126) => vec![short],
        _ => [&[126][..], &(payload.len() as u16).to_be_bytes()].concat(),
    };
    [&[first][..], &length, payload].concat()
}

#[tokio::test]
async fn reassembles_stdout_from_fragmented_websocket_frames() {
    let frames = [
        frame(0x02, b"\x01one "),
        frame(0x89, b"ping"),
        frame(0x80, &[b'x'; 200]),
        frame(0x82, b"\x02no route"),
        frame(0x82, b"\x09unknown"),
        frame(0x82, b"\x03{\"status\":\"Success\"}"),
    ]
    .concat();
    let streams = read_streams(&frames[..], 1000).await.unwrap().unwrap();
    let expected = format!("one {}", "x".repeat(200));
    assert_eq!(into_stdout(streams, "p").unwrap(), expected);
    assert_eq!(read_streams(&frames[..], 100).await.unwrap(), None);
    read_streams(&frames[..30], 1000).await.unwrap_err();
}

#[test]
fn exec_without_exit_status_is_an_error() {
    let streams = [vec![], b"half".to_vec(), b"no route\n".to_vec(), vec![]];
    let failure = into_stdout(streams, "p").unwrap_err();
    assert!(failure.message.ends_with("no exit code: no route"));
}
