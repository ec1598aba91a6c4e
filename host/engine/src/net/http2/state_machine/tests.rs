//! Feeds server frames to the client's state machine, and checks its reaction.

use std::{cell::RefCell, rc::Rc};

use http::{HeaderMap, Method};

use super::*;
use crate::net::http2::Origin;

/// Records the calls that it receives.
#[derive(Clone, Debug, Default)]
struct CallLog {
    lines: Rc<RefCell<Vec<String>>>,
    cancel_at_len: Option<usize>,
}

impl CallLog {
    fn lines(&self) -> Vec<String> {
        // Join the chunks of a body, which may be split anywhere.
        let mut out: Vec<String> = Vec::new();
        for line in self.lines.borrow().iter() {
            match (out.last_mut(), line.strip_prefix("data ")) {
                (Some(last), Some(chunk)) if last.starts_with("data ") => last.push_str(chunk),
                _ => out.push(line.clone()),
            }
        }
        out
    }
}

impl ResponseHandler for CallLog {
    fn head(&mut self, response: &ResponseHead<'_>) {
        self.lines
            .borrow_mut()
            .push(format!("head {}", response.status));
    }

    fn data(&mut self, chunk: &[u8]) -> Step {
        let text = String::from_utf8_lossy(chunk).into_owned();
        self.lines.borrow_mut().push(format!("data {text}"));
        match self.cancel_at_len {
            Some(len) if chunk.len() >= len => Step::Done,
            _ => Step::More,
        }
    }

    fn end(self, end: StreamEnd) {
        self.lines.borrow_mut().push(format!("end {end:?}"));
    }
}

fn head(method: Method) -> RequestHead {
    let origin = Origin {
        scheme: http::uri::Scheme::HTTPS,
        authority: "h".parse().unwrap(),
    };
    RequestHead::new(&origin, &method, &HeaderMap::new())
}

/// A frame from the server.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put(&mut out, kind, flags, stream, payload);
    out
}

fn settings(values: &[(u16, u32)]) -> Vec<u8> {
    let payload: Vec<u8> = values
        .iter()
        .flat_map(|(name, value)| [name.to_be_bytes().as_slice(), &value.to_be_bytes()].concat())
        .collect();
    frame(kind::SETTINGS, 0, 0, &payload)
}

fn pong() -> Vec<u8> {
    frame(kind::PING, flag::ACK, 0, &PING_PAYLOAD)
}

const END_STREAM: u8 = flag::END_STREAM;
const END_HEADERS: u8 = flag::END_HEADERS;
/// Encoded `:status: 200`.
const OK: u8 = 0x88;

/// A connection after its handshake, with no unread output.
fn machine(values: &[(u16, u32)]) -> StateMachine<CallLog> {
    let mut machine = StateMachine::new();
    assert!(machine.output().starts_with(PREFACE));
    assert!(!machine.is_established());
    machine.receive(&settings(values)).unwrap();
    machine.receive(&pong()).unwrap();
    assert!(machine.is_established());
    take_frames(&mut machine);
    machine
}

/// The frames written since the last call: kind, flags, stream, payload.
fn take_frames(machine: &mut StateMachine<CallLog>) -> Vec<(u8, u8, u32, Vec<u8>)> {
    let output = machine.output().to_vec();
    machine.advance_output(output.len());
    let mut rest = output.strip_prefix(PREFACE).unwrap_or(&output);
    let mut frames = Vec::new();
    while let Some((header, payload)) = split_header(rest) {
        let (payload, tail) = payload.split_at(header.payload_bytes);
        frames.push((header.kind, header.flags, header.stream, payload.to_vec()));
        rest = tail;
    }
    assert!(rest.is_empty());
    frames
}

fn take_frame_kinds(machine: &mut StateMachine<CallLog>) -> Vec<(u8, u32)> {
    take_frames(machine)
        .into_iter()
        .map(|(kind, _, stream, _)| (kind, stream))
        .collect()
}

fn get(machine: &mut StateMachine<CallLog>) -> (u32, CallLog) {
    let log = CallLog::default();
    let id = machine.open(&head(Method::GET), b"/", Bytes::new(), true, log.clone());
    (id, log)
}

