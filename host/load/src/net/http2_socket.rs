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
    dial::Dialer,
    exchange::{End, Event, Exchange},
    http2::{self, Machine, Receiver, Response, Step},
    lost::{ConnectError, Lost, Stage},
    prepared::Overrides,
    socket::Stamp,
    stream::{ByteStream, READ_BYTES},
};

/// Number of bytes that a task reads before it yields to other connections, so that small responses do not wait behind
/// a large body.
const TURN_BYTES: usize = 128 * 1024;
/// Number of window updates per second for a throttled stream.
const TICKS_PER_SECOND: u32 = 10;

#[derive(Debug)]
pub(crate) struct Http2Socket {
    machine: RefCell<Machine<Incoming>>,
    heard: Rc<Heard>,
    /// True once a request was sent. If the connection is lost before that, the server is probably rejecting
    /// connections.
    pub(crate) was_used: Cell<bool>,
    /// True if the socket accepts no new streams, and closes after the last stream has ended.
    is_retired: Cell<bool>,
    is_lost: Cell<bool>,
    /// True while clients handle events. A write follows, so requests that they send need not wake the task.
    is_driven: Cell<bool>,
    driver: RefCell<Option<Waker>>,
}

/// Events that have not been delivered to the clients yet.
#[derive(Debug)]
struct Heard {
    stamp: Rc<Stamp>,
    events: RefCell<VecDeque<Event>>,
}

/// Handles the response of a stream, and turns it into events.
#[derive(Debug)]
struct Incoming {
    exchange: Exchange,
    heard: Rc<Heard>,
}

impl Heard {
    fn push(&self, event: Event) {
        self.events.borrow_mut().push_back(event);
    }
}

impl Receiver for Incoming {
    fn head(&mut self, response: &Response<'_>) {
        let at = self.heard.stamp.received_after(self.exchange.sent);
        let header = |name: &str| response.header(name);
        let content_type = response.content_type();
        if self.exchange.begin(
            response.status,
            at,
            response.is_gzip,
            content_type.as_deref(),
            header,
        ) {
            self.heard.push(Event::WatchBegan(self.exchange.client));
        }
    }

    fn data(&mut self, piece: &[u8]) -> Step {
        self.exchange.take(piece, &self.heard.stamp)
    }

    fn end(self, end: http2::StreamEnd) {
        let at = self.heard.stamp.received_after(self.exchange.sent);
        let end = match end {
            http2::StreamEnd::Complete | http2::StreamEnd::Enough => End::Complete,
            other => End::Stream(other),
        };
        let completion = self.exchange.complete(end, at);
        self.heard.push(Event::Completed(completion));
    }
}

impl Http2Socket {
    /// Dials, then waits for a PING acknowledgement, which the server's SETTINGS precede.
    pub(crate) async fn open(dialer: &Dialer) -> Result<(Rc<Self>, ByteStream), ConnectError> {
        let started = Instant::now();
        let dialed = dialer.dial().await?;
        let mut stream = dialed.stream;
        let socket = Rc::new(Self {
            machine: RefCell::new(Machine::new()),
            heard: Rc::new(Heard {
                stamp: dialed.stamp,
                events: RefCell::default(),
            }),
            was_used: Cell::new(false),
            is_retired: Cell::new(false),
            is_lost: Cell::new(false),
            is_driven: Cell::new(false),
            driver: RefCell::new(None),
        });
        let shake = poll_fn(|cx| match socket.poll(&mut stream, cx, &|| {}) {
            Poll::Ready(lost) => {
                let error = ConnectError::new(&dialed.address, Stage::Http2, &lost, lost.clone());
                Poll::Ready(Err(error))
            }
            Poll::Pending if socket.machine.borrow().is_established() => Poll::Ready(Ok(())),
            Poll::Pending => Poll::Pending,
        });
        dialer
            .within(started, Stage::Http2, &dialed.address, shake)
            .await?;
        Ok((socket, stream))
    }

    /// Number of streams that can be opened now.
    pub(crate) fn room(&self) -> usize {
        if self.is_lost.get() {
            0
        } else {
            self.machine.borrow().room()
        }
    }

    pub(crate) fn max_streams(&self) -> u32 {
        self.machine.borrow().max_streams()
    }

    pub(crate) fn is_usable(&self) -> bool {
        !self.is_lost.get() && self.machine.borrow().is_usable()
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
        let own_head =
            (!overrides.headers.is_empty()).then(|| request.head.with(&overrides.headers));
        let incoming = Incoming {
            exchange,
            heard: Rc::clone(&self.heard),
        };
        let mut machine = self.machine.borrow_mut();
        let is_slow = request.bytes_per_second.is_some();
        if is_slow {
            machine.hold_back();
        }
        let id = machine.open(
            own_head.as_ref().unwrap_or(&request.head),
            path.as_str().as_bytes(),
            body.clone(),
            request.method != Method::HEAD,
            incoming,
        );
        if !is_slow {
            machine.release(id);
        }
        drop(machine);
        self.wake_driver();
        id
    }

