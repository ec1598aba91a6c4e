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
    header::{CONTENT_ENCODING, CONTENT_TYPE},
};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::{sync::Notify, task::AbortHandle};

use super::{
    dial::Dialer,
    exchange::{Clients, End, Event, Exchange},
    http2::Step,
    lost::{ConnectError, Lost, Stage},
    prepared::Overrides,
    socket::Stamp,
    stream::ByteStream,
};

/// Moves data between hyper and the socket while it is polled.
pub(crate) type Driver = http1::Connection<TokioIo<ByteStream>, Full<Bytes>>;

#[derive(Debug)]
pub(crate) struct Http1Socket {
    send: RefCell<SendRequest<Full<Bytes>>>,
    stamp: Rc<Stamp>,
    exchange: RefCell<Option<Exchange>>,
    /// True from sending a request until the socket can accept the next request.
    is_busy: Cell<bool>,
    /// True if the rest of a response was skipped, so that the socket is about to close.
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
        let (send, driver) = http1::handshake(TokioIo::new(dialed.stream))
            .await
            .map_err(|error| {
                ConnectError::new(&dialed.address, Stage::Dial, &error, lost(&error))
            })?;
        let socket = Self {
            send: RefCell::new(send),
            stamp: dialed.stamp,
            exchange: RefCell::default(),
            is_busy: Cell::new(false),
            is_closing: Cell::new(false),
            was_used: Cell::new(false),
            task: RefCell::default(),
            discarded: Notify::new(),
        };
        Ok((Rc::new(socket), driver))
    }

    pub(crate) fn room(&self) -> usize {
        usize::from(
            !self.is_busy.get() && !self.is_closing.get() && !self.send.borrow().is_closed(),
        )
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
        let response = self.send.borrow_mut().try_send_request(request);
        let socket = Rc::clone(self);
        async move {
            let end = match response.await {
                Ok(response) => socket.receive(response, &*clients).await,
                Err(mut error) => {
                    let was_sent = error.take_message().is_none();
                    let lost = lost(error.error());
                    if was_sent {
                        End::Lost(lost)
                    } else {
                        End::Unsent(lost)
                    }
                }
            };
            if let Some(exchange) = socket.cancelled() {
                let at = match end {
                    End::Complete => socket.stamp.received_after(exchange.sent),
                    // A failed exchange does not end with received data, so the receive timestamp would belong to an
                    // earlier read.
                    _ => Instant::now(),
                };
                clients.hear(Event::Completed(exchange.complete(end, at)));
            }
            let is_ready = poll_fn(|cx| socket.send.borrow_mut().poll_ready(cx)).await;
            socket.is_busy.set(false);
            is_ready.is_ok()
        }
    }

    async fn receive(
        &self,
        response: http::Response<hyper::body::Incoming>,
        clients: &dyn Clients,
    ) -> End {
        let (head, mut body) = response.into_parts();
        let held = self.exchange.borrow_mut().as_mut().and_then(|exchange| {
            let at = self.stamp.received_after(exchange.sent);
            let encoding = head.headers.get(CONTENT_ENCODING);
            let is_gzip = encoding.is_some_and(|encoding| encoding == "gzip");
            let header = |name: &str| Some(head.headers.get(name)?.as_bytes().to_vec());
            let content_type = head.headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
            let is_held = exchange.begin(head.status.as_u16(), at, is_gzip, content_type, header);
            is_held.then_some(exchange.client)
        });
        if let Some(client) = held {
            clients.hear(Event::WatchBegan(client));
        }
        while let Some(frame) = body.frame().await {
            let piece = match frame {
                Ok(frame) => frame.into_data().unwrap_or_default(),
                Err(error) => return End::Lost(lost(&error)),
            };
            let (step, bytes_per_second) = match self.exchange.borrow_mut().as_mut() {
                Some(exchange) => {
                    let step = exchange.take(&piece, &self.stamp);
                    (step, exchange.request.bytes_per_second)
                }
                None => (Step::Done, None),
            };
            if let Some(bytes) = bytes_per_second {
                let seconds = piece.len() as f64 / f64::from(bytes.get());
                tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
            }
            if step == Step::Done {
                self.is_closing.set(true);
                self.discarded.notify_one();
                break;
            }
        }
        End::Complete
    }

    fn cancelled(&self) -> Option<Exchange> {
        self.exchange.borrow_mut().take()
    }

    /// Cancels the exchange and closes the socket. Returns `None` if the exchange has already ended.
    pub(crate) fn cancel(&self) -> Option<Exchange> {
        let exchange = self.cancelled()?;
        if let Some(task) = self.task.borrow_mut().take() {
            task.abort();
        }
        self.discarded.notify_one();
        Some(exchange)
    }
}

fn lost(error: &hyper::Error) -> Lost {
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        if let Some(error) = cause.downcast_ref::<io::Error>() {
            return Lost::from(error);
        }
        source = cause.source();
    }
    if error.is_incomplete_message() || error.is_closed() || error.is_canceled() {
        Lost::Closed
    } else {
        Lost::Other(error.to_string())
    }
}
