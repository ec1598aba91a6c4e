//! Connects an HTTP/2 [`StateMachine`] to a socket. One task moves the bytes between them.
//!
//! After each read, the clients receive their responses. Any requests that they send in return are written in the same
//! poll of the task.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    future::{Future as _, poll_fn},
    io,
    num::NonZeroU32,
    pin::{Pin, pin},
    rc::Rc,
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

use http::Method;
use tokio::io::AsyncWrite as _;

use super::{
    byte_stream::{ByteStream, MAX_READ_BYTES},
    dial::Dialer,
    error::{ConnectError, ConnectStage, ConnectionFailure},
    http2::{self, ResponseHandler, ResponseHead, StateMachine, Step},
    in_flight_request::{Event, Exchange, ExchangeEnd},
    prepared_request::Overrides,
    timestamping_socket::ReceiveTimestamp,
};

/// Number of bytes that a task reads before it yields to other connections, so that small responses do not wait behind
/// a large body.
const READ_BUDGET_BYTES: usize = 128 * 1024;
/// Number of window updates per second for a throttled stream.
const TICKS_PER_SECOND: u32 = 10;
/// Even with a stream limit of one, a slow server gets the time to acknowledge the ping that follows the first cancellation.
const MIN_SILENT_CANCELS: u32 = 2;

#[derive(Debug)]
pub(crate) struct Http2Socket {
    machine: RefCell<StateMachine<ExchangeHandler>>,
    event_queue: Rc<EventQueue>,
    /// True once a request was sent. If the connection is lost before that, the server is probably rejecting
    /// connections.
    pub(crate) was_used: Cell<bool>,
    /// True if the socket accepts no new streams, and closes after the last stream has ended.
    is_retired: Cell<bool>,
    is_lost: Cell<bool>,
    has_missed_ping: Cell<bool>,
    /// The number of requests that were sent and cancelled since the server fell silent, and the start of that silence.
    silent_cancels: Cell<Option<(u32, Instant)>>,
    /// True while clients handle events. A write follows, so requests that they send need not wake the task.
    is_delivering: Cell<bool>,
    driver_waker: RefCell<Option<Waker>>,
}

/// Events that have not been delivered to the clients yet.
#[derive(Debug)]
struct EventQueue {
    timestamp: Rc<ReceiveTimestamp>,
    events: RefCell<VecDeque<Event>>,
}

/// Handles the response of a stream, and turns it into events.
#[derive(Debug)]
struct ExchangeHandler {
    exchange: Exchange,
    event_queue: Rc<EventQueue>,
}

impl EventQueue {
    fn push(&self, event: Event) {
        self.events.borrow_mut().push_back(event);
    }
}

impl ResponseHandler for ExchangeHandler {
    fn head(&mut self, response: &ResponseHead<'_>) {
        let received_at = self
            .event_queue
            .timestamp
            .received_after(self.exchange.sent_at);
        if response.has_warning {
            for (encoded, decode) in response.warnings() {
                self.exchange.on_warning(encoded, decode);
            }
        }
        let header = |name: &str| response.header(name);
        let content_type = response.content_type();
        if self.exchange.on_headers(
            response.status,
            received_at,
            response.is_gzip,
            content_type.as_deref(),
            header,
        ) {
            self.event_queue
                .push(Event::WatchStarted(self.exchange.client));
        }
    }

    fn data(&mut self, chunk: &[u8]) -> Step {
        self.exchange.on_data(chunk, &self.event_queue.timestamp)
    }

    fn end(self, end: http2::StreamEnd) {
        let received_at = self
            .event_queue
            .timestamp
            .received_after(self.exchange.sent_at);
        let end = match end {
            http2::StreamEnd::Complete | http2::StreamEnd::Cancelled => ExchangeEnd::Complete,
            other => ExchangeEnd::Stream(other),
        };
        let completion = self.exchange.complete(end, received_at);
        self.event_queue.push(Event::Completed(completion));
    }
}

impl Http2Socket {
    /// Dials, then waits for a PING acknowledgement, which the server's SETTINGS precede.
    pub(crate) async fn open(dialer: &Dialer) -> Result<(Rc<Self>, ByteStream), ConnectError> {
        let started = Instant::now();
        let dialed = dialer.dial().await?;
        let mut stream = dialed.stream;
        let socket = Rc::new(Self {
            machine: RefCell::new(StateMachine::new()),
            event_queue: Rc::new(EventQueue {
                timestamp: dialed.timestamp,
                events: RefCell::default(),
            }),
            was_used: Cell::new(false),
            is_retired: Cell::new(false),
            is_lost: Cell::new(false),
            has_missed_ping: Cell::new(false),
            silent_cancels: Cell::new(None),
            is_delivering: Cell::new(false),
            driver_waker: RefCell::new(None),
        });
        let handshake = poll_fn(|cx| match socket.poll(&mut stream, cx, &|| {}) {
            Poll::Ready(failure) => {
                let error = ConnectError::new(
                    &dialed.address,
                    ConnectStage::Http2,
                    &failure,
                    failure.clone(),
                );
                Poll::Ready(Err(error))
            }
            Poll::Pending if socket.machine.borrow().is_established() => Poll::Ready(Ok(())),
            Poll::Pending => Poll::Pending,
        });
        dialer
            .with_timeout(started, ConnectStage::Http2, &dialed.address, handshake)
            .await?;
        Ok((socket, stream))
    }