    /// Limits the server to `bytes_per_second` on a stream, until the stream ends.
    pub(crate) async fn read_slowly(self: Rc<Self>, stream: u32, bytes_per_second: NonZeroU32) {
        let bytes = (bytes_per_second.get() / TICKS_PER_SECOND).max(1);
        while self.machine.borrow_mut().grant(stream, bytes) {
            self.wake_driver();
            tokio::time::sleep(Duration::from_secs(1) / TICKS_PER_SECOND).await;
        }
    }

    /// Cancels a stream. Returns `None` if the stream has already ended.
    pub(crate) fn cancel(&self, stream: u32) -> Option<Exchange> {
        let incoming = self.machine.borrow_mut().cancel(stream)?;
        self.wake_driver();
        Some(incoming.exchange)
    }

    pub(crate) fn next_event(&self) -> Option<Event> {
        self.heard.events.borrow_mut().pop_front()
    }

    fn wake_driver(&self) {
        if !self.is_driven.get()
            && let Some(driver) = self.driver.borrow().as_ref()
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
        tell: &dyn Fn(),
    ) -> Poll<Lost> {
        {
            let mut driver = self.driver.borrow_mut();
            if !driver
                .as_ref()
                .is_some_and(|known| known.will_wake(cx.waker()))
            {
                *driver = Some(cx.waker().clone());
            }
        }
        let moved = self.read(stream, cx).and_then(|()| {
            self.is_driven.set(true);
            tell();
            self.is_driven.set(false);
            // If a write fails, read once more: the server may have sent a GOAWAY before it closed the connection.
            self.write(stream, cx)
                .or_else(|lost| self.read(stream, cx).and(Err(lost)))
        });
        let lost = match moved {
            Err(lost) => self.explain(lost, stream, cx),
            Ok(()) if self.is_retired.get() && self.machine.borrow().open_streams() == 0 => {
                self.machine.borrow_mut().say_goodbye(None);
                // This GOAWAY is optional, so do not wait until it can be written.
                let _ = self.write(stream, cx);
                let _ = Pin::new(stream).poll_shutdown(cx);
                Lost::Closed
            }
            Ok(()) => return Poll::Pending,
        };
        self.is_lost.set(true);
        let abandoned = self.machine.borrow_mut().abandon();
        for Incoming { exchange, heard } in abandoned {
            // The timestamp of the last read would be wrong here, because no data arrived for this exchange.
            let completion = exchange.complete(End::Lost(lost.clone()), Instant::now());
            heard.push(Event::Completed(completion));
        }
        tell();
        Poll::Ready(lost)
    }

    fn read(&self, stream: &mut ByteStream, cx: &mut Context<'_>) -> Result<(), Lost> {
        let mut taken = 0;
        while taken < TURN_BYTES {
            let mut result = Ok(());
            let received = stream.poll_receive(cx, READ_BYTES, &mut |data| {
                result = result.and_then(|()| self.machine.borrow_mut().receive(data));
            });
            result.map_err(Lost::Violation)?;
            match received {
                Poll::Pending => return Ok(()),
                Poll::Ready(Err(error)) => return Err(Lost::from(&error)),
                Poll::Ready(Ok(0)) => return Err(Lost::Closed),
                Poll::Ready(Ok(count)) => taken += count,
            }
        }
        // Wakes this task again after other tasks have run and the runtime has polled the sockets.
        let _ = pin!(tokio::task::yield_now()).poll(cx);
        Ok(())
    }

    fn write(&self, stream: &mut ByteStream, cx: &mut Context<'_>) -> Result<(), Lost> {
        let mut machine = self.machine.borrow_mut();
        let failed = |error: io::Error| Lost::from(&error);
        while !machine.output().is_empty() {
            match Pin::new(&mut *stream).poll_write(cx, machine.output()) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Err(error)) => return Err(failed(error)),
                Poll::Ready(Ok(0)) => return Err(failed(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(count)) => machine.written(count),
            }
        }
        match Pin::new(stream).poll_flush(cx) {
            Poll::Ready(result) => result.map_err(failed),
            Poll::Pending => Ok(()),
        }
    }

    /// Determines why a connection was lost, preferring an earlier GOAWAY from the server. If the server violated the
    /// protocol, sends a GOAWAY to the server.
    fn explain(&self, lost: Lost, stream: &mut ByteStream, cx: &mut Context<'_>) -> Lost {
        let goaway = self.machine.borrow().goaway().cloned();
        match (lost, goaway) {
            (Lost::Violation(violation), _) => {
                self.machine.borrow_mut().say_goodbye(Some(violation));
                let _ = self.write(stream, cx);
                Lost::Violation(violation)
            }
            (_, Some(goaway)) => Lost::GoAway(goaway),
            (lost, None) => lost,
        }
    }
}
