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
    hpack::{self, Head, NO_DYNAMIC_TABLE, Response},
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
const ENOUGH_OUTPUT_BYTES: usize = 256 << 10;
/// Maximum size of the output buffer when a PING or SETTINGS is acknowledged. Without this limit, a server that floods
/// these frames and never reads the acknowledgements would exhaust memory.
const MAX_OUTPUT_BYTES: usize = 16 << 20;
/// The highest stream ID in use. The connection is replaced well before the IDs run out.
const LAST_STREAM: u32 = (1 << 31) - 1_000_001;
/// Payload of this client's PINGs.
const PING: [u8; 8] = *b"kperf-h2";

/// Handles the response of one stream. `end` is called exactly once, unless the stream is cancelled.
pub(crate) trait Receiver {
    /// Called with the final response headers, but not for informational responses.
    fn head(&mut self, response: &Response<'_>);
    /// Called with each chunk of the body. If it returns `Done`, the stream is cancelled and `end` is called
    /// immediately.
    fn data(&mut self, piece: &[u8]) -> Step;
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
    Enough,
    /// The server reset the stream.
    Reset(ErrorCode),
    /// According to its GOAWAY, the server did not process the request.
    Unprocessed,
    /// The response violated the protocol.
    Malformed(Violation),
    /// The length of the body differs from `content-length`.
    WrongLength,
}

/// A violation of the protocol by the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub(crate) struct Violation {
    pub(crate) code: ErrorCode,
    pub(crate) message: &'static str,
}

const fn broken(code: ErrorCode, message: &'static str) -> Violation {
    Violation { code, message }
}

fn violation<T>(code: ErrorCode, message: &'static str) -> Result<T, Violation> {
    Err(broken(code, message))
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
    receiver: R,
    has_head: bool,
    /// `content-length`; `None` for a response to HEAD and for a 304, which have no body.
    announced: Option<u64>,
    has_body: bool,
    received: u64,
    /// Bytes that the server may still send on this stream.
    window: i64,
    /// True if the window is refilled only by [`StateMachine::grant`].
    is_slow: bool,
    /// Bytes that may still be sent to the server on this stream.
    send_window: i64,
    /// The part of the request body that has not been sent yet.
    unsent: Bytes,
    /// True if the stream is in [`StateMachine::send_queue`].
    is_queued: bool,
}

/// A partially received DATA frame. Its payload is passed on immediately, without buffering.
#[derive(Clone, Copy, Debug)]
struct Data {
    stream: u32,
    left: usize,
    padding: usize,
    is_end: bool,
}

/// A partially received header block.
#[derive(Debug)]
struct Block {
    stream: u32,
    is_end: bool,
    bytes: Vec<u8>,
    frames: u32,
}

/// One HTTP/2 connection.
#[derive(Debug)]
pub(crate) struct Machine<R> {
    out: Vec<u8>,
    /// Number of bytes of `out` that were written to the socket.
    written: usize,
    /// The start of an incomplete frame; for DATA, only the frame header.
    start: Vec<u8>,
    data: Option<Data>,
    block: Option<Block>,
    streams: HashMap<u32, Stream<R>, BuildHasherDefault<StreamHasher>>,
    next_stream: u32,
    is_first_block: bool,
    max_streams: u32,
    initial_send_window: i64,
    max_frame_bytes: usize,
    send_window: i64,
    window: i64,
    /// True if new streams start with an empty receive window.
    holds_back: bool,
    /// Streams with unsent request body data that wait for the connection window or for space in the output buffer. A
    /// stream whose own window is empty is queued when that window is updated.
    queue: VecDeque<u32>,
    goaway: Option<GoAway>,
    has_settings: bool,
    pongs: u32,
}

