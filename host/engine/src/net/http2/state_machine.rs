//! The client-side state machine of one HTTP/2 connection (RFC 9113), without I/O or a clock. Bytes from the server go
//! in, bytes for the server collect in a buffer, and each stream passes its response to a [`ResponseHandler`].
//!
//! Requests cause no allocations, because the stream table is reused. Bodies are passed by reference and not stored. A
//! stream error ends only that stream; a connection error ends the connection.

use std::{
    collections::{HashMap, VecDeque},
    hash::{BuildHasherDefault, Hasher},
};

use bytes::Bytes;

use super::{
    frame::{
        DEFAULT_MAX_FRAME_BYTES, DEFAULT_WINDOW_BYTES, ErrorCode, HEADER_BYTES, Header,
        MAX_WINDOW_BYTES, PREFACE, flag, kind, put, read_u32, setting,
    },
    hpack::{self, NO_DYNAMIC_TABLE, RequestHead, ResponseHead},
};

/// The receive window of each stream and of the connection: the maximum that HTTP/2 allows. Bodies are counted and
/// discarded, so the server never has to wait for this client.
const WINDOW_BYTES: i64 = MAX_WINDOW_BYTES;
/// A window is refilled when half of it is used, so there is one WINDOW_UPDATE per GiB.
const REFILL_BYTES: i64 = WINDOW_BYTES / 2;
/// Maximum size of one response's header block, across all frames.
const MAX_BLOCK_BYTES: usize = 256 << 10;
/// Maximum number of frames in one response's header block.
const MAX_BLOCK_FRAMES: u32 = 64;
/// While the output buffer holds this many bytes, no more request bodies are added, so that the headers of new requests
/// do not queue behind them.
const OUTPUT_HIGH_WATER_BYTES: usize = 256 << 10;
/// Maximum size of the output buffer when a PING or SETTINGS is acknowledged. Without this limit, a server that floods
/// these frames and never reads the acknowledgements would exhaust memory.
const MAX_OUTPUT_BYTES: usize = 16 << 20;
/// The highest stream ID in use. The connection is replaced well before the IDs run out.
const MAX_STREAM_ID: u32 = (1 << 31) - 1_000_001;
/// Payload of this client's PINGs.
const PING_PAYLOAD: [u8; 8] = *b"kperf-h2";