#[test]
fn handshake_sends_settings_window_update_and_ping() {
    let mut machine = StateMachine::new();
    let frames = take_frames(&mut machine);
    let kinds: Vec<u8> = frames.iter().map(|frame| frame.0).collect();
    assert_eq!(kinds, [kind::SETTINGS, kind::WINDOW_UPDATE, kind::PING]);
    assert_eq!(frames[1].3, 0x7fff_0000_u32.to_be_bytes());
}

#[test]
fn assigns_stream_ids_and_parses_fragmented_responses() {
    let transcript = [
        frame(
            kind::HEADERS,
            END_HEADERS,
            1,
            &[0x20, OK, 0x0f, 13, 1, b'5'],
        ),
        frame(kind::DATA, 0, 1, b"hel"),
        // DATA with two bytes of padding.
        frame(kind::DATA, flag::PADDED | END_STREAM, 1, b"\x02lo\0\0"),
        // HEADERS with priority and padding, and no body.
        frame(
            kind::HEADERS,
            END_HEADERS | END_STREAM | flag::PADDED | flag::PRIORITY,
            3,
            &[1, 0, 0, 0, 0, 9, 0x89, 0],
        ),
        // An informational response, then response headers in two frames, then trailers.
        frame(kind::HEADERS, END_HEADERS, 5, &[0x08, 3, b'1', b'0', b'3']),
        frame(kind::HEADERS, 0, 5, &[OK, 0x00, 1, b'a']),
        frame(kind::CONTINUATION, END_HEADERS, 5, &[1, b'b']),
        frame(kind::DATA, 0, 5, b""),
        frame(kind::DATA, 0, 5, b"x"),
        frame(
            kind::HEADERS,
            END_HEADERS | END_STREAM,
            5,
            &[0x00, 1, b't', 1, b'r'],
        ),
        frame(2, 0, 5, &[0, 0, 0, 0, 1]),
        frame(0xfe, 0xff, 0, b"unknown frame type"),
    ]
    .concat();
    for chunk_size in 1..=transcript.len() {
        let mut machine = machine(&[]);
        let logs: Vec<CallLog> = [1, 3, 5]
            .into_iter()
            .map(|expected| {
                let (id, log) = get(&mut machine);
                assert_eq!(id, expected);
                log
            })
            .collect();
        let frames = take_frames(&mut machine);
        assert_eq!(frames.len(), 3);
        assert!(
            frames
                .iter()
                .all(|frame| frame.1 == END_HEADERS | END_STREAM)
        );
        for bytes in transcript.chunks(chunk_size) {
            machine.receive(bytes).unwrap();
        }
        assert_eq!(
            logs[0].lines(),
            ["head 200", "data hello", "end Complete"],
            "chunks of {chunk_size}"
        );
        assert_eq!(logs[1].lines(), ["head 204", "end Complete"]);
        assert_eq!(logs[2].lines(), ["head 200", "data x", "end Complete"]);
        assert_eq!(machine.open_streams(), 0);
        assert!(take_frames(&mut machine).is_empty());
    }
}

#[test]
fn tracks_max_concurrent_streams_updates() {
    let mut machine = machine(&[(setting::MAX_CONCURRENT_STREAMS, 2)]);
    assert_eq!(machine.available_streams(), 2);
    let (first, _) = get(&mut machine);
    get(&mut machine);
    assert_eq!(machine.available_streams(), 0);
    machine
        .receive(&settings(&[(setting::MAX_CONCURRENT_STREAMS, 1)]))
        .unwrap();
    machine.cancel(first);
    assert_eq!(machine.available_streams(), 0);
    machine
        .receive(&settings(&[(setting::MAX_CONCURRENT_STREAMS, 9)]))
        .unwrap();
    assert_eq!(machine.available_streams(), 8);
    // Without a limit in SETTINGS, the number of streams is unlimited.
    assert!(super::tests::machine(&[]).available_streams() > 1_000_000);
}

