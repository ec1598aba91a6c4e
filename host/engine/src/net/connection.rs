//! A pooled connection that survives the loss of its socket. It queues clients for streams, handles GOAWAY, and
//! reconnects with backoff.
//!
//! Clients get streams in FIFO order. A socket that received a GOAWAY, was lost or has an outdated client certificate
//! accepts no new streams; a replacement is dialled immediately, while the old socket finishes its exchanges. While there
//! is no socket, each failed dial fails the queued requests.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    future::poll_fn,
    rc::Rc,
    time::{Duration, Instant},
};

use tokio::task::spawn_local;

use super::{
    byte_stream::ByteStream,
    dial::Dialer,
    error::ConnectError,
    http1_socket::{Driver, Http1Socket},
    http2_socket::Http2Socket,
    in_flight_request::{Clients, Completion, Event, Exchange, ExchangeEnd},
    prepared_request::Overrides,
};
use crate::config::Protocol;

/// Delay after a failed dial. It doubles with each failure, up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// Cumulative counters for all connections in a shard's connection pool.
#[derive(Debug, Default)]
pub(crate) struct ConnectionCounters {
    pub(crate) goaways: Cell<u64>,
    pub(crate) redials: Cell<u64>,
}

/// A logical connection to the server, backed by the currently open socket.
pub(crate) struct Connection {
    dialer: Rc<Dialer>,
    counters: Rc<ConnectionCounters>,
    socket: RefCell<Option<HttpSocket>>,
    queue: RefCell<VecDeque<u32>>,
    /// The clients that use the connection; `None` between phases.
    clients: RefCell<Option<Rc<dyn Clients>>>,
    is_closed: Cell<bool>,
    /// The version of the client certificate when the socket was dialled.
    certificate_version: Cell<u64>,
    /// Number of clients waiting for a response on this connection. The phase maintains the count.
    pub(crate) in_flight: Cell<u32>,
}

#[derive(Clone, Debug)]
enum HttpSocket {
    Http2(Rc<Http2Socket>),
    Http1(Rc<Http1Socket>),
}

/// A handle to a sent request, which can be cancelled until its response is complete.
#[derive(Debug)]
pub(crate) struct OpenStream {
    socket: HttpSocket,
    id: u32,
}

impl OpenStream {
    /// Cancels and returns the exchange. Returns `None` if it has already ended.
    pub(crate) fn cancel(self) -> Option<Exchange> {
        match self.socket {
            HttpSocket::Http2(socket) => socket.cancel(self.id),
            HttpSocket::Http1(socket) => socket.cancel(),
        }
    }
}

impl HttpSocket {
    fn available_streams(&self) -> usize {
        match self {
            Self::Http2(socket) => socket.available_streams(),
            Self::Http1(socket) => socket.available_streams(),
        }
    }

    fn ptr_eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Http2(this), Self::Http2(other)) => Rc::ptr_eq(this, other),
            (Self::Http1(this), Self::Http1(other)) => Rc::ptr_eq(this, other),
            _ => false,
        }
    }

    fn retire(&self) {
        match self {
            Self::Http2(socket) => socket.retire(),
            Self::Http1(socket) => socket.retire(),
        }
    }
}

impl Connection {
    /// Opens a connection, and returns it with the time that connecting took.
    pub(crate) async fn open(
        dialer: Rc<Dialer>,
        counters: Rc<ConnectionCounters>,
    ) -> Result<(Rc<Self>, Duration), ConnectError> {
        let started = Instant::now();
        let connection = Self::without_socket(dialer, counters);
        connection.dial().await?;
        Ok((connection, started.elapsed()))
    }

    /// Creates another connection to the same server for the same clients, and dials in the background. Clients queue
    /// until the dial succeeds.
    pub(crate) fn open_sibling(&self) -> Rc<Self> {
        let sibling = Self::without_socket(Rc::clone(&self.dialer), Rc::clone(&self.counters));
        sibling.set_clients(self.clients.borrow().clone());
        sibling.dial_in_background();
        sibling
    }

    fn dial_in_background(self: &Rc<Self>) {
        let connection = Rc::clone(self);
        spawn_local(async move { dial_with_backoff(&connection).await });
    }

    /// Replaces the socket if the client certificate has changed since it was dialled.
    pub(crate) fn replace_if_outdated(self: &Rc<Self>) {
        if self.certificate_version.get() != self.dialer.target().headers.certificate_version()
            && let Some(socket) = self.socket.take()
        {
            socket.retire();
            self.dial_in_background();
        }
    }