    /// Number of streams that can be opened now.
    pub(crate) fn available_streams(&self) -> usize {
        if self.is_lost.get() {
            0
        } else {
            self.machine.borrow().available_streams()
        }
    }

    pub(crate) fn max_streams(&self) -> u32 {
        self.machine.borrow().max_streams()
    }

    pub(crate) fn is_usable(&self) -> bool {
        let is_hung = self.count_silent_cancels() >= self.max_streams().max(MIN_SILENT_CANCELS);
        !self.is_lost.get() && !is_hung && self.machine.borrow().is_usable()
    }

    /// The number of requests that were sent and cancelled since the server last sent anything. As in client-go, these
    /// requests count against the stream limit until the server shows that it is alive.
    fn count_silent_cancels(&self) -> u32 {
        match self.silent_cancels.get() {
            Some((count, since)) if since == self.event_queue.timestamp.last_received() => count,
            _ => 0,
        }
    }

    pub(crate) fn had_goaway(&self) -> bool {
        self.machine.borrow().goaway().is_some()
    }

    /// Stops opening streams, and closes the socket after the last one has ended.
    pub(crate) fn retire(&self) {
        self.is_retired.set(true);
        self.wake_driver();
    }

    /// Opens a stream. Call this only if [`Self::available_streams`] is above zero.
    pub(crate) fn send(&self, exchange: Exchange, overrides: &Overrides) -> u32 {
        self.was_used.set(true);
        let request = Rc::clone(&exchange.request);
        let path = overrides.path.as_ref().unwrap_or(&request.path);
        let body = overrides.body.as_ref().unwrap_or(&request.body);
        let custom_head =
            (!overrides.headers.is_empty()).then(|| request.head.with_headers(&overrides.headers));
        let handler = ExchangeHandler {
            exchange,
            event_queue: Rc::clone(&self.event_queue),
        };
        let mut machine = self.machine.borrow_mut();
        let is_throttled = request.bytes_per_second.is_some();
        if is_throttled {
            machine.enable_throttling();
        }
        let id = machine.open(
            custom_head.as_ref().unwrap_or(&request.head),
            path.as_str().as_bytes(),
            body.clone(),
            request.method != Method::HEAD,
            handler,
        );
        if !is_throttled {
            machine.unthrottle(id);
        }
        drop(machine);
        self.wake_driver();
        id
    }

    /// Limits the server to `bytes_per_second` on a stream, until the stream ends.
    pub(crate) async fn throttle_stream(self: Rc<Self>, stream: u32, bytes_per_second: NonZeroU32) {
        let bytes = (bytes_per_second.get() / TICKS_PER_SECOND).max(1);
        while self.machine.borrow_mut().grant(stream, bytes) {
            self.wake_driver();
            tokio::time::sleep(Duration::from_secs(1) / TICKS_PER_SECOND).await;
        }
    }

    /// Pings the server after `interval` of silence, and ends the connection if the silence continues. TCP cannot detect
    /// a hung server, because its kernel or a load balancer still acknowledges all bytes.
    pub(crate) async fn check_health(self: Rc<Self>, interval: Duration) {
        let timestamp = &self.event_queue.timestamp;
        while !self.has_missed_ping.get() {
            let silent_since = timestamp.last_received();
            tokio::time::sleep_until((silent_since + interval).into()).await;
            if timestamp.last_received() == silent_since {
                self.machine.borrow_mut().send_ping();
                self.wake_driver();
                tokio::time::sleep(interval / 2).await;
                // After a pause of the process, the acknowledgement may be waiting in the socket.
                tokio::task::yield_now().await;
                self.has_missed_ping
                    .set(timestamp.last_received() == silent_since);
            }
        }
        self.wake_driver();
    }

    /// Cancels a stream. Returns `None` if the stream has already ended.
    pub(crate) fn cancel(&self, stream: u32) -> Option<Exchange> {
        let handler = self.machine.borrow_mut().cancel(stream)?;
        let silent_since = self.event_queue.timestamp.last_received();
        if handler.exchange.sent_at > silent_since {
            let count = self.count_silent_cancels();
            // The first cancellation in a silence checks whether the server is alive.
            if count == 0 {
                self.machine.borrow_mut().send_ping();
            }
            self.silent_cancels.set(Some((count + 1, silent_since)));
        }
        self.wake_driver();
        Some(handler.exchange)
    }