#[test]
fn request_body_respects_stream_window() {
    let mut machine = machine(&[(setting::INITIAL_WINDOW_SIZE, 4)]);
    let log = CallLog::default();
    let body = Bytes::from_static(b"0123456789");
    machine.open(&head(Method::POST), b"/", body, true, log.clone());
    let frames = take_frames(&mut machine);
    assert_eq!(frames[0].0, kind::HEADERS);
    assert_eq!(frames[0].1, END_HEADERS);
    assert_eq!(frames[1], (kind::DATA, 0, 1, b"0123".to_vec()));
    // A smaller initial window makes the open stream's window negative: 0 - 2.
    machine
        .receive(&settings(&[(setting::INITIAL_WINDOW_SIZE, 2)]))
        .unwrap();
    machine
        .receive(&frame(kind::WINDOW_UPDATE, 0, 1, &3_u32.to_be_bytes()))
        .unwrap();
    let frames = take_frames(&mut machine);
    assert_eq!(frames[1], (kind::DATA, 0, 1, b"4".to_vec()));
    machine
        .receive(&settings(&[(setting::INITIAL_WINDOW_SIZE, 100)]))
        .unwrap();
    // The acknowledgement of SETTINGS comes first, then the data that the new window allows.
    let frames = take_frames(&mut machine);
    assert_eq!(frames[0].0, kind::SETTINGS);
    assert_eq!(frames[1], (kind::DATA, END_STREAM, 1, b"56789".to_vec()));
    machine
        .receive(&frame(kind::HEADERS, END_HEADERS | END_STREAM, 1, &[OK]))
        .unwrap();
    assert_eq!(log.lines(), ["head 200", "end Complete"]);
}

#[test]
fn uploads_share_connection_window_in_order() {
    let mut machine = machine(&[(setting::INITIAL_WINDOW_SIZE, 1 << 20)]);
    for _ in 0..2 {
        let body = Bytes::from(vec![b'x'; 65_535]);
        machine.open(&head(Method::PUT), b"/", body, true, CallLog::default());
    }
    let bytes = |machine: &mut StateMachine<CallLog>, id: u32| -> usize {
        take_frames(machine)
            .iter()
            .filter(|frame| frame.0 == kind::DATA && frame.2 == id)
            .map(|frame| frame.3.len())
            .sum()
    };
    assert_eq!(bytes(&mut machine, 1), 65_535);
    for expected in [1000, 64_535] {
        let increment = u32::try_from(expected).unwrap().to_be_bytes();
        machine
            .receive(&frame(kind::WINDOW_UPDATE, 0, 0, &increment))
            .unwrap();
        assert_eq!(bytes(&mut machine, 3), expected);
    }
    // If the response comes before the whole request body was sent, the rest of the body is not sent.
    let log = CallLog::default();
    let body = Bytes::from(vec![b'x'; 10]);
    machine.open(&head(Method::PUT), b"/", body, true, log.clone());
    machine
        .receive(&frame(kind::HEADERS, END_HEADERS | END_STREAM, 5, &[OK]))
        .unwrap();
    assert_eq!(log.lines(), ["head 200", "end Complete"]);
    assert_eq!(
        take_frame_kinds(&mut machine),
        [(kind::HEADERS, 5), (kind::RST_STREAM, 5)]
    );
    machine
        .receive(&frame(kind::WINDOW_UPDATE, 0, 0, &10_u32.to_be_bytes()))
        .unwrap();
    assert!(take_frames(&mut machine).is_empty());
}

#[test]
fn refills_each_flow_control_window_once_per_gib_received() {
    let mut machine = machine(&[]);
    let (_, log) = get(&mut machine);
    take_frames(&mut machine);
    machine
        .receive(&frame(kind::HEADERS, END_HEADERS, 1, &[OK]))
        .unwrap();
    let data_frame = frame(kind::DATA, 0, 1, &[b'x'; DEFAULT_MAX_FRAME_BYTES]);
    let mut updates = 0;
    for _ in 0..(3_usize << 30) / DEFAULT_MAX_FRAME_BYTES {
        machine.receive(&data_frame).unwrap();
        log.lines.borrow_mut().clear();
        updates += take_frames(&mut machine).len();
    }
    // Two updates for the connection's window, and two for the stream's.
    assert_eq!(updates, 4);
}