/// Handles the response of one stream. `end` is called exactly once, unless the stream is cancelled.
pub(crate) trait ResponseHandler {
    /// Called with the final response headers, but not for informational responses.
    fn head(&mut self, response: &ResponseHead<'_>);
    /// Called with each chunk of the body. If it returns `Done`, the stream is cancelled and `end` is called
    /// immediately.
    fn data(&mut self, chunk: &[u8]) -> Step;
    fn end(self, end: StreamEnd);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    More,
    /// The rest of the body is not needed.
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamEnd {
    /// The response was received completely.
    Complete,
    /// The handler returned [`Step::Done`].
    Cancelled,
    /// The server reset the stream.
    Reset(ErrorCode),
    /// According to its GOAWAY, the server did not process the request.
    Unprocessed,
    /// The response violated the protocol.
    Malformed(ProtocolViolation),
    /// The length of the body differs from `content-length`.
    LengthMismatch,
}

/// A violation of the protocol by the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub(crate) struct ProtocolViolation {
    pub(crate) code: ErrorCode,
    /// Part of a key in the `errors` of a report, so its wording must not change.
    pub(crate) message: &'static str,
}

const fn protocol_violation(code: ErrorCode, message: &'static str) -> ProtocolViolation {
    ProtocolViolation { code, message }
}

fn connection_error<T>(code: ErrorCode, message: &'static str) -> Result<T, ProtocolViolation> {
    Err(protocol_violation(code, message))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GoAway {
    pub(crate) last_stream: u32,
    pub(crate) code: ErrorCode,
    /// The debug data of the GOAWAY, at most one frame long.
    pub(crate) debug: String,
}

#[derive(Debug)]
struct Stream<R> {
    handler: R,
    has_head: bool,
    /// `content-length`; `None` for a response to HEAD and for a 304, which have no body.
    content_length: Option<u64>,
    expects_body: bool,
    received: u64,
    /// Bytes that the server may still send on this stream.
    recv_window: i64,
    /// True if the window is refilled only by [`StateMachine::grant`].
    is_throttled: bool,
    /// Bytes that may still be sent to the server on this stream.
    send_window: i64,
    /// The part of the request body that has not been sent yet.
    unsent: Bytes,
    /// True if the stream is in [`StateMachine::send_queue`].
    is_queued: bool,
}

/// A partially received DATA frame. Its payload is passed on immediately, without buffering.
#[derive(Clone, Copy, Debug)]
struct PartialData {
    stream: u32,
    remaining: usize,
    padding: usize,
    is_end: bool,
}

/// A partially received header block.
#[derive(Debug)]
struct PartialBlock {
    stream: u32,
    is_end: bool,
    bytes: Vec<u8>,
    frames: u32,
}

/// One HTTP/2 connection.
#[derive(Debug)]
pub(crate) struct StateMachine<R> {
    out: Vec<u8>,
    /// Number of bytes of `out` that were written to the socket.
    written: usize,
    /// The start of an incomplete frame; for DATA, only the frame header.
    partial_frame: Vec<u8>,
    partial_data: Option<PartialData>,
    partial_block: Option<PartialBlock>,
    streams: HashMap<u32, Stream<R>, BuildHasherDefault<StreamHasher>>,
    next_stream_id: u32,
    is_first_block: bool,
    max_streams: u32,
    initial_send_window: i64,
    max_frame_bytes: usize,
    send_window: i64,
    recv_window: i64,
    /// True if new streams start with an empty receive window.
    is_throttling: bool,
    /// Streams with unsent request body data that wait for the connection window or for space in the output buffer. A
    /// stream whose own window is empty is queued when that window is updated.
    send_queue: VecDeque<u32>,
    goaway: Option<GoAway>,
    has_settings: bool,
    ping_acks: u32,
}

impl<R: ResponseHandler> StateMachine<R> {
    /// Writes the preface, SETTINGS and a PING. The PING acknowledgement shows that the server's SETTINGS have arrived.
    pub(crate) fn new() -> Self {
        let mut out = Vec::with_capacity(4096);
        out.extend_from_slice(PREFACE);
        let settings = [
            (setting::HEADER_TABLE_SIZE, 0),
            (setting::ENABLE_PUSH, 0),
            (setting::INITIAL_WINDOW_SIZE, WINDOW_BYTES as u32),
            (setting::MAX_HEADER_LIST_SIZE, MAX_BLOCK_BYTES as u32),
        ];
        let mut payload = Vec::with_capacity(settings.len() * 6);
        for (name, value) in settings {
            payload.extend_from_slice(&name.to_be_bytes());
            payload.extend_from_slice(&u32::to_be_bytes(value));
        }
        put(&mut out, kind::SETTINGS, 0, 0, &payload);
        let increment = (WINDOW_BYTES - DEFAULT_WINDOW_BYTES) as u32;
        put(
            &mut out,
            kind::WINDOW_UPDATE,
            0,
            0,
            &increment.to_be_bytes(),
        );
        put(&mut out, kind::PING, 0, 0, &PING_PAYLOAD);
        Self {
            out,
            written: 0,
            partial_frame: Vec::new(),
            partial_data: None,
            partial_block: None,
            streams: HashMap::default(),
            next_stream_id: 1,
            is_first_block: true,
            // Used until the server's SETTINGS arrive: RFC 9113, section 6.5.2, recommends that servers allow at least 100.
            max_streams: 100,
            initial_send_window: DEFAULT_WINDOW_BYTES,
            max_frame_bytes: DEFAULT_MAX_FRAME_BYTES,
            send_window: DEFAULT_WINDOW_BYTES,
            recv_window: WINDOW_BYTES,
            is_throttling: false,
            send_queue: VecDeque::new(),
            goaway: None,
            has_settings: false,
            ping_acks: 0,
        }
    }

    /// True if the server has sent its SETTINGS and acknowledged the PING.
    pub(crate) fn is_established(&self) -> bool {
        self.has_settings && self.ping_acks > 0
    }

    pub(crate) fn send_ping(&mut self) {
        put(&mut self.out, kind::PING, 0, 0, &PING_PAYLOAD);
    }

    /// True if new streams may be opened: the server has sent no GOAWAY, and stream IDs remain.
    pub(crate) fn is_usable(&self) -> bool {
        self.goaway.is_none() && self.next_stream_id <= MAX_STREAM_ID
    }

    pub(crate) fn goaway(&self) -> Option<&GoAway> {
        self.goaway.as_ref()
    }

    /// Number of streams that can be opened now.
    pub(crate) fn available_streams(&self) -> usize {
        if self.is_usable() {
            (self.max_streams as usize).saturating_sub(self.streams.len())
        } else {
            0
        }
    }

    /// The server's concurrent stream limit; `u32::MAX` if it has none.
    pub(crate) fn max_streams(&self) -> u32 {
        self.max_streams
    }

    pub(crate) fn open_streams(&self) -> usize {
        self.streams.len()
    }

    /// Bytes to write to the server.
    pub(crate) fn output(&self) -> &[u8] {
        self.out.get(self.written..).unwrap_or_default()
    }

    /// Marks bytes of the output as written.
    pub(crate) fn advance_output(&mut self, bytes: usize) {
        self.written += bytes;
        if self.written >= self.out.len() {
            self.out.clear();
            self.written = 0;
        } else if self.written > OUTPUT_HIGH_WATER_BYTES {
            self.out.drain(..self.written);
            self.written = 0;
        }
        self.send_queued();
    }

    /// Opens a stream. Call this only if [`Self::available_streams`] is above zero.
    pub(crate) fn open(
        &mut self,
        head: &RequestHead,
        path: &[u8],
        body: Bytes,
        expects_body: bool,
        handler: R,
    ) -> u32 {
        let id = self.next_stream_id;
        self.next_stream_id += 2;
        let flags = if body.is_empty() {
            flag::END_HEADERS | flag::END_STREAM
        } else {
            flag::END_HEADERS
        };
        let start = self.out.len();
        self.out.extend_from_slice(&[0; HEADER_BYTES]);
        if std::mem::take(&mut self.is_first_block) {
            self.out.push(NO_DYNAMIC_TABLE);
        }
        head.put(&mut self.out, path, body.len());
        self.finish_headers(start, flags, id);
        let send_window = self.initial_send_window;
        self.streams.insert(
            id,
            Stream {
                handler,
                has_head: false,
                content_length: None,
                expects_body,
                received: 0,
                recv_window: if self.is_throttling { 0 } else { WINDOW_BYTES },
                is_throttled: self.is_throttling,
                send_window,
                unsent: body,
                is_queued: false,
            },
        );
        if flags & flag::END_STREAM == 0 {
            self.enqueue(id);
            self.send_queued();
        }
        id
    }

    /// Gives every later stream an empty receive window, so that the server can send no data on it before
    /// [`Self::unthrottle`] or [`Self::grant`]. The initial window size can only be set for all streams of a
    /// connection.
    pub(crate) fn enable_throttling(&mut self) {
        if std::mem::replace(&mut self.is_throttling, true) {
            return;
        }
        let [n0, n1] = setting::INITIAL_WINDOW_SIZE.to_be_bytes();
        put(&mut self.out, kind::SETTINGS, 0, 0, &[n0, n1, 0, 0, 0, 0]);
        // The setting also shrinks the windows of open streams, so restore them.
        for id in self.streams.keys() {
            let increment = (WINDOW_BYTES as u32).to_be_bytes();
            put(&mut self.out, kind::WINDOW_UPDATE, 0, *id, &increment);
        }
    }

    /// Lets the server send at full speed on a new stream.
    pub(crate) fn unthrottle(&mut self, id: u32) {
        if self.is_throttling
            && self.grant(id, WINDOW_BYTES as u32)
            && let Some(stream) = self.streams.get_mut(&id)
        {
            stream.is_throttled = false;
        }
    }

    /// Lets the server send up to `bytes` bytes on a stream. Returns false if the stream has ended.
    pub(crate) fn grant(&mut self, id: u32, bytes: u32) -> bool {
        let Some(stream) = self.streams.get_mut(&id) else {
            return false;
        };
        if let Ok(increment @ 1..) = u32::try_from(i64::from(bytes) - stream.recv_window) {
            stream.recv_window += i64::from(increment);
            let increment = increment.to_be_bytes();
            put(&mut self.out, kind::WINDOW_UPDATE, 0, id, &increment);
        }
        true
    }

    /// Writes the frame header of the HEADERS frame that starts at `start`, and splits a frame that is too long into
    /// CONTINUATION frames.
    fn finish_headers(&mut self, start: usize, flags: u8, stream: u32) {
        let payload_bytes = self.out.len() - start - HEADER_BYTES;
        let mut header = Header {
            payload_bytes,
            kind: kind::HEADERS,
            flags,
            stream,
        };
        if payload_bytes > self.max_frame_bytes {
            let block = self.out.split_off(start + HEADER_BYTES);
            self.out.truncate(start);
            let mut fragments = block.chunks(self.max_frame_bytes).peekable();
            header.flags &= !flag::END_HEADERS;
            while let Some(fragment) = fragments.next() {
                if fragments.peek().is_none() {
                    header.flags |= flag::END_HEADERS;
                }
                put(&mut self.out, header.kind, header.flags, stream, fragment);
                header.kind = kind::CONTINUATION;
                header.flags = 0;
            }
        } else if let Some(slot) = self.out.get_mut(start..start + HEADER_BYTES) {
            slot.copy_from_slice(&header.to_bytes());
        }
    }

    /// Queues a stream that has unsent request body data.
    fn enqueue(&mut self, id: u32) {
        if let Some(stream) = self.streams.get_mut(&id)
            && !stream.unsent.is_empty()
            && stream.send_window > 0
            && !stream.is_queued
        {
            stream.is_queued = true;
            self.send_queue.push_back(id);
        }
    }

    /// Sends the request bodies of queued streams round-robin, one frame each, as far as the windows and the output
    /// buffer allow.
    fn send_queued(&mut self) {
        while self.send_window > 0
            && self.output().len() < OUTPUT_HIGH_WATER_BYTES
            && let Some(id) = self.send_queue.pop_front()
        {
            let Some(stream) = self.streams.get_mut(&id) else {
                continue;
            };
            stream.is_queued = false;
            let window = self.send_window.min(stream.send_window);
            let Ok(window @ 1..) = usize::try_from(window) else {
                continue;
            };
            let bytes = window.min(self.max_frame_bytes).min(stream.unsent.len());
            let chunk = stream.unsent.split_to(bytes);
            self.send_window -= bytes as i64;
            stream.send_window -= bytes as i64;
            let flags = if stream.unsent.is_empty() {
                flag::END_STREAM
            } else {
                0
            };
            put(&mut self.out, kind::DATA, flags, id, &chunk);
            self.enqueue(id);
        }
    }

    fn remove(&mut self, id: u32) -> Option<Stream<R>> {
        let stream = self.streams.remove(&id)?;
        if stream.is_queued {
            self.send_queue.retain(|&queued| queued != id);
        }
        Some(stream)
    }

    /// Resets a stream and returns its handler. Returns `None` if the stream has already ended.
    pub(crate) fn cancel(&mut self, id: u32) -> Option<R> {
        let stream = self.remove(id)?;
        self.reset(id, ErrorCode::CANCEL);
        Some(stream.handler)
    }

    /// Removes all streams after the connection was lost. Returns their handlers without calling `end`.
    pub(crate) fn drain_streams(&mut self) -> Vec<R> {
        self.send_queue.clear();
        self.streams
            .drain()
            .map(|(_, stream)| stream.handler)
            .collect()
    }

    /// Sends a GOAWAY. `violation` is the reason if the server violated the protocol.
    pub(crate) fn send_goaway(&mut self, violation: Option<ProtocolViolation>) {
        let code = violation.map_or(ErrorCode::NO_ERROR, |violation| violation.code);
        let message = violation.map_or("", |violation| violation.message);
        // The last stream opened by the server is 0: without push, a server cannot open any.
        let mut payload = vec![0; 4];
        payload.extend_from_slice(&code.0.to_be_bytes());
        payload.extend_from_slice(message.as_bytes());
        put(&mut self.out, kind::GOAWAY, 0, 0, &payload);
    }

    fn reset(&mut self, id: u32, code: ErrorCode) {
        put(
            &mut self.out,
            kind::RST_STREAM,
            0,
            id,
            &code.0.to_be_bytes(),
        );
    }

    fn end(&mut self, id: u32, end: StreamEnd) {
        if let Some(stream) = self.remove(id) {
            stream.handler.end(end);
        }
    }

    /// Ends and resets a stream on which the server violated the protocol.
    fn abort(&mut self, id: u32, violation: ProtocolViolation) {
        self.end(id, StreamEnd::Malformed(violation));
        self.reset(id, violation.code);
    }

    /// Processes bytes from the server, in chunks of any size.
    pub(crate) fn receive(&mut self, mut bytes: &[u8]) -> Result<(), ProtocolViolation> {
        loop {
            if self.partial_data.is_some() {
                bytes = self.on_data_chunk(bytes);
                if self.partial_data.is_some() {
                    return Ok(());
                }
            } else if self.partial_frame.is_empty() {
                match self.try_process_frame(bytes)? {
                    Some(rest) => bytes = rest,
                    None => {
                        self.partial_frame.extend_from_slice(bytes);
                        return Ok(());
                    }
                }
            } else {
                let needed = missing_bytes(&self.partial_frame)?;
                let (taken, rest) = bytes.split_at(needed.min(bytes.len()));
                self.partial_frame.extend_from_slice(taken);
                bytes = rest;
                if missing_bytes(&self.partial_frame)? == 0 {
                    let mut frame = std::mem::take(&mut self.partial_frame);
                    let result = self.try_process_frame(&frame).map(|_| ());
                    // Keep the buffer for the next frame.
                    frame.clear();
                    self.partial_frame = frame;
                    result?;
                } else if bytes.is_empty() {
                    return Ok(());
                }
            }
        }
    }

    /// Processes the first frame (for DATA, only the frame header), and returns the remaining bytes. Returns `None` if
    /// the frame is incomplete.
    fn try_process_frame<'a>(
        &mut self,
        bytes: &'a [u8],
    ) -> Result<Option<&'a [u8]>, ProtocolViolation> {
        let Some((header, payload)) = split_header(bytes) else {
            return Ok(None);
        };
        check_size(header)?;
        if header.kind == kind::DATA {
            // The first byte of a padded frame is the length of the padding.
            if header.has_flag(flag::PADDED) && payload.is_empty() {
                return Ok(None);
            }
            return self.on_data_header(header, payload).map(Some);
        }
        let Some((payload, rest)) = payload.split_at_checked(header.payload_bytes) else {
            return Ok(None);
        };
        self.on_frame(header, payload)?;
        Ok(Some(rest))
    }