    pub(crate) fn next_event(&self) -> Option<Event> {
        self.event_queue.events.borrow_mut().pop_front()
    }

    fn wake_driver(&self) {
        if !self.is_delivering.get()
            && let Some(driver) = self.driver_waker.borrow().as_ref()
        {
            driver.wake_by_ref();
        }
    }

    /// Reads and writes until both would block. `deliver_events` is called between reading and writing, to deliver
    /// events to the clients. Returns `Ready` when the connection is closed; all of its exchanges have ended by then.
    pub(crate) fn poll(
        &self,
        stream: &mut ByteStream,
        cx: &mut Context<'_>,
        deliver_events: &dyn Fn(),
    ) -> Poll<ConnectionFailure> {
        {
            let mut driver = self.driver_waker.borrow_mut();
            if !driver
                .as_ref()
                .is_some_and(|waker| waker.will_wake(cx.waker()))
            {
                *driver = Some(cx.waker().clone());
            }
        }
        let result = self.read(stream, cx).and_then(|()| {
            self.is_delivering.set(true);
            deliver_events();
            self.is_delivering.set(false);
            // If a write fails, read once more: the server may have sent a GOAWAY before it closed the connection.
            self.write(stream, cx)
                .or_else(|failure| self.read(stream, cx).and(Err(failure)))
        });
        let failure = match result {
            Err(failure) => self.resolve_failure(failure, stream, cx),
            Ok(()) if self.has_missed_ping.get() => ConnectionFailure::PingTimeout,
            Ok(()) if self.is_retired.get() && self.machine.borrow().open_streams() == 0 => {
                self.machine.borrow_mut().send_goaway(None);
                // This GOAWAY is optional, so do not wait until it can be written.
                let _ = self.write(stream, cx);
                let _ = Pin::new(stream).poll_shutdown(cx);
                ConnectionFailure::Closed
            }
            Ok(()) => return Poll::Pending,
        };
        self.is_lost.set(true);
        let orphaned = self.machine.borrow_mut().drain_streams();
        for ExchangeHandler {
            exchange,
            event_queue,
        } in orphaned
        {
            // The timestamp of the last read would be wrong here, because no data arrived for this exchange.
            let completion =
                exchange.complete(ExchangeEnd::ConnectionLost(failure.clone()), Instant::now());
            event_queue.push(Event::Completed(completion));
        }
        deliver_events();
        Poll::Ready(failure)
    }

    fn read(&self, stream: &mut ByteStream, cx: &mut Context<'_>) -> Result<(), ConnectionFailure> {
        let mut total = 0;
        while total < READ_BUDGET_BYTES {
            let mut result = Ok(());
            let received = stream.poll_receive(cx, MAX_READ_BYTES, &mut |data| {
                result = result.and_then(|()| self.machine.borrow_mut().receive(data));
            });
            result.map_err(ConnectionFailure::Violation)?;
            match received {
                Poll::Pending => return Ok(()),
                Poll::Ready(Err(error)) => return Err(ConnectionFailure::from(&error)),
                Poll::Ready(Ok(0)) => return Err(ConnectionFailure::Closed),
                Poll::Ready(Ok(count)) => total += count,
            }
        }
        // Wakes this task again after other tasks have run and the runtime has polled the sockets.
        let _ = pin!(tokio::task::yield_now()).poll(cx);
        Ok(())
    }

    fn write(
        &self,
        stream: &mut ByteStream,
        cx: &mut Context<'_>,
    ) -> Result<(), ConnectionFailure> {
        let mut machine = self.machine.borrow_mut();
        let to_failure = |error: io::Error| ConnectionFailure::from(&error);
        while !machine.output().is_empty() {
            match Pin::new(&mut *stream).poll_write(cx, machine.output()) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Err(error)) => return Err(to_failure(error)),
                Poll::Ready(Ok(0)) => return Err(to_failure(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(count)) => machine.advance_output(count),
            }
        }
        match Pin::new(stream).poll_flush(cx) {
            Poll::Ready(result) => result.map_err(to_failure),
            Poll::Pending => Ok(()),
        }
    }

    /// Determines why a connection was lost, preferring an earlier GOAWAY from the server. If the server violated the
    /// protocol, sends a GOAWAY to the server.
    fn resolve_failure(
        &self,
        failure: ConnectionFailure,
        stream: &mut ByteStream,
        cx: &mut Context<'_>,
    ) -> ConnectionFailure {
        let goaway = self.machine.borrow().goaway().cloned();
        match (failure, goaway) {
            (ConnectionFailure::Violation(violation), _) => {
                self.machine.borrow_mut().send_goaway(Some(violation));
                let _ = self.write(stream, cx);
                ConnectionFailure::Violation(violation)
            }
            (_, Some(goaway)) => ConnectionFailure::GoAway(goaway),
            (failure, None) => failure,
        }
    }
}