    fn without_socket(dialer: Rc<Dialer>, counters: Rc<ConnectionCounters>) -> Rc<Self> {
        Rc::new(Self {
            dialer,
            counters,
            socket: RefCell::default(),
            queue: RefCell::default(),
            clients: RefCell::default(),
            is_closed: Cell::new(false),
            certificate_version: Cell::new(0),
            in_flight: Cell::new(0),
        })
    }

    async fn dial(self: &Rc<Self>) -> Result<(), ConnectError> {
        let started = Instant::now();
        let version = self.dialer.target().headers.certificate_version();
        let socket = self.open_socket().await;
        // The dialer records the time of the DNS lookup itself.
        self.dialer.record_time(started.elapsed(), Duration::ZERO);
        *self.socket.borrow_mut() = Some(socket?);
        self.certificate_version.set(version);
        // The certificate may have been renewed during the dial.
        self.replace_if_outdated();
        self.assign_streams();
        Ok(())
    }

    async fn open_socket(self: &Rc<Self>) -> Result<HttpSocket, ConnectError> {
        Ok(match self.dialer.protocol() {
            Protocol::Http2 => {
                let (socket, stream) = Http2Socket::open(&self.dialer).await?;
                spawn_local(drive_http2(Rc::clone(self), Rc::clone(&socket), stream));
                HttpSocket::Http2(socket)
            }
            Protocol::Http1 => {
                let (socket, driver) = Http1Socket::open(&self.dialer).await?;
                spawn_local(drive_http1(Rc::clone(self), Rc::clone(&socket), driver));
                HttpSocket::Http1(socket)
            }
        })
    }

    pub(crate) fn set_clients(&self, clients: Option<Rc<dyn Clients>>) {
        *self.clients.borrow_mut() = clients;
        self.in_flight.set(0);
    }

    fn available_streams(&self) -> usize {
        self.socket
            .borrow()
            .as_ref()
            .map_or(0, HttpSocket::available_streams)
    }

    /// The server's concurrent stream limit. `None` for HTTP/1.1, and while there is no socket.
    pub(crate) fn max_streams(&self) -> Option<u32> {
        match &*self.socket.borrow() {
            Some(HttpSocket::Http2(socket)) => Some(socket.max_streams()),
            Some(HttpSocket::Http1(_)) | None => None,
        }
    }

    /// True if all HTTP/2 streams are in use.
    pub(crate) fn is_at_stream_limit(&self) -> bool {
        self.max_streams().is_some() && self.available_streams() == 0
    }

    /// False after the socket was lost, until a dial succeeds.
    pub(crate) fn has_socket(&self) -> bool {
        self.socket.borrow().is_some()
    }

    /// True once any connection in the pool has received a GOAWAY or has reconnected.
    pub(crate) fn has_seen_disconnects(&self) -> bool {
        self.counters.goaways.get() + self.counters.redials.get() > 0
    }

    /// True if a stream can be opened now and no client is queued.
    pub(crate) fn is_available(&self) -> bool {
        self.queue.borrow().is_empty() && self.available_streams() > 0
    }

    pub(crate) fn queued_clients(&self) -> usize {
        self.queue.borrow().len()
    }

    /// Queues a client for a stream. [`Clients::on_stream_available`] is called when a stream is available.
    pub(crate) fn enqueue(&self, client: u32) {
        self.queue.borrow_mut().push_back(client);
    }

    /// Removes a client from the queue.
    pub(crate) fn dequeue(&self, client: u32) {
        self.queue.borrow_mut().retain(|&other| other != client);
    }

    /// Sends a request. Call this only if the connection is available, or from [`Clients::on_stream_available`].
    /// Returns `None` if no stream is available after all.
    pub(crate) fn send(
        self: &Rc<Self>,
        exchange: Exchange,
        overrides: &Overrides,
    ) -> Option<OpenStream> {
        let socket = self.socket.borrow().clone()?;
        let id = match &socket {
            HttpSocket::Http2(socket) => {
                let bytes_per_second = exchange.request.bytes_per_second;
                let id = socket.send(exchange, overrides);
                if let Some(bytes) = bytes_per_second {
                    spawn_local(Rc::clone(socket).throttle_stream(id, bytes));
                }
                id
            }
            HttpSocket::Http1(socket) => {
                let clients = self.clients.borrow().clone()?;
                let exchange = socket.send(exchange, overrides, clients);
                let connection = Rc::clone(self);
                let task = spawn_local(async move {
                    if exchange.await {
                        connection.assign_streams();
                    }
                });
                *socket.task.borrow_mut() = Some(task.abort_handle());
                // HTTP/1.1 has no stream IDs.
                0
            }
        };
        Some(OpenStream { socket, id })
    }