#[test]
fn throttles_one_stream_without_affecting_others() {
    let mut machine = machine(&[]);
    let (existing, _) = get(&mut machine);
    take_frames(&mut machine);
    machine.enable_throttling();
    machine.enable_throttling();
    let setting = [setting::INITIAL_WINDOW_SIZE.to_be_bytes(), [0, 0], [0, 0]].concat();
    let full_window = 0x7fff_ffff_u32.to_be_bytes().to_vec();
    let expected = [
        (kind::SETTINGS, 0, 0, setting),
        (kind::WINDOW_UPDATE, 0, existing, full_window.clone()),
    ];
    assert_eq!(take_frames(&mut machine), expected);

    let (slow, log) = get(&mut machine);
    let (fast, _) = get(&mut machine);
    machine.unthrottle(fast);
    assert!(machine.grant(slow, 5));
    let updates: Vec<_> = take_frames(&mut machine)
        .into_iter()
        .skip(2)
        .map(|(_, _, stream, increment)| (stream, increment))
        .collect();
    assert_eq!(updates, [(fast, full_window), (slow, vec![0, 0, 0, 5])]);

    let head = frame(kind::HEADERS, END_HEADERS, slow, &[OK]);
    machine.receive(&head).unwrap();
    machine
        .receive(&frame(kind::DATA, 0, slow, b"abc"))
        .unwrap();
    assert!(
        take_frames(&mut machine).is_empty(),
        "a throttled window must not be refilled automatically"
    );
    assert!(machine.grant(slow, 5));
    assert_eq!(take_frames(&mut machine)[0].3, [0, 0, 0, 3]);
    assert_eq!(log.lines(), ["head 200", "data abc"]);
    machine.cancel(slow);
    assert!(!machine.grant(slow, 5));
}

#[test]
fn goaway_ends_only_unprocessed_streams() {
    let mut machine = machine(&[]);
    let (_, first) = get(&mut machine);
    let (_, second) = get(&mut machine);
    let goaway = |last: u32| {
        let payload = [&last.to_be_bytes()[..], &0_u32.to_be_bytes(), b"drain"].concat();
        frame(kind::GOAWAY, 0, 0, &payload)
    };
    // A server that shuts down gracefully sends two GOAWAYs: the first with the highest stream ID, the second with the
    // last stream that the server will finish.
    machine.receive(&goaway(0x7fff_ffff)).unwrap();
    assert!(!machine.is_usable());
    assert_eq!(machine.available_streams(), 0);
    assert!(second.lines().is_empty());
    machine.receive(&goaway(1)).unwrap();
    assert_eq!(second.lines(), ["end Unprocessed"]);
    machine
        .receive(&frame(kind::HEADERS, END_HEADERS | END_STREAM, 1, &[OK]))
        .unwrap();
    assert_eq!(first.lines(), ["head 200", "end Complete"]);
    assert_eq!(machine.goaway().unwrap().debug, "drain");
}

#[test]
fn rst_stream_ends_stream_and_later_frames_are_ignored() {
    for (head_first, code, expected) in [
        (false, 7, "end Reset(ErrorCode(7))"),
        (false, 0, "end Reset(ErrorCode(0))"),
        // Without a `content-length`, the client cannot know that the response was complete.
        (true, 0, "end Reset(ErrorCode(0))"),
        (true, 2, "end Reset(ErrorCode(2))"),
    ] {
        let mut machine = machine(&[]);
        let (_, log) = get(&mut machine);
        if head_first {
            machine
                .receive(&frame(kind::HEADERS, END_HEADERS, 1, &[OK]))
                .unwrap();
        }
        let code = u32::to_be_bytes(code);
        machine
            .receive(&frame(kind::RST_STREAM, 0, 1, &code))
            .unwrap();
        assert_eq!(log.lines().last().unwrap(), expected);
        // Late frames of the stream that was reset, and a second reset, are ignored.
        for late in [
            frame(kind::HEADERS, END_HEADERS, 1, &[OK]),
            frame(kind::DATA, END_STREAM, 1, b"late"),
            frame(kind::RST_STREAM, 0, 1, &code),
            frame(kind::WINDOW_UPDATE, 0, 1, &[0, 0, 0, 1]),
        ] {
            machine.receive(&late).unwrap();
        }
        assert_eq!(log.lines().last().unwrap(), expected);
    }
}

#[test]
fn enforces_content_length() {
    let response = |length: &[u8]| {
        let block = [&[OK, 0x0f, 13, length.len() as u8], length].concat();
        frame(kind::HEADERS, END_HEADERS, 1, &block)
    };
    for (body, expected) in [
        (&b"123"[..], "end Complete"),
        (b"12", "end LengthMismatch"),
        (b"1234", "end LengthMismatch"),
    ] {
        let mut machine = machine(&[]);
        let (_, log) = get(&mut machine);
        machine.receive(&response(b"3")).unwrap();
        machine
            .receive(&frame(kind::DATA, END_STREAM, 1, body))
            .unwrap();
        assert_eq!(log.lines().last().unwrap(), expected);
    }
    // The response to a HEAD has a `content-length` but no body.
    let mut machine = machine(&[]);
    let log = CallLog::default();
    machine.open(&head(Method::HEAD), b"/", Bytes::new(), false, log.clone());
    machine.receive(&response(b"3")).unwrap();
    machine
        .receive(&frame(kind::DATA, END_STREAM, 1, b""))
        .unwrap();
    assert_eq!(log.lines(), ["head 200", "end Complete"]);
}