    /// Processes the header of a DATA frame and its padding length, if any. Returns the remaining bytes.
    fn on_data_header<'a>(
        &mut self,
        header: Header,
        payload: &'a [u8],
    ) -> Result<&'a [u8], ProtocolViolation> {
        self.expect_no_block()?;
        self.expect_opened(header.stream)?;
        let (padding, remaining, payload) = match payload.split_first() {
            Some((&padding, rest)) if header.has_flag(flag::PADDED) => {
                let remaining = header
                    .payload_bytes
                    .checked_sub(1 + usize::from(padding))
                    .ok_or(protocol_violation(
                        ErrorCode::PROTOCOL_ERROR,
                        "padding longer than its frame",
                    ))?;
                (usize::from(padding), remaining, rest)
            }
            _ => (0, header.payload_bytes, payload),
        };
        self.count_received(header)?;
        self.partial_data = Some(PartialData {
            stream: header.stream,
            remaining,
            padding,
            is_end: header.has_flag(flag::END_STREAM),
        });
        Ok(payload)
    }

    /// Counts received data for flow control, including padding.
    fn count_received(&mut self, header: Header) -> Result<(), ProtocolViolation> {
        let bytes = header.payload_bytes as i64;
        self.recv_window -= bytes;
        if self.recv_window < 0 {
            return connection_error(ErrorCode::FLOW_CONTROL_ERROR, "more DATA than the window");
        }
        if self.recv_window < REFILL_BYTES {
            let increment = (WINDOW_BYTES - self.recv_window) as u32;
            self.recv_window = WINDOW_BYTES;
            put(
                &mut self.out,
                kind::WINDOW_UPDATE,
                0,
                0,
                &increment.to_be_bytes(),
            );
        }
        let id = header.stream;
        let Some(stream) = self.streams.get_mut(&id) else {
            return Ok(());
        };
        stream.recv_window -= bytes;
        if stream.recv_window < 0 {
            let message = "more DATA than the window of the stream";
            self.abort(
                id,
                protocol_violation(ErrorCode::FLOW_CONTROL_ERROR, message),
            );
        } else if stream.recv_window < REFILL_BYTES
            && !stream.is_throttled
            && !header.has_flag(flag::END_STREAM)
        {
            let increment = (WINDOW_BYTES - stream.recv_window) as u32;
            stream.recv_window = WINDOW_BYTES;
            put(
                &mut self.out,
                kind::WINDOW_UPDATE,
                0,
                id,
                &increment.to_be_bytes(),
            );
        }
        Ok(())
    }

    /// Processes the next part of a DATA frame. Returns the bytes that follow the frame.
    fn on_data_chunk<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let Some(mut data) = self.partial_data.take() else {
            return bytes;
        };
        let (chunk, rest) = bytes.split_at(data.remaining.min(bytes.len()));
        data.remaining -= chunk.len();
        let skipped = if data.remaining == 0 {
            data.padding.min(rest.len())
        } else {
            0
        };
        data.padding -= skipped;
        if !chunk.is_empty() {
            self.deliver(data.stream, chunk);
        }
        if data.remaining > 0 || data.padding > 0 {
            self.partial_data = Some(data);
        } else if data.is_end {
            self.complete(data.stream);
        }
        rest.get(skipped..).unwrap_or_default()
    }

    fn deliver(&mut self, id: u32, chunk: &[u8]) {
        // Data may still arrive for a cancelled stream until the server receives the reset.
        let Some(stream) = self.streams.get_mut(&id) else {
            return;
        };
        if !stream.has_head {
            let message = "a body before its headers";
            return self.abort(id, protocol_violation(ErrorCode::PROTOCOL_ERROR, message));
        }
        stream.received += chunk.len() as u64;
        if stream
            .content_length
            .is_some_and(|expected| stream.received > expected)
        {
            self.end(id, StreamEnd::LengthMismatch);
            return self.reset(id, ErrorCode::PROTOCOL_ERROR);
        }
        if stream.handler.data(chunk) == Step::Done {
            self.end(id, StreamEnd::Cancelled);
            self.reset(id, ErrorCode::CANCEL);
        }
    }

    /// Handles the end of the server's side of a stream.
    fn complete(&mut self, id: u32) {
        let Some(stream) = self.streams.get(&id) else {
            return;
        };
        let end = if !stream.has_head {
            StreamEnd::Malformed(protocol_violation(
                ErrorCode::PROTOCOL_ERROR,
                "an end before the headers",
            ))
        } else if stream
            .content_length
            .is_some_and(|expected| stream.received != expected)
        {
            StreamEnd::LengthMismatch
        } else {
            StreamEnd::Complete
        };
        let has_unsent_body = !stream.unsent.is_empty();
        self.end(id, end);
        if has_unsent_body {
            // The response is complete, so the server does not need the rest of the request body.
            self.reset(id, ErrorCode::NO_ERROR);
        }
    }

    fn expect_no_block(&self) -> Result<(), ProtocolViolation> {
        match self.partial_block {
            None => Ok(()),
            Some(_) => connection_error(
                ErrorCode::PROTOCOL_ERROR,
                "another frame within a header block",
            ),
        }
    }

    /// Checks that a stream was opened. Only this client opens streams, and client streams have odd IDs.
    fn expect_opened(&self, id: u32) -> Result<(), ProtocolViolation> {
        if id.is_multiple_of(2) || id >= self.next_stream_id {
            connection_error(ErrorCode::PROTOCOL_ERROR, "a frame on an idle stream")
        } else {
            Ok(())
        }
    }

    /// Processes a complete frame other than DATA.
    fn on_frame(&mut self, header: Header, payload: &[u8]) -> Result<(), ProtocolViolation> {
        if header.kind == kind::CONTINUATION {
            return self.on_continuation(header, payload);
        }
        self.expect_no_block()?;
        if !self.has_settings && header.kind != kind::SETTINGS {
            return connection_error(ErrorCode::PROTOCOL_ERROR, "the first frame is not SETTINGS");
        }
        match header.kind {
            kind::HEADERS => self.on_headers(header, payload),
            kind::RST_STREAM => self.on_rst_stream(header, payload),
            kind::SETTINGS => self.on_settings(header, payload),
            kind::PUSH_PROMISE => connection_error(ErrorCode::PROTOCOL_ERROR, "PUSH_PROMISE"),
            kind::PING => self.on_ping(header, payload),
            kind::GOAWAY => self.on_goaway(header, payload),
            kind::WINDOW_UPDATE => self.on_window_update(header, payload),
            // Ignore PRIORITY and unknown frame types.
            _ => Ok(()),
        }
    }

    fn on_headers(&mut self, header: Header, payload: &[u8]) -> Result<(), ProtocolViolation> {
        self.expect_opened(header.stream)?;
        let message = "HEADERS too short for its flags";
        let too_short = protocol_violation(ErrorCode::FRAME_SIZE_ERROR, message);
        let (mut fragment, mut padding) = (payload, 0);
        if header.has_flag(flag::PADDED) {
            let (first, rest) = fragment.split_first().ok_or(too_short)?;
            (fragment, padding) = (rest, usize::from(*first));
        }
        if header.has_flag(flag::PRIORITY) {
            fragment = fragment.get(5..).ok_or(too_short)?;
        }
        let bytes = fragment
            .len()
            .checked_sub(padding)
            .ok_or(protocol_violation(
                ErrorCode::PROTOCOL_ERROR,
                "padding longer than its frame",
            ))?;
        fragment = fragment.get(..bytes).unwrap_or_default();
        let is_end = header.has_flag(flag::END_STREAM);
        if header.has_flag(flag::END_HEADERS) {
            return self.on_header_block(header.stream, is_end, fragment);
        }
        self.partial_block = Some(PartialBlock {
            stream: header.stream,
            is_end,
            bytes: fragment.to_vec(),
            frames: 1,
        });
        Ok(())
    }

    fn on_continuation(&mut self, header: Header, payload: &[u8]) -> Result<(), ProtocolViolation> {
        let Some(mut block) = self.partial_block.take() else {
            return connection_error(ErrorCode::PROTOCOL_ERROR, "CONTINUATION of nothing");
        };
        if block.stream != header.stream {
            return connection_error(
                ErrorCode::PROTOCOL_ERROR,
                "CONTINUATION of another stream's headers",
            );
        }
        block.frames += 1;
        if block.frames > MAX_BLOCK_FRAMES || block.bytes.len() + payload.len() > MAX_BLOCK_BYTES {
            return connection_error(
                ErrorCode::ENHANCE_YOUR_CALM,
                "a header block of more than 256 KiB or 64 frames",
            );
        }
        block.bytes.extend_from_slice(payload);
        if header.has_flag(flag::END_HEADERS) {
            return self.on_header_block(block.stream, block.is_end, &block.bytes);
        }
        self.partial_block = Some(block);
        Ok(())
    }

    /// Processes a complete header block: an informational response, response headers, or trailers.
    fn on_header_block(
        &mut self,
        id: u32,
        is_end: bool,
        block: &[u8],
    ) -> Result<(), ProtocolViolation> {
        let message = "a header block that cannot be read";
        let decode_error = protocol_violation(ErrorCode::COMPRESSION_ERROR, message);
        let Some(stream) = self.streams.get_mut(&id) else {
            return Ok(());
        };
        if stream.has_head {
            hpack::validate(block).map_err(|_| decode_error)?;
            if is_end {
                self.complete(id);
            } else {
                let message = "trailers that do not end the stream";
                self.abort(id, protocol_violation(ErrorCode::PROTOCOL_ERROR, message));
            }
            return Ok(());
        }
        let Ok(response) = ResponseHead::parse(block) else {
            hpack::validate(block).map_err(|_| decode_error)?;
            // The block can be decoded, but is not a valid response.
            let message = "response headers without a status or with two lengths";
            self.abort(id, protocol_violation(ErrorCode::PROTOCOL_ERROR, message));
            return Ok(());
        };
        if (100..200).contains(&response.status) {
            if is_end {
                let message = "an informational response that ends the stream";
                self.abort(id, protocol_violation(ErrorCode::PROTOCOL_ERROR, message));
            }
            return Ok(());
        }
        stream.has_head = true;
        if stream.expects_body && !matches!(response.status, 204 | 304) {
            stream.content_length = response.content_length;
        }
        stream.handler.head(&response);
        if is_end {
            self.complete(id);
        }
        Ok(())
    }

    fn on_rst_stream(&mut self, header: Header, payload: &[u8]) -> Result<(), ProtocolViolation> {
        self.expect_opened(header.stream)?;
        let code = fixed_u32(payload, "RST_STREAM of a wrong size")?;
        let id = header.stream;
        let Some(stream) = self.streams.get(&id) else {
            return Ok(());
        };
        // If the response was already complete, the reset only means that the server does not need the rest of the
        // request body.
        let is_complete = stream.has_head
            && ErrorCode(code) == ErrorCode::NO_ERROR
            && stream.content_length == Some(stream.received);
        self.end(
            id,
            if is_complete {
                StreamEnd::Complete
            } else {
                StreamEnd::Reset(ErrorCode(code))
            },
        );
        Ok(())
    }

    fn on_settings(&mut self, header: Header, payload: &[u8]) -> Result<(), ProtocolViolation> {
        if header.stream != 0 {
            return connection_error(ErrorCode::PROTOCOL_ERROR, "SETTINGS on a stream");
        }
        if header.has_flag(flag::ACK) {
            return if payload.is_empty() {
                Ok(())
            } else {
                connection_error(ErrorCode::FRAME_SIZE_ERROR, "SETTINGS ACK with a payload")
            };
        }
        let (settings, rest) = payload.as_chunks::<6>();
        if !rest.is_empty() {
            return connection_error(ErrorCode::FRAME_SIZE_ERROR, "SETTINGS of a wrong size");
        }
        let mut is_window_changed = false;
        for &[n0, n1, v0, v1, v2, v3] in settings {
            let value = u32::from_be_bytes([v0, v1, v2, v3]);
            match u16::from_be_bytes([n0, n1]) {
                setting::ENABLE_PUSH if value != 0 => {
                    return connection_error(
                        ErrorCode::PROTOCOL_ERROR,
                        "a server that enables push",
                    );
                }
                setting::MAX_CONCURRENT_STREAMS => self.max_streams = value,
                setting::INITIAL_WINDOW_SIZE => {
                    self.set_initial_window(i64::from(value))?;
                    is_window_changed = true;
                }
                setting::MAX_FRAME_SIZE => {
                    let bytes = value as usize;
                    if !(DEFAULT_MAX_FRAME_BYTES..1 << 24).contains(&bytes) {
                        return connection_error(
                            ErrorCode::PROTOCOL_ERROR,
                            "a wrong MAX_FRAME_SIZE",
                        );
                    }
                    self.max_frame_bytes = bytes;
                }
                _ => {}
            }
        }
        if !self.has_settings {
            self.has_settings = true;
            let names = settings.iter().map(|&[n0, n1, ..]| [n0, n1]);
            let is_limited = names
                .map(u16::from_be_bytes)
                .any(|name| name == setting::MAX_CONCURRENT_STREAMS);
            if !is_limited {
                self.max_streams = u32::MAX;
            }
        }
        self.send_ack(kind::SETTINGS, &[])?;
        // Acknowledge first: only then does the server know that the new window size is in use.
        if is_window_changed {
            let ids: Vec<u32> = self.streams.keys().copied().collect();
            for id in ids {
                self.enqueue(id);
            }
            self.send_queued();
        }
        Ok(())
    }

    /// Also changes the windows of open streams, which may become negative (RFC 9113, section 6.9.2).
    fn set_initial_window(&mut self, bytes: i64) -> Result<(), ProtocolViolation> {
        if bytes > MAX_WINDOW_BYTES {
            return connection_error(ErrorCode::FLOW_CONTROL_ERROR, "a wrong INITIAL_WINDOW_SIZE");
        }
        let change = bytes - self.initial_send_window;
        self.initial_send_window = bytes;
        for stream in self.streams.values_mut() {
            stream.send_window += change;
            if stream.send_window > MAX_WINDOW_BYTES {
                return connection_error(ErrorCode::FLOW_CONTROL_ERROR, "a window beyond 2^31 - 1");
            }
        }
        Ok(())
    }

    fn on_ping(&mut self, header: Header, payload: &[u8]) -> Result<(), ProtocolViolation> {
        if header.stream != 0 {
            return connection_error(ErrorCode::PROTOCOL_ERROR, "PING on a stream");
        }
        if payload.len() != PING_PAYLOAD.len() {
            return connection_error(ErrorCode::FRAME_SIZE_ERROR, "PING of a wrong size");
        }
        if header.has_flag(flag::ACK) {
            self.ping_acks = self
                .ping_acks
                .saturating_add(u32::from(payload == PING_PAYLOAD));
            return Ok(());
        }
        self.send_ack(kind::PING, payload)
    }

    fn send_ack(&mut self, kind: u8, payload: &[u8]) -> Result<(), ProtocolViolation> {
        if self.output().len() > MAX_OUTPUT_BYTES {
            return connection_error(
                ErrorCode::ENHANCE_YOUR_CALM,
                "a flood of PING or SETTINGS that reads no answers",
            );
        }
        put(&mut self.out, kind, flag::ACK, 0, payload);
        Ok(())
    }

    fn on_goaway(&mut self, header: Header, payload: &[u8]) -> Result<(), ProtocolViolation> {
        if header.stream != 0 {
            return connection_error(ErrorCode::PROTOCOL_ERROR, "GOAWAY on a stream");
        }
        let (Some(last_stream), Some(code), Some(debug)) = (
            read_u32(payload),
            payload.get(4..).and_then(read_u32),
            payload.get(8..),
        ) else {
            return connection_error(ErrorCode::FRAME_SIZE_ERROR, "GOAWAY of a wrong size");
        };
        let last_stream = last_stream & 0x7fff_ffff;
        self.goaway = Some(GoAway {
            last_stream,
            code: ErrorCode(code),
            debug: String::from_utf8_lossy(debug).into_owned(),
        });
        let unprocessed: Vec<u32> = self
            .streams
            .keys()
            .copied()
            .filter(|&id| id > last_stream)
            .collect();
        for id in unprocessed {
            self.end(id, StreamEnd::Unprocessed);
        }
        Ok(())
    }

    fn on_window_update(
        &mut self,
        header: Header,
        payload: &[u8],
    ) -> Result<(), ProtocolViolation> {
        let increment = fixed_u32(payload, "WINDOW_UPDATE of a wrong size")? & 0x7fff_ffff;
        let increment = i64::from(increment);
        if header.stream == 0 {
            self.send_window += increment;
            if increment == 0 {
                return connection_error(ErrorCode::PROTOCOL_ERROR, "WINDOW_UPDATE by nothing");
            }
            if self.send_window > MAX_WINDOW_BYTES {
                return connection_error(ErrorCode::FLOW_CONTROL_ERROR, "a window beyond 2^31 - 1");
            }
            self.send_queued();
            return Ok(());
        }
        self.expect_opened(header.stream)?;
        let id = header.stream;
        let Some(stream) = self.streams.get_mut(&id) else {
            return Ok(());
        };
        stream.send_window += increment;
        if increment == 0 {
            let message = "WINDOW_UPDATE by nothing";
            self.abort(id, protocol_violation(ErrorCode::PROTOCOL_ERROR, message));
        } else if stream.send_window > MAX_WINDOW_BYTES {
            let message = "a window beyond 2^31 - 1";
            self.abort(
                id,
                protocol_violation(ErrorCode::FLOW_CONTROL_ERROR, message),
            );
        } else {
            self.enqueue(id);
            self.send_queued();
        }
        Ok(())
    }
}