    /// Assigns available streams to the queued clients.
    fn assign_streams(&self) {
        while !self.queue.borrow().is_empty() && self.available_streams() > 0 {
            let next = self.queue.borrow_mut().pop_front();
            let clients = self.clients.borrow().clone();
            if let (Some(client), Some(clients)) = (next, clients) {
                clients.on_stream_available(client);
            }
        }
    }

    /// Delivers pending events to the clients, then assigns available streams to the queued clients.
    fn deliver_events(self: &Rc<Self>, socket: &Rc<Http2Socket>) {
        if !socket.is_usable() {
            self.retire(&HttpSocket::Http2(Rc::clone(socket)));
        }
        let clients = self.clients.borrow().clone();
        while let Some(event) = socket.next_event() {
            if let Some(clients) = &clients {
                clients.on_event(event);
            }
        }
        self.assign_streams();
    }

    /// Stops using a socket and dials a new one. Does nothing if the socket was already retired.
    fn retire(self: &Rc<Self>, socket: &HttpSocket) {
        let is_current = self
            .socket
            .borrow()
            .as_ref()
            .is_some_and(|current| current.ptr_eq(socket));
        if !is_current {
            return;
        }
        self.socket.take();
        socket.retire();
        let was_used = match socket {
            HttpSocket::Http2(socket) => {
                let goaways = self.counters.goaways.get() + u64::from(socket.had_goaway());
                self.counters.goaways.set(goaways);
                socket.was_used.get()
            }
            HttpSocket::Http1(socket) => socket.was_used.get(),
        };
        if !self.is_closed.get() {
            // If the socket was lost before its first request, the server is probably rejecting connections, so back off.
            spawn_local(redial(Rc::clone(self), was_used));
        }
    }

    /// Closes the connection permanently; no new socket is dialled.
    pub(crate) fn close(&self) {
        self.is_closed.set(true);
        if let Some(socket) = self.socket.take() {
            socket.retire();
        }
    }
}

async fn drive_http2(connection: Rc<Connection>, socket: Rc<Http2Socket>, mut stream: ByteStream) {
    let deliver_events = || connection.deliver_events(&socket);
    let ping_interval = connection.dialer.ping_interval;
    let health_check = spawn_local(Rc::clone(&socket).check_health(ping_interval));
    let lost = poll_fn(|cx| socket.poll(&mut stream, cx, &deliver_events)).await;
    health_check.abort();
    tracing::debug!(%lost, "connection closed");
}

async fn drive_http1(connection: Rc<Connection>, socket: Rc<Http1Socket>, driver: Driver) {
    tokio::select! {
        // A driver error also ends the exchange, which reports the error.
        _ = driver => {}
        () = socket.discarded.notified() => {}
    }
    connection.retire(&HttpSocket::Http1(socket));
}

/// Replaces the socket of a connection.
async fn redial(connection: Rc<Connection>, immediately: bool) {
    if !immediately {
        tokio::time::sleep(backoff(0)).await;
    }
    if dial_with_backoff(&connection).await {
        let counters = &connection.counters;
        counters.redials.set(counters.redials.get() + 1);
    }
}

/// Dials with exponential backoff until the connection has a socket. Returns false if the connection is closed first.
async fn dial_with_backoff(connection: &Rc<Connection>) -> bool {
    let mut attempt = 0;
    while !connection.is_closed.get() {
        match connection.dial().await {
            Ok(()) => {
                // The connection was closed during the dial, so the new socket must be closed too.
                if connection.is_closed.get() {
                    connection.close();
                }
                return true;
            }
            Err(error) => {
                tracing::debug!(%error, attempt, "dial failed");
                // Take the whole queue first, so that clients that requeue immediately wait for the next dial.
                let queued = connection.queue.take();
                let clients = connection.clients.borrow().clone();
                if let Some(clients) = clients {
                    for client in queued {
                        let end = ExchangeEnd::ConnectionLost(error.failure.clone());
                        clients
                            .on_event(Event::Completed(Completion::without_response(client, end)));
                    }
                }
                tokio::time::sleep(backoff(attempt)).await;
                attempt += 1;
            }
        }
    }
    false
}

/// Delay before a dial; `attempt` counts from 0 after the connection was lost.
fn backoff(attempt: u32) -> Duration {
    INITIAL_BACKOFF
        .saturating_mul(1 << attempt.min(16))
        .min(MAX_BACKOFF)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_two_seconds() {
        let delays: Vec<u128> = (0..8).map(|attempt| backoff(attempt).as_millis()).collect();
        assert_eq!(delays, [50, 100, 200, 400, 800, 1600, 2000, 2000]);
        assert_eq!(backoff(u32::MAX), MAX_BACKOFF);
    }
}