#[test]
fn cancels_stream_when_handler_is_done() {
    let mut machine = machine(&[]);
    let log = CallLog {
        cancel_at_len: Some(3),
        ..CallLog::default()
    };
    machine.open(&head(Method::GET), b"/", Bytes::new(), true, log.clone());
    machine
        .receive(&frame(kind::HEADERS, END_HEADERS, 1, &[OK]))
        .unwrap();
    machine.receive(&frame(kind::DATA, 0, 1, b"ab")).unwrap();
    machine.receive(&frame(kind::DATA, 0, 1, b"cde")).unwrap();
    machine
        .receive(&frame(kind::DATA, END_STREAM, 1, b"f"))
        .unwrap();
    assert_eq!(log.lines(), ["head 200", "data abcde", "end Cancelled"]);
    let last = take_frames(&mut machine).pop().unwrap();
    assert_eq!(last.0, kind::RST_STREAM);
    assert_eq!(last.3, ErrorCode::CANCEL.0.to_be_bytes());
}

#[test]
fn acknowledges_ping_and_settings_but_rejects_floods() {
    let mut machine = machine(&[]);
    machine
        .receive(&frame(kind::PING, 0, 0, b"12345678"))
        .unwrap();
    machine.receive(&settings(&[])).unwrap();
    assert_eq!(
        take_frames(&mut machine),
        [
            (kind::PING, flag::ACK, 0, b"12345678".to_vec()),
            (kind::SETTINGS, flag::ACK, 0, Vec::new())
        ]
    );
    let ping = frame(kind::PING, 0, 0, b"12345678");
    let max_pings = MAX_OUTPUT_BYTES / ping.len();
    let flood = (0..max_pings * 2).position(|_| machine.receive(&ping).is_err());
    assert_eq!(flood, Some(max_pings + 1));
}

#[test]
fn interleaves_uploads_and_bounds_output_buffer() {
    let mut machine = machine(&[(setting::INITIAL_WINDOW_SIZE, MAX_WINDOW_BYTES as u32)]);
    let increment = ((1 << 30) as u32).to_be_bytes();
    machine
        .receive(&frame(kind::WINDOW_UPDATE, 0, 0, &increment))
        .unwrap();
    let body = Bytes::from(vec![b'x'; 1 << 20]);
    for _ in 0..50 {
        let body = body.clone();
        machine.open(&head(Method::PUT), b"/", body, true, CallLog::default());
    }
    // The flow-control windows would allow 50 MiB.
    assert!(machine.output().len() < 2 * OUTPUT_HIGH_WATER_BYTES);
    let cancelled = 99;
    assert!(machine.cancel(cancelled).is_some());
    let mut written = Vec::new();
    while !machine.output().is_empty() {
        let len = machine.output().len().min(50_000);
        written.extend_from_slice(&machine.output()[..len]);
        machine.advance_output(len);
        assert!(machine.out.len() < 4 * OUTPUT_HIGH_WATER_BYTES);
    }
    let mut sent = HashMap::<u32, usize>::new();
    let (mut rest, mut is_first_ended) = (&written[..], false);
    while let Some((header, payload)) = split_header(rest) {
        rest = &payload[header.payload_bytes..];
        if header.kind == kind::DATA {
            *sent.entry(header.stream).or_default() += header.payload_bytes;
            if header.has_flag(flag::END_STREAM) && !is_first_ended {
                is_first_ended = true;
                assert!(
                    sent.len() > 40,
                    "uploads were sequential instead of interleaved"
                );
            }
        }
    }
    assert_eq!(sent.remove(&cancelled).unwrap_or(0) % (1 << 20), 0);
    assert_eq!(sent.len(), 49);
    assert!(sent.values().all(|&bytes| bytes == 1 << 20));
    assert!(machine.send_queue.is_empty());
}