fn split_header(bytes: &[u8]) -> Option<(Header, &[u8])> {
    let (header, rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    Some((Header::parse(*header), rest))
}

/// Number of further bytes needed to process a frame. For DATA, only the frame header and the padding length are
/// needed.
fn missing_bytes(partial: &[u8]) -> Result<usize, ProtocolViolation> {
    let total = match split_header(partial) {
        None => HEADER_BYTES,
        Some((header, _)) => {
            check_size(header)?;
            HEADER_BYTES
                + if header.kind == kind::DATA {
                    usize::from(header.has_flag(flag::PADDED))
                } else {
                    header.payload_bytes
                }
        }
    };
    Ok(total.saturating_sub(partial.len()))
}

fn check_size(header: Header) -> Result<(), ProtocolViolation> {
    // This client's SETTINGS do not allow frames above the default size.
    if header.payload_bytes > DEFAULT_MAX_FRAME_BYTES {
        return connection_error(ErrorCode::FRAME_SIZE_ERROR, "a frame of more than 16 KiB");
    }
    if header.kind == kind::DATA && header.has_flag(flag::PADDED) && header.payload_bytes == 0 {
        return connection_error(ErrorCode::FRAME_SIZE_ERROR, "DATA too short for its flags");
    }
    Ok(())
}

fn fixed_u32(payload: &[u8], message: &'static str) -> Result<u32, ProtocolViolation> {
    match <[u8; 4]>::try_from(payload) {
        Ok(bytes) => Ok(u32::from_be_bytes(bytes)),
        Err(_) => connection_error(ErrorCode::FRAME_SIZE_ERROR, message),
    }
}

/// A fast hasher for stream IDs. The client chooses the IDs, so a server cannot provoke collisions.
#[derive(Debug, Default)]
pub(crate) struct StreamHasher(u64);

impl Hasher for StreamHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u32(u32::from(*byte));
        }
    }

    fn write_u32(&mut self, number: u32) {
        self.0 = (self.0 ^ u64::from(number)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 ^= self.0 >> 32;
    }
}

#[cfg(test)]
mod tests;