impl<R: Receiver> Machine<R> {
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
        let more = (WINDOW_BYTES - DEFAULT_WINDOW_BYTES) as u32;
        put(&mut out, kind::WINDOW_UPDATE, 0, 0, &more.to_be_bytes());
        put(&mut out, kind::PING, 0, 0, &PING);
        Self {
            out,
            written: 0,
            start: Vec::new(),
            data: None,
            block: None,
            streams: HashMap::default(),
            next_stream: 1,
            is_first_block: true,
            // Used until the server's SETTINGS arrive: RFC 9113, section 6.5.2, recommends that servers allow at least 100.
            max_streams: 100,
            initial_send_window: DEFAULT_WINDOW_BYTES,
            max_frame_bytes: DEFAULT_MAX_FRAME_BYTES,
            send_window: DEFAULT_WINDOW_BYTES,
            window: WINDOW_BYTES,
            holds_back: false,
            queue: VecDeque::new(),
            goaway: None,
            has_settings: false,
            pongs: 0,
        }
    }

    /// True if the server has sent its SETTINGS and acknowledged the PING.
    pub(crate) fn is_established(&self) -> bool {
        self.has_settings && self.pongs > 0
    }

    /// True if new streams may be opened: the server has sent no GOAWAY, and stream IDs remain.
    pub(crate) fn is_usable(&self) -> bool {
        self.goaway.is_none() && self.next_stream <= LAST_STREAM
    }

    pub(crate) fn goaway(&self) -> Option<&GoAway> {
        self.goaway.as_ref()
    }

    /// Number of streams that can be opened now.
    pub(crate) fn room(&self) -> usize {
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
    pub(crate) fn written(&mut self, bytes: usize) {
        self.written += bytes;
        if self.written >= self.out.len() {
            self.out.clear();
            self.written = 0;
        } else if self.written > ENOUGH_OUTPUT_BYTES {
            self.out.drain(..self.written);
            self.written = 0;
        }
        self.send_queued();
    }

    /// Opens a stream. Call this only if [`Self::available_streams`] is above zero.
    pub(crate) fn open(
        &mut self,
        head: &Head,
        path: &[u8],
        body: Bytes,
        expects_body: bool,
        receiver: R,
    ) -> u32 {
        let id = self.next_stream;
        self.next_stream += 2;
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
        self.seal_headers(start, flags, id);
        let send_window = self.initial_send_window;
        self.streams.insert(
            id,
            Stream {
                receiver,
                has_head: false,
                announced: None,
                has_body: expects_body,
                received: 0,
                window: if self.holds_back { 0 } else { WINDOW_BYTES },
                is_slow: self.holds_back,
                send_window,
                unsent: body,
                is_queued: false,
            },
        );
        self.queue(id);
        self.send_queued();
        id
    }

    /// Gives every later stream an empty receive window, so that the server can send no data on it before
    /// [`Self::unthrottle`] or [`Self::grant`]. The initial window size can only be set for all streams of a
    /// connection.
    pub(crate) fn hold_back(&mut self) {
        if std::mem::replace(&mut self.holds_back, true) {
            return;
        }
        let [n0, n1] = setting::INITIAL_WINDOW_SIZE.to_be_bytes();
        put(&mut self.out, kind::SETTINGS, 0, 0, &[n0, n1, 0, 0, 0, 0]);
        // The setting also shrinks the windows of open streams, so restore them.
        for id in self.streams.keys() {
            let more = (WINDOW_BYTES as u32).to_be_bytes();
            put(&mut self.out, kind::WINDOW_UPDATE, 0, *id, &more);
        }
    }

    /// Lets the server send at full speed on a new stream.
    pub(crate) fn release(&mut self, id: u32) {
        if self.holds_back
            && self.grant(id, WINDOW_BYTES as u32)
            && let Some(stream) = self.streams.get_mut(&id)
        {
            stream.is_slow = false;
        }
    }

    /// Lets the server send up to `bytes` bytes on a stream. Returns false if the stream has ended.
    pub(crate) fn grant(&mut self, id: u32, bytes: u32) -> bool {
        let Some(stream) = self.streams.get_mut(&id) else {
            return false;
        };
        if let Ok(more @ 1..) = u32::try_from(i64::from(bytes) - stream.window) {
            stream.window += i64::from(more);
            let more = more.to_be_bytes();
            put(&mut self.out, kind::WINDOW_UPDATE, 0, id, &more);
        }
        true
    }

    /// Writes the frame header of the HEADERS frame that starts at `start`, and splits a frame that is too long into
    /// CONTINUATION frames.
    fn seal_headers(&mut self, start: usize, flags: u8, stream: u32) {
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
            let mut pieces = block.chunks(self.max_frame_bytes).peekable();
            header.flags &= !flag::END_HEADERS;
            while let Some(piece) = pieces.next() {
                if pieces.peek().is_none() {
                    header.flags |= flag::END_HEADERS;
                }
                put(&mut self.out, header.kind, header.flags, stream, piece);
                header.kind = kind::CONTINUATION;
                header.flags = 0;
            }
        } else if let Some(place) = self.out.get_mut(start..start + HEADER_BYTES) {
            place.copy_from_slice(&header.bytes());
        }
    }

    /// Queues a stream that has unsent request body data.
    fn queue(&mut self, id: u32) {
        if let Some(stream) = self.streams.get_mut(&id)
            && !stream.unsent.is_empty()
            && stream.send_window > 0
            && !stream.is_queued
        {
            stream.is_queued = true;
            self.queue.push_back(id);
        }
    }

    /// Sends the request bodies of queued streams round-robin, one frame each, as far as the windows and the output
    /// buffer allow.
    fn send_queued(&mut self) {
        while self.send_window > 0
            && self.output().len() < ENOUGH_OUTPUT_BYTES
            && let Some(id) = self.queue.pop_front()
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
            let piece = stream.unsent.split_to(bytes);
            self.send_window -= bytes as i64;
            stream.send_window -= bytes as i64;
            let flags = if stream.unsent.is_empty() {
                flag::END_STREAM
            } else {
                0
            };
            put(&mut self.out, kind::DATA, flags, id, &piece);
            self.queue(id);
        }
    }

    fn remove(&mut self, id: u32) -> Option<Stream<R>> {
        let stream = self.streams.remove(&id)?;
        if stream.is_queued {
            self.queue.retain(|&queued| queued != id);
        }
        Some(stream)
    }

    /// Resets a stream and returns its handler. Returns `None` if the stream has already ended.
    pub(crate) fn cancel(&mut self, id: u32) -> Option<R> {
        let stream = self.remove(id)?;
        self.reset(id, ErrorCode::CANCEL);
        Some(stream.receiver)
    }

    /// Removes all streams after the connection was lost. Returns their handlers without calling `end`.
    pub(crate) fn abandon(&mut self) -> Vec<R> {
        self.queue.clear();
        self.streams
            .drain()
            .map(|(_, stream)| stream.receiver)
            .collect()
    }

    /// Sends a GOAWAY. `violation` is the reason if the server violated the protocol.
    pub(crate) fn say_goodbye(&mut self, violation: Option<Violation>) {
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
            stream.receiver.end(end);
        }
    }

    /// Ends and resets a stream on which the server violated the protocol.
    fn abort(&mut self, id: u32, violation: Violation) {
        self.end(id, StreamEnd::Malformed(violation));
        self.reset(id, violation.code);
    }

    /// Processes bytes from the server, in chunks of any size.
    pub(crate) fn receive(&mut self, mut bytes: &[u8]) -> Result<(), Violation> {
        loop {
            if self.data.is_some() {
                bytes = self.data_piece(bytes);
                if self.data.is_some() {
                    return Ok(());
                }
            } else if self.start.is_empty() {
                match self.whole_frame(bytes)? {
                    Some(rest) => bytes = rest,
                    None => {
                        self.start.extend_from_slice(bytes);
                        return Ok(());
                    }
                }
            } else {
                let wanted = missing(&self.start)?;
                let (taken, rest) = bytes.split_at(wanted.min(bytes.len()));
                self.start.extend_from_slice(taken);
                bytes = rest;
                if missing(&self.start)? == 0 {
                    let mut frame = std::mem::take(&mut self.start);
                    let result = self.whole_frame(&frame).map(|_| ());
                    // Keep the buffer for the next frame.
                    frame.clear();
                    self.start = frame;
                    result?;
                } else if bytes.is_empty() {
                    return Ok(());
                }
            }
        }
    }

    /// Processes the first frame (for DATA, only the frame header), and returns the remaining bytes. Returns `None` if
    /// the frame is incomplete.
    fn whole_frame<'a>(&mut self, bytes: &'a [u8]) -> Result<Option<&'a [u8]>, Violation> {
        let Some((header, payload)) = split_header(bytes) else {
            return Ok(None);
        };
        check_size(header)?;
        if header.kind == kind::DATA {
            // The first byte of a padded frame is the length of the padding.
            if header.has(flag::PADDED) && payload.is_empty() {
                return Ok(None);
            }
            return self.data_begins(header, payload).map(Some);
        }
        let Some((payload, rest)) = payload.split_at_checked(header.payload_bytes) else {
            return Ok(None);
        };
        self.frame(header, payload)?;
        Ok(Some(rest))
    }

    /// Processes the header of a DATA frame and its padding length, if any. Returns the remaining bytes.
    fn data_begins<'a>(
        &mut self,
        header: Header,
        payload: &'a [u8],
    ) -> Result<&'a [u8], Violation> {
        self.expect_no_block()?;
        self.expect_opened(header.stream)?;
        let (padding, left, payload) = match payload.split_first() {
            Some((&padding, rest)) if header.has(flag::PADDED) => {
                let left = header
                    .payload_bytes
                    .checked_sub(1 + usize::from(padding))
                    .ok_or(broken(
                        ErrorCode::PROTOCOL_ERROR,
                        "padding exceeds the frame length",
                    ))?;
                (usize::from(padding), left, rest)
            }
            _ => (0, header.payload_bytes, payload),
        };
        self.count_received(header)?;
        self.data = Some(Data {
            stream: header.stream,
            left,
            padding,
            is_end: header.has(flag::END_STREAM),
        });
        Ok(payload)
    }

    /// Counts received data for flow control, including padding.
    fn count_received(&mut self, header: Header) -> Result<(), Violation> {
        let bytes = header.payload_bytes as i64;
        self.window -= bytes;
        if self.window < 0 {
            return violation(
                ErrorCode::FLOW_CONTROL_ERROR,
                "DATA exceeds the connection window",
            );
        }
        if self.window < REFILL_BYTES {
            let more = (WINDOW_BYTES - self.window) as u32;
            self.window = WINDOW_BYTES;
            put(
                &mut self.out,
                kind::WINDOW_UPDATE,
                0,
                0,
                &more.to_be_bytes(),
            );
        }
        let id = header.stream;
        let Some(stream) = self.streams.get_mut(&id) else {
            return Ok(());
        };
        stream.window -= bytes;
        if stream.window < 0 {
            let why = "DATA exceeds the stream window";
            self.abort(id, broken(ErrorCode::FLOW_CONTROL_ERROR, why));
        } else if stream.window < REFILL_BYTES && !stream.is_slow && !header.has(flag::END_STREAM) {
            let more = (WINDOW_BYTES - stream.window) as u32;
            stream.window = WINDOW_BYTES;
            put(
                &mut self.out,
                kind::WINDOW_UPDATE,
                0,
                id,
                &more.to_be_bytes(),
            );
        }
        Ok(())
    }

    /// Processes the next part of a DATA frame. Returns the bytes that follow the frame.
    fn data_piece<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let Some(mut data) = self.data.take() else {
            return bytes;
        };
        let (piece, rest) = bytes.split_at(data.left.min(bytes.len()));
        data.left -= piece.len();
        let skipped = if data.left == 0 {
            data.padding.min(rest.len())
        } else {
            0
        };
        data.padding -= skipped;
        if !piece.is_empty() {
            self.deliver(data.stream, piece);
        }
        if data.left > 0 || data.padding > 0 {
            self.data = Some(data);
        } else if data.is_end {
            self.complete(data.stream);
        }
        rest.get(skipped..).unwrap_or_default()
    }

    fn deliver(&mut self, id: u32, piece: &[u8]) {
        // Data may still arrive for a cancelled stream until the server receives the reset.
        let Some(stream) = self.streams.get_mut(&id) else {
            return;
        };
        if !stream.has_head {
            let why = "DATA before the response headers";
            return self.abort(id, broken(ErrorCode::PROTOCOL_ERROR, why));
        }
        stream.received += piece.len() as u64;
        if stream.announced.is_some_and(|most| stream.received > most) {
            self.end(id, StreamEnd::WrongLength);
            return self.reset(id, ErrorCode::PROTOCOL_ERROR);
        }
        if stream.receiver.data(piece) == Step::Done {
            self.end(id, StreamEnd::Enough);
            self.reset(id, ErrorCode::CANCEL);
        }
    }

    /// Handles the end of the server's side of a stream.
    fn complete(&mut self, id: u32) {
        let Some(stream) = self.streams.get(&id) else {
            return;
        };
        let end = if !stream.has_head {
            StreamEnd::Malformed(broken(
                ErrorCode::PROTOCOL_ERROR,
                "stream ended before the response headers",
            ))
        } else if stream.announced.is_some_and(|all| stream.received != all) {
            StreamEnd::WrongLength
        } else {
            StreamEnd::Complete
        };
        let is_body_left = !stream.unsent.is_empty();
        self.end(id, end);
        if is_body_left {
            // The response is complete, so the server does not need the rest of the request body.
            self.reset(id, ErrorCode::NO_ERROR);
        }
    }

    fn expect_no_block(&self) -> Result<(), Violation> {
        match self.block {
            None => Ok(()),
            Some(_) => violation(
                ErrorCode::PROTOCOL_ERROR,
                "unexpected frame inside a header block",
            ),
        }
    }

    /// Checks that a stream was opened. Only this client opens streams, and client streams have odd IDs.
    fn expect_opened(&self, id: u32) -> Result<(), Violation> {
        if id.is_multiple_of(2) || id >= self.next_stream {
            violation(ErrorCode::PROTOCOL_ERROR, "frame on an idle stream")
        } else {
            Ok(())
        }
    }

    /// Processes a complete frame other than DATA.
    fn frame(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        if header.kind == kind::CONTINUATION {
            return self.continuation(header, payload);
        }
        self.expect_no_block()?;
        if !self.has_settings && header.kind != kind::SETTINGS {
            return violation(ErrorCode::PROTOCOL_ERROR, "the first frame is not SETTINGS");
        }
        match header.kind {
            kind::HEADERS => self.headers(header, payload),
            kind::RST_STREAM => self.rst_stream(header, payload),
            kind::SETTINGS => self.settings(header, payload),
            kind::PUSH_PROMISE => violation(ErrorCode::PROTOCOL_ERROR, "PUSH_PROMISE"),
            kind::PING => self.ping(header, payload),
            kind::GOAWAY => self.goodbye(header, payload),
            kind::WINDOW_UPDATE => self.window_update(header, payload),
            // Ignore PRIORITY and unknown frame types.
            _ => Ok(()),
        }
    }

    fn headers(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        self.expect_opened(header.stream)?;
        let why = "HEADERS too short for its flags";
        let too_short = broken(ErrorCode::FRAME_SIZE_ERROR, why);
        let (mut block, mut padding) = (payload, 0);
        if header.has(flag::PADDED) {
            let (first, rest) = block.split_first().ok_or(too_short)?;
            (block, padding) = (rest, usize::from(*first));
        }
        if header.has(flag::PRIORITY) {
            block = block.get(5..).ok_or(too_short)?;
        }
        let bytes = block.len().checked_sub(padding).ok_or(broken(
            ErrorCode::PROTOCOL_ERROR,
            "padding exceeds the frame length",
        ))?;
        block = block.get(..bytes).unwrap_or_default();
        let is_end = header.has(flag::END_STREAM);
        if header.has(flag::END_HEADERS) {
            return self.block(header.stream, is_end, block);
        }
        self.block = Some(Block {
            stream: header.stream,
            is_end,
            bytes: block.to_vec(),
            frames: 1,
        });
        Ok(())
    }

    fn continuation(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        let Some(mut block) = self.block.take() else {
            return violation(ErrorCode::PROTOCOL_ERROR, "CONTINUATION without HEADERS");
        };
        if block.stream != header.stream {
            return violation(
                ErrorCode::PROTOCOL_ERROR,
                "CONTINUATION on the wrong stream",
            );
        }
        block.frames += 1;
        if block.frames > MAX_BLOCK_FRAMES || block.bytes.len() + payload.len() > MAX_BLOCK_BYTES {
            return violation(
                ErrorCode::ENHANCE_YOUR_CALM,
                "header block exceeds 256 KiB or 64 frames",
            );
        }
        block.bytes.extend_from_slice(payload);
        if header.has(flag::END_HEADERS) {
            return self.block(block.stream, block.is_end, &block.bytes);
        }
        self.block = Some(block);
        Ok(())
    }

    /// Processes a complete header block: an informational response, response headers, or trailers.
    fn block(&mut self, id: u32, is_end: bool, block: &[u8]) -> Result<(), Violation> {
        let why = "cannot decode the header block";
        let not_readable = broken(ErrorCode::COMPRESSION_ERROR, why);
        let Some(stream) = self.streams.get_mut(&id) else {
            return Ok(());
        };
        if stream.has_head {
            hpack::check(block).map_err(|_| not_readable)?;
            if is_end {
                self.complete(id);
            } else {
                let why = "trailers without END_STREAM";
                self.abort(id, broken(ErrorCode::PROTOCOL_ERROR, why));
            }
            return Ok(());
        }
        let Ok(response) = Response::parse(block) else {
            hpack::check(block).map_err(|_| not_readable)?;
            // The block can be decoded, but is not a valid response.
            let why = "response headers without a status or with conflicting content-length";
            self.abort(id, broken(ErrorCode::PROTOCOL_ERROR, why));
            return Ok(());
        };
        if (100..200).contains(&response.status) {
            if is_end {
                let why = "informational response with END_STREAM";
                self.abort(id, broken(ErrorCode::PROTOCOL_ERROR, why));
            }
            return Ok(());
        }
        stream.has_head = true;
        if stream.has_body && response.status != 304 {
            stream.announced = response.announced_bytes;
        }
        stream.receiver.head(&response);
        if is_end {
            self.complete(id);
        }
        Ok(())
    }

    fn rst_stream(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        self.expect_opened(header.stream)?;
        let code = fixed_u32(payload, "invalid RST_STREAM length")?;
        let id = header.stream;
        let Some(stream) = self.streams.get(&id) else {
            return Ok(());
        };
        // If the response was already complete, the reset only means that the server does not need the rest of the
        // request body.
        let is_whole = stream.has_head
            && ErrorCode(code) == ErrorCode::NO_ERROR
            && stream.announced == Some(stream.received);
        self.end(
            id,
            if is_whole {
                StreamEnd::Complete
            } else {
                StreamEnd::Reset(ErrorCode(code))
            },
        );
        Ok(())
    }

    fn settings(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        if header.stream != 0 {
            return violation(ErrorCode::PROTOCOL_ERROR, "SETTINGS on a stream");
        }
        if header.has(flag::ACK) {
            return if payload.is_empty() {
                Ok(())
            } else {
                violation(ErrorCode::FRAME_SIZE_ERROR, "SETTINGS ACK with a payload")
            };
        }
        let (settings, rest) = payload.as_chunks::<6>();
        if !rest.is_empty() {
            return violation(ErrorCode::FRAME_SIZE_ERROR, "invalid SETTINGS length");
        }
        let mut is_window_changed = false;
        for &[n0, n1, v0, v1, v2, v3] in settings {
            let value = u32::from_be_bytes([v0, v1, v2, v3]);
            match u16::from_be_bytes([n0, n1]) {
                setting::ENABLE_PUSH if value != 0 => {
                    return violation(ErrorCode::PROTOCOL_ERROR, "server enabled push");
                }
                setting::MAX_CONCURRENT_STREAMS => self.max_streams = value,
                setting::INITIAL_WINDOW_SIZE => {
                    self.set_initial_window(i64::from(value))?;
                    is_window_changed = true;
                }
                setting::MAX_FRAME_SIZE => {
                    let bytes = value as usize;
                    if !(DEFAULT_MAX_FRAME_BYTES..1 << 24).contains(&bytes) {
                        return violation(ErrorCode::PROTOCOL_ERROR, "invalid MAX_FRAME_SIZE");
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
        self.reply(kind::SETTINGS, &[])?;
        // Acknowledge first: only then does the server know that the new window size is in use.
        if is_window_changed {
            let ids: Vec<u32> = self.streams.keys().copied().collect();
            for id in ids {
                self.queue(id);
            }
            self.send_queued();
        }
        Ok(())
    }

    /// Also changes the windows of open streams, which may become negative (RFC 9113, section 6.9.2).
    fn set_initial_window(&mut self, bytes: i64) -> Result<(), Violation> {
        if bytes > MAX_WINDOW_BYTES {
            return violation(ErrorCode::FLOW_CONTROL_ERROR, "invalid INITIAL_WINDOW_SIZE");
        }
        let change = bytes - self.initial_send_window;
        self.initial_send_window = bytes;
        for stream in self.streams.values_mut() {
            stream.send_window += change;
            if stream.send_window > MAX_WINDOW_BYTES {
                return violation(ErrorCode::FLOW_CONTROL_ERROR, "window exceeds 2^31 - 1");
            }
        }
        Ok(())
    }

    fn ping(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        if header.stream != 0 {
            return violation(ErrorCode::PROTOCOL_ERROR, "PING on a stream");
        }
        if payload.len() != PING.len() {
            return violation(ErrorCode::FRAME_SIZE_ERROR, "invalid PING length");
        }
        if header.has(flag::ACK) {
            self.pongs = self.pongs.saturating_add(u32::from(payload == PING));
            return Ok(());
        }
        self.reply(kind::PING, payload)
    }

    fn reply(&mut self, kind: u8, payload: &[u8]) -> Result<(), Violation> {
        if self.output().len() > MAX_OUTPUT_BYTES {
            return violation(
                ErrorCode::ENHANCE_YOUR_CALM,
                "PING or SETTINGS flood with unread acknowledgements",
            );
        }
        put(&mut self.out, kind, flag::ACK, 0, payload);
        Ok(())
    }

    fn goodbye(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        if header.stream != 0 {
            return violation(ErrorCode::PROTOCOL_ERROR, "GOAWAY on a stream");
        }
        let (Some(last_stream), Some(code), Some(debug)) = (
            read_u32(payload),
            payload.get(4..).and_then(read_u32),
            payload.get(8..),
        ) else {
            return violation(ErrorCode::FRAME_SIZE_ERROR, "invalid GOAWAY length");
        };
        let last_stream = last_stream & 0x7fff_ffff;
        self.goaway = Some(GoAway {
            last_stream,
            code: ErrorCode(code),
            debug: String::from_utf8_lossy(debug).into_owned(),
        });
        let beyond: Vec<u32> = self
            .streams
            .keys()
            .copied()
            .filter(|&id| id > last_stream)
            .collect();
        for id in beyond {
            self.end(id, StreamEnd::Unprocessed);
        }
        Ok(())
    }

    fn window_update(&mut self, header: Header, payload: &[u8]) -> Result<(), Violation> {
        let more = fixed_u32(payload, "invalid WINDOW_UPDATE length")? & 0x7fff_ffff;
        let more = i64::from(more);
        if header.stream == 0 {
            self.send_window += more;
            if more == 0 {
                return violation(
                    ErrorCode::PROTOCOL_ERROR,
                    "WINDOW_UPDATE with zero increment",
                );
            }
            if self.send_window > MAX_WINDOW_BYTES {
                return violation(ErrorCode::FLOW_CONTROL_ERROR, "window exceeds 2^31 - 1");
            }
            self.send_queued();
            return Ok(());
        }
        self.expect_opened(header.stream)?;
        let id = header.stream;
        let Some(stream) = self.streams.get_mut(&id) else {
            return Ok(());
        };
        stream.send_window += more;
        if more == 0 {
            let why = "WINDOW_UPDATE with zero increment";
            self.abort(id, broken(ErrorCode::PROTOCOL_ERROR, why));
        } else if stream.send_window > MAX_WINDOW_BYTES {
            let why = "window exceeds 2^31 - 1";
            self.abort(id, broken(ErrorCode::FLOW_CONTROL_ERROR, why));
        } else {
            self.queue(id);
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
fn missing(start: &[u8]) -> Result<usize, Violation> {
    let whole = match split_header(start) {
        None => HEADER_BYTES,
        Some((header, _)) => {
            check_size(header)?;
            HEADER_BYTES
                + if header.kind == kind::DATA {
                    usize::from(header.has(flag::PADDED))
                } else {
                    header.payload_bytes
                }
        }
    };
    Ok(whole.saturating_sub(start.len()))
}

fn check_size(header: Header) -> Result<(), Violation> {
    // This client's SETTINGS do not allow frames above the default size.
    if header.payload_bytes > DEFAULT_MAX_FRAME_BYTES {
        return violation(ErrorCode::FRAME_SIZE_ERROR, "frame exceeds 16 KiB");
    }
    if header.kind == kind::DATA && header.has(flag::PADDED) && header.payload_bytes == 0 {
        return violation(ErrorCode::FRAME_SIZE_ERROR, "DATA too short for its flags");
    }
    Ok(())
}

fn fixed_u32(payload: &[u8], message: &'static str) -> Result<u32, Violation> {
    match <[u8; 4]>::try_from(payload) {
        Ok(bytes) => Ok(u32::from_be_bytes(bytes)),
        Err(_) => violation(ErrorCode::FRAME_SIZE_ERROR, message),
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
