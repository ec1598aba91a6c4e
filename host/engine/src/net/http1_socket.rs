//! HTTP/1.1 on one socket, for one client.

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    io,
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{
    Request,
    header::{CONTENT_ENCODING, CONTENT_TYPE, WARNING},
};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::{sync::Notify, task::AbortHandle};

use super::{
    byte_stream::ByteStream,
    dial::Dialer,
    error::{ConnectError, ConnectStage, ConnectionFailure},
    http2::Step,
    in_flight_request::{Clients, Event, Exchange, ExchangeEnd},
    prepared_request::Overrides,
    timestamping_socket::ReceiveTimestamp,
};

/// Moves data between hyper and the socket while it is polled.
pub(crate) type Driver = http1::Connection<TokioIo<ByteStream>, Full<Bytes>>;

#[derive(Debug)]
pub(crate) struct Http1Socket {
    sender: RefCell<SendRequest<Full<Bytes>>>,
    timestamp: Rc<ReceiveTimestamp>,
    exchange: RefCell<Option<Exchange>>,
    /// True from sending a request until the socket can accept the next request.
    is_busy: Cell<bool>,
    /// True if the socket is about to close, because it was retired or the rest of a response was skipped.
    is_closing: Cell<bool>,
    pub(crate) was_used: Cell<bool>,
    /// The task that waits for the response.
    pub(crate) task: RefCell<Option<AbortHandle>>,
    /// Signals the driver to close the socket after a request was cancelled. Otherwise the rest of the response could
    /// be mistaken for the response to the next request.
    pub(crate) discarded: Notify,
}

impl Http1Socket {
    pub(crate) async fn open(dialer: &Dialer) -> Result<(Rc<Self>, Driver), ConnectError> {
        let dialed = dialer.dial().await?;
        let (sender, driver) = http1::handshake(TokioIo::new(dialed.stream))
            .await
            .map_err(|error| {
                ConnectError::new(
                    &dialed.address,
                    ConnectStage::Dial,
                    &error,
                    to_connection_failure(&error),
                )
            })?;
        let socket = Self {
            sender: RefCell::new(sender),
            timestamp: dialed.timestamp,
            exchange: RefCell::default(),
            is_busy: Cell::new(false),
            is_closing: Cell::new(false),
            was_used: Cell::new(false),
            task: RefCell::default(),
            discarded: Notify::new(),
        };
        Ok((Rc::new(socket), driver))
    }

    pub(crate) fn available_streams(&self) -> usize {
        usize::from(
            !self.is_busy.get() && !self.is_closing.get() && !self.sender.borrow().is_closed(),
        )
    }

    /// Accepts no further request, and closes the socket after the current exchange.
    pub(crate) fn retire(&self) {
        self.is_closing.set(true);
        if !self.is_busy.get() {
            self.discarded.notify_one();
        }
    }

    /// Sends a request and waits for the response. The future returns true if the socket can be used again.
    pub(crate) fn send(
        self: &Rc<Self>,
        exchange: Exchange,
        overrides: &Overrides,
        clients: Rc<dyn Clients>,
    ) -> impl Future<Output = bool> + use<> {
        self.was_used.set(true);
        self.is_busy.set(true);
        let shared = &exchange.request;
        let body = overrides.body.as_ref().unwrap_or(&shared.body);
        let path = overrides.path.as_ref().unwrap_or(&shared.path);
        let mut request = Request::new(Full::new(body.clone()));
        *request.method_mut() = shared.method.clone();
        *request.uri_mut() = path.clone().into();
        *request.headers_mut() = shared.headers.clone();
        request
            .headers_mut()
            .extend(overrides.headers.iter().cloned());
        *self.exchange.borrow_mut() = Some(exchange);
        let response = self.sender.borrow_mut().try_send_request(request);
        let socket = Rc::clone(self);
        async move {
            let end = match response.await {
                Ok(response) => socket.receive(response, &*clients).await,
                Err(mut error) => {
                    let was_sent = error.take_message().is_none();
                    let failure = to_connection_failure(error.error());
                    if was_sent {
                        ExchangeEnd::ConnectionLost(failure)
                    } else {
                        ExchangeEnd::Unsent(failure)
                    }
                }
            };
            if let Some(exchange) = socket.take_exchange() {
                let ended_at = match end {
                    ExchangeEnd::Complete => socket.timestamp.received_after(exchange.sent_at),
                    // A failed exchange does not end with received data, so the receive timestamp would belong to an
                    // earlier read.
                    _ => Instant::now(),
                };
                clients.on_event(Event::Completed(exchange.complete(end, ended_at)));
            }
            let is_ready = poll_fn(|cx| socket.sender.borrow_mut().poll_ready(cx)).await;
            socket.is_busy.set(false);
            if socket.is_closing.get() {
                socket.discarded.notify_one();
            }
            is_ready.is_ok()
        }
    }

    async fn receive(
        &self,
        response: http::Response<hyper::body::Incoming>,
        clients: &dyn Clients,
    ) -> ExchangeEnd {
        let (head, mut body) = response.into_parts();
        let held = self.exchange.borrow_mut().as_mut().and_then(|exchange| {
            let received_at = self.timestamp.received_after(exchange.sent_at);
            let encoding = head.headers.get(CONTENT_ENCODING);
            let is_gzip = encoding.is_some_and(|encoding| encoding == "gzip");
            let header = |name: &str| Some(head.headers.get(name)?.as_bytes().to_vec());
            let content_type = head.headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
            for value in head.headers.get_all(WARNING) {
                exchange.on_warning(value.as_bytes(), || value);
            }
            let is_held = exchange.on_headers(
                head.status.as_u16(),
                received_at,
                is_gzip,
                content_type,
                header,
            );
            is_held.then_some(exchange.client)
        });
        if let Some(client) = held {
            clients.on_event(Event::WatchStarted(client));
        }
        while let Some(frame) = body.frame().await {
            let chunk = match frame {
                Ok(frame) => frame.into_data().unwrap_or_default(),
                Err(error) => return ExchangeEnd::ConnectionLost(to_connection_failure(&error)),
            };
            let (step, bytes_per_second) = match self.exchange.borrow_mut().as_mut() {
                Some(exchange) => {
                    let step = exchange.on_data(&chunk, &self.timestamp);
                    (step, exchange.request.bytes_per_second)
                }
                None => (Step::Done, None),
            };
            if let Some(bytes) = bytes_per_second {
                let seconds = chunk.len() as f64 / f64::from(bytes.get());
                tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
            }
            if step == Step::Done {
                self.is_closing.set(true);
                self.discarded.notify_one();
                break;
            }
        }
        ExchangeEnd::Complete
    }

    fn take_exchange(&self) -> Option<Exchange> {
        self.exchange.borrow_mut().take()
    }

    /// Cancels the exchange and closes the socket. Returns `None` if the exchange has already ended.
    pub(crate) fn cancel(&self) -> Option<Exchange> {
        let exchange = self.take_exchange()?;
        if let Some(task) = self.task.borrow_mut().take() {
            task.abort();
        }
        self.discarded.notify_one();
        Some(exchange)
    }
}

fn to_connection_failure(error: &hyper::Error) -> ConnectionFailure {
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        if let Some(error) = cause.downcast_ref::<io::Error>() {
            return ConnectionFailure::from(error);
        }
        source = cause.source();
    }
    if error.is_incomplete_message() || error.is_closed() || error.is_canceled() {
        ConnectionFailure::Closed
    } else {
        ConnectionFailure::Other(error.to_string())
    }
}