#[test]
fn splits_large_headers_into_continuation_frames() {
    let mut machine = machine(&[]);
    let path = vec![b'p'; 40_000];
    machine.open(
        &head(Method::GET),
        &path,
        Bytes::new(),
        true,
        CallLog::default(),
    );
    let frames = take_frames(&mut machine);
    let outline: Vec<(u8, u8)> = frames.iter().map(|frame| (frame.0, frame.1)).collect();
    assert_eq!(
        outline,
        [
            (kind::HEADERS, END_STREAM),
            (kind::CONTINUATION, 0),
            (kind::CONTINUATION, END_HEADERS)
        ]
    );
    let block: usize = frames.iter().map(|frame| frame.3.len()).sum();
    assert!(block > 40_000);
}

#[test]
fn stream_errors_do_not_close_the_connection() {
    let max_increment = 0x7fff_ffff_u32.to_be_bytes();
    for (frames, expected) in [
        (frame(kind::DATA, 0, 1, b"early"), "a body before"),
        (frame(kind::DATA, END_STREAM, 1, b""), "an end before"),
        (
            frame(kind::HEADERS, END_HEADERS, 1, &[0x0f, 13, 1, b'1']),
            "without a status",
        ),
        (
            frame(
                kind::HEADERS,
                END_HEADERS | END_STREAM,
                1,
                &[0x08, 3, b'1', b'0', b'0'],
            ),
            "informational",
        ),
        (
            [
                frame(kind::HEADERS, END_HEADERS, 1, &[OK]),
                frame(kind::HEADERS, END_HEADERS, 1, &[0x00, 1, b't', 1, b'r']),
            ]
            .concat(),
            "trailers",
        ),
        (frame(kind::WINDOW_UPDATE, 0, 1, &[0; 4]), "by nothing"),
        (frame(kind::WINDOW_UPDATE, 0, 1, &max_increment), "2^31"),
    ] {
        let mut machine = machine(&[]);
        let (_, log) = get(&mut machine);
        let (_, other) = get(&mut machine);
        take_frames(&mut machine);
        machine.receive(&frames).unwrap();
        let last = log.lines().pop().unwrap();
        assert!(last.contains(expected), "{expected}: {last}");
        machine
            .receive(&frame(kind::HEADERS, END_HEADERS | END_STREAM, 3, &[OK]))
            .unwrap();
        assert_eq!(other.lines(), ["head 200", "end Complete"], "{expected}");
    }
}

#[test]
fn connection_errors_report_the_right_code() {
    let large = vec![0; DEFAULT_MAX_FRAME_BYTES + 1];
    for (frames, code, case) in [
        (frame(kind::DATA, 0, 0, b"x"), 1, "stream 0"),
        (frame(kind::DATA, 0, 2, b"x"), 1, "server-initiated stream"),
        (frame(kind::HEADERS, END_HEADERS, 9, &[OK]), 1, "idle"),
        (frame(kind::RST_STREAM, 0, 9, &[0; 4]), 1, "idle reset"),
        (frame(kind::RST_STREAM, 0, 1, &[0; 3]), 6, "reset size"),
        (frame(kind::DATA, 0, 1, &large), 6, "large"),
        (frame(kind::SETTINGS, 0, 1, &[]), 1, "settings on a stream"),
        (frame(kind::SETTINGS, 0, 0, &[0; 5]), 6, "settings size"),
        (frame(kind::SETTINGS, flag::ACK, 0, &[0]), 6, "ack payload"),
        (settings(&[(2, 1)]), 1, "push enabled"),
        (settings(&[(4, 1 << 31)]), 3, "window"),
        (settings(&[(5, 1)]), 1, "frame size"),
        (settings(&[(5, 1 << 24)]), 1, "frame size"),
        (
            frame(kind::PUSH_PROMISE, END_HEADERS, 1, &[0; 5]),
            1,
            "push",
        ),
        (frame(kind::PING, 0, 0, &[0; 7]), 6, "ping size"),
        (frame(kind::PING, 0, 1, &[0; 8]), 1, "ping on a stream"),
        (frame(kind::GOAWAY, 0, 0, &[0; 7]), 6, "goaway size"),
        (frame(kind::GOAWAY, 0, 1, &[0; 8]), 1, "goaway on a stream"),
        (frame(kind::WINDOW_UPDATE, 0, 0, &[0; 4]), 1, "zero"),
        (
            frame(kind::WINDOW_UPDATE, 0, 0, &[0x7f, 255, 255, 255]),
            3,
            "overflow",
        ),
        (frame(kind::WINDOW_UPDATE, 0, 0, &[0; 5]), 6, "update size"),
        (
            frame(kind::CONTINUATION, END_HEADERS, 1, &[OK]),
            1,
            "of nothing",
        ),
        (
            frame(kind::HEADERS, END_HEADERS, 1, &[0xbe]),
            9,
            "dynamic entry",
        ),
        (
            frame(kind::HEADERS, END_HEADERS | flag::PADDED, 1, &[9, OK]),
            1,
            "padding",
        ),
        (
            frame(kind::HEADERS, END_HEADERS | flag::PRIORITY, 1, &[OK]),
            6,
            "short",
        ),
        (frame(kind::DATA, flag::PADDED, 1, &[9, 1]), 1, "padding"),
        (frame(kind::DATA, flag::PADDED, 1, &[]), 6, "padding"),
        (
            [
                frame(kind::HEADERS, 0, 1, &[OK]),
                frame(kind::PING, 0, 0, &[0; 8]),
            ]
            .concat(),
            1,
            "within a block",
        ),
        (
            [
                frame(kind::HEADERS, 0, 1, &[OK]),
                frame(kind::DATA, 0, 1, b"x"),
            ]
            .concat(),
            1,
            "data within a block",
        ),
        (
            [
                frame(kind::HEADERS, 0, 1, &[OK]),
                frame(kind::CONTINUATION, END_HEADERS, 3, &[]),
            ]
            .concat(),
            1,
            "another stream's block",
        ),
        (
            [
                frame(kind::HEADERS, 0, 1, &[OK]),
                frame(kind::CONTINUATION, 0, 1, &[]).repeat(100),
            ]
            .concat(),
            11,
            "endless block",
        ),
    ] {
        for chunk_size in [1, frames.len()] {
            let mut machine = machine(&[]);
            get(&mut machine);
            get(&mut machine);
            let violation = frames
                .chunks(chunk_size)
                .find_map(|bytes| machine.receive(bytes).err());
            assert_eq!(
                violation.map(|violation| violation.code.0),
                Some(code),
                "{case}"
            );
        }
    }
    let mut machine = StateMachine::<CallLog>::new();
    let first = machine
        .receive(&frame(kind::PING, 0, 0, &[0; 8]))
        .unwrap_err();
    assert!(first.message.contains("SETTINGS"));
}

#[test]
fn connection_is_unusable_once_stream_ids_run_out() {
    let mut machine = machine(&[]);
    machine.next_stream_id = MAX_STREAM_ID;
    assert!(machine.is_usable());
    get(&mut machine);
    assert!(!machine.is_usable());
    assert_eq!(machine.available_streams(), 0);
}

#[test]
fn drains_streams_and_sends_goaway_on_violation() {
    let mut machine = machine(&[]);
    get(&mut machine);
    get(&mut machine);
    assert_eq!(machine.drain_streams().len(), 2);
    assert_eq!(machine.open_streams(), 0);
    take_frames(&mut machine);
    machine.send_goaway(Some(ProtocolViolation {
        code: ErrorCode::PROTOCOL_ERROR,
        message: "reason",
    }));
    let goaway = take_frames(&mut machine).pop().unwrap();
    assert_eq!(goaway.0, kind::GOAWAY);
    assert_eq!(goaway.3, b"\0\0\0\0\0\0\0\x01reason");
}

/// Random frames must not cause a panic, and each stream ends at most once.
#[test]
fn random_frames_do_not_panic() {
    let mut state = 7_u64;
    let mut random = move |below: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % below
    };
    for _ in 0..3_000 {
        let mut machine = machine(&[]);
        let logs: Vec<CallLog> = (0..3).map(|_| get(&mut machine).1).collect();
        for _ in 0..30 {
            let payload: Vec<u8> = (0..random(24)).map(|_| random(256) as u8).collect();
            let mut bytes = frame(
                random(11) as u8,
                random(256) as u8,
                random(8) as u32,
                &payload,
            );
            if random(20) == 0 {
                let flipped = random(bytes.len() as u64) as usize;
                bytes[flipped] ^= 1 << random(8);
            }
            let split = random(bytes.len() as u64) as usize;
            let (front, back) = bytes.split_at(split);
            if machine.receive(front).is_err() || machine.receive(back).is_err() {
                break;
            }
        }
        for log in logs {
            let lines = log.lines();
            let ends = lines.iter().filter(|line| line.starts_with("end")).count();
            assert!(ends <= 1, "{lines:?}");
        }
    }
}
