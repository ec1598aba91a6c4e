//! The interface between clients and protocols: a [`PreparedRequest`] goes in, a [`Completion`] comes out.

use std::{rc::Rc, time::Instant};

use http::{Method, header::ACCEPT, uri::PathAndQuery};

use super::{
    body_inspector::BodyReader,
    error::ConnectionFailure,
    gzip::GzipError,
    http2::{self, ErrorCode, Step},
    prepared_request::PreparedRequest,
    timestamping_socket::ReceiveTimestamp,
};
use crate::{
    measure::watch_latency::{TrackedWatch, WatchProgress, Write},
    non_api_response::{ExpectedContent, UnexpectedType, is_api_type},
    request::ExchangeKind,
    warning_header::reports_unknown_field,
};

/// Callbacks for the clients that send requests on connections.
pub(crate) trait Clients {
    fn on_event(&self, event: Event);
    /// Called when a stream is available for a queued client. The client must use the stream before this call returns.
    fn on_stream_available(&self, client: u32);
}

/// An event for the client of an exchange.
#[derive(Debug)]
pub(crate) enum Event {
    /// The response headers of this client's watch have arrived; the watch is held open from now on.
    WatchStarted(u32),
    Completed(Completion),
}

/// A finished exchange.
#[derive(Debug)]
pub(crate) struct Completion {
    pub(crate) client: u32,
    /// HTTP status; 0 if there was no response.
    pub(crate) status: u16,
    /// `Retry-After` in whole seconds.
    pub(crate) retry_after: Option<u64>,
    /// When the last byte was received (for a watch, the response headers), or when the request was cancelled.
    pub(crate) ended_at: Instant,
    /// Size of the body as received, compressed or not.
    pub(crate) bytes: u64,
    pub(crate) body: Option<Box<BodyReader>>,
    /// The server has accepted a write without one of its fields.
    pub(crate) has_dropped_field: bool,
    pub(crate) end: ExchangeEnd,
}

/// How an exchange ended.
#[derive(Clone, Debug)]
pub(crate) enum ExchangeEnd {
    /// The response was received completely, or as far as it was needed.
    Complete,
    /// A watch received an error event with this status; 0 if the event has no status.
    ErrorEvent(u16),
    /// A watch ended before its initial events were complete.
    NoBookmark,
    /// A page of a list was too large to determine whether another page follows.
    PageTooLarge,
    /// A 2xx response to a request for API objects has another content type.
    ContentType(UnexpectedType),
    /// The compressed body could not be decoded.
    Gzip(GzipError),
    /// The HTTP/2 stream ended without a complete response.
    Stream(http2::StreamEnd),
    /// The connection was lost, or could not be opened.
    ConnectionLost(ConnectionFailure),
    /// The connection was lost before the request was sent on it.
    Unsent(ConnectionFailure),
    /// No response before the deadline.
    DeadlineExceeded,
    /// The request could not be sent before the deadline.
    WaitTimeout(Wait),
    /// No response by the end of the drain period.
    Abandoned,
    /// The user aborted the run.
    Aborted,
}

/// What a request is waiting for before it can be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    Stream,
    Connection,
    Credentials,
}

impl Completion {
    pub(crate) fn without_response(client: u32, end: ExchangeEnd) -> Self {
        Self {
            client,
            status: 0,
            retry_after: None,
            ended_at: Instant::now(),
            bytes: 0,
            body: None,
            has_dropped_field: false,
            end,
        }
    }

    /// The continue token of a paginated list, if the page was complete and another page follows.
    pub(crate) fn continue_token(&self) -> Option<String> {
        let body = self.body.as_ref()?;
        matches!(self.end, ExchangeEnd::Complete).then(|| body.continue_token())?
    }

    /// Returns true if the server has not processed the request, so that it is safe to resend.
    pub(crate) fn is_unprocessed(&self) -> bool {
        let is_resendable = matches!(
            self.end,
            ExchangeEnd::Unsent(_)
                | ExchangeEnd::Stream(
                    http2::StreamEnd::Unprocessed
                        | http2::StreamEnd::Reset(ErrorCode::REFUSED_STREAM)
                )
        );
        is_resendable && self.status == 0
    }

    /// True if the client ended the exchange for reasons of its own.
    pub(crate) fn is_cancelled(&self) -> bool {
        let body = self.body.as_ref();
        matches!(self.end, ExchangeEnd::Abandoned | ExchangeEnd::Aborted)
            || body.is_some_and(|body| body.is_cancelled && body.error_status().is_none())
    }

    /// Returns true if the request waited for the server until its connection or stream was lost, or its dial timed out.
    /// A refused dial takes no time, so the request has only waited for the backoff.
    pub(crate) fn is_timed_connection_error(&self, was_sent: bool) -> bool {
        match &self.end {
            ExchangeEnd::ConnectionLost(ConnectionFailure::Timeout(_)) => true,
            ExchangeEnd::ConnectionLost(_) | ExchangeEnd::Stream(_) => was_sent,
            _ => false,
        }
    }

    pub(crate) fn has_reached_deadline(&self) -> bool {
        matches!(
            self.end,
            ExchangeEnd::DeadlineExceeded | ExchangeEnd::WaitTimeout(_)
        )
    }

    /// Returns true if the request was cancelled while waiting. Its true response time is longer than the time until
    /// `ended_at`.
    pub(crate) fn is_timeout(&self) -> bool {
        self.has_reached_deadline() || matches!(self.end, ExchangeEnd::Abandoned)
    }

    /// Returns true if a failed request has waited for a timeout of the server, etcd, a webhook, a proxy or its connection.
    pub(crate) fn is_slow_failure(&self, service_ns: u64) -> bool {
        /// The API server's shortest timeout, which is that of a read from a stale watch cache.
        const MIN_SERVICE_NS: u64 = 3_000_000_000;
        service_ns >= MIN_SERVICE_NS && (self.status >= 500 || self.is_timed_connection_error(true))
    }
}

/// An in-flight exchange, and the part of its response that has arrived.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) client: u32,
    pub(crate) request: Rc<PreparedRequest>,
    /// The request's path, if it overrides the template's path.
    path: Option<PathAndQuery>,
    pub(crate) sent_at: Instant,
    status: u16,
    /// The expectation that the body has yet to meet, or the reason why the response is not an API response.
    content: Result<ExpectedContent, UnexpectedType>,
    /// When the response headers arrived.
    headers_at: Instant,
    retry_after: Option<u64>,
    bytes: u64,
    body: Option<Box<BodyReader>>,
    has_unknown_field: bool,
    /// Set for a watch whose delivery of events is measured.
    pub(crate) tracked_watch: Option<Rc<TrackedWatch>>,
}

impl Exchange {
    pub(crate) fn new(
        client: u32,
        request: &Rc<PreparedRequest>,
        path: Option<PathAndQuery>,
        now: Instant,
    ) -> Self {
        Self {
            client,
            request: Rc::clone(request),
            path,
            sent_at: now,
            status: 0,
            content: Ok(ExpectedContent::Any),
            headers_at: now,
            retry_after: None,
            bytes: 0,
            body: None,
            has_unknown_field: false,
            tracked_watch: None,
        }
    }

    /// Processes a `Warning` header, which `decode` converts from its form on the wire.
    #[cold]
    pub(crate) fn on_warning<T: AsRef<[u8]>>(
        &mut self,
        encoded: &[u8],
        decode: impl FnOnce() -> T,
    ) {
        let messages = &self.request.messages;
        if self.request.method == Method::GET {
            return messages.record_warning(encoded, decode);
        }
        let value = decode();
        self.has_unknown_field |= reports_unknown_field(value.as_ref());
        messages.record_warning(encoded, || value);
    }

    /// Processes the response headers. Returns true if this is a watch that must be held open.
    pub(crate) fn on_headers(
        &mut self,
        status: u16,
        received_at: Instant,
        is_gzip: bool,
        content_type: Option<&[u8]>,
        header: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> bool {
        (self.status, self.headers_at) = (status, received_at);
        if self.is_success() && !content_type.is_some_and(is_api_type) {
            self.content = self.check_headers(content_type);
        }
        let is_success = self.is_success();
        if !is_success {
            let value = header("retry-after");
            self.retry_after = value.and_then(|value| parse_retry_after(&value));
        }
        self.body = BodyReader::new(&self.request, status, is_success, is_gzip, header);
        let is_held = self.is_held();
        if is_held && let Some(watch) = &self.tracked_watch {
            let (path, query) = self.path_and_query();
            // A watch with a limited read rate falls behind on purpose.
            let is_throttled = self.request.bytes_per_second.is_some();
            if let Some(progress) = WatchProgress::start(path, query, received_at, is_throttled) {
                watch.start(progress);
            }
        }
        is_held
    }

    /// Returns the path without the target's prefix, and the query.
    fn path_and_query(&self) -> (&str, &str) {
        let uri = self.path.as_ref().unwrap_or(&self.request.path);
        let path = uri.path().get(self.request.path_prefix_bytes..);
        (path.unwrap_or_default(), uri.query().unwrap_or_default())
    }

    #[cold]
    fn check_headers(
        &self,
        content_type: Option<&[u8]>,
    ) -> Result<ExpectedContent, UnexpectedType> {
        let request = &self.request;
        let (path, _) = self.path_and_query();
        let accept = request.headers.get(ACCEPT).map(|value| value.as_bytes());
        ExpectedContent::from_request(&request.method, path).check_headers(
            accept.unwrap_or_default(),
            self.status,
            content_type,
        )
    }

    fn check_body(&mut self, first_byte: Option<u8>) {
        if let Ok(expected @ (ExpectedContent::Object | ExpectedContent::ObjectOrEmpty)) =
            self.content
        {
            self.content = expected
                .check_body(first_byte)
                .map(|()| ExpectedContent::Any);
        }
    }

    fn is_success(&self) -> bool {
        (200..300).contains(&self.status) && self.content.is_ok()
    }

    fn is_held(&self) -> bool {
        self.is_success() && matches!(self.request.kind, ExchangeKind::Watch { .. })
    }

    /// Processes the next chunk of the body. Returns `Done` if the rest is not needed.
    pub(crate) fn on_data(&mut self, chunk: &[u8], timestamp: &ReceiveTimestamp) -> Step {
        if self.bytes == 0 && !chunk.is_empty() {
            self.check_body(chunk.first().copied());
        }
        self.bytes += chunk.len() as u64;
        let Some(body) = &mut self.body else {
            return Step::More;
        };
        let step = body.consume(chunk);
        if let Some(watch) = &self.tracked_watch {
            body.record_events(watch, timestamp.received_after(self.sent_at));
        }
        step
    }

    /// Closes a held watch from the client side, possibly in the middle of an event.
    pub(crate) fn close_watch(mut self, ended_at: Instant) -> Completion {
        if let Some(body) = &mut self.body {
            body.cancel();
        }
        // A watch may have received no events.
        self.content = self.content.map(|_| ExpectedContent::Any);
        self.complete(ExchangeEnd::Complete, ended_at)
    }

    /// Validates a response that was received as far as needed, and returns how the exchange ended.
    fn check_complete(&mut self) -> ExchangeEnd {
        self.check_body(None);
        if let Err(unexpected) = &self.content {
            return ExchangeEnd::ContentType(unexpected.clone());
        }
        let is_success = self.is_success();
        let Some(body) = &mut self.body else {
            return ExchangeEnd::Complete;
        };
        match body.finish_gzip() {
            Some(Err(error)) => return ExchangeEnd::Gzip(error),
            Some(Ok(())) if is_success => self.request.has_valid_gzip.set(true),
            _ => {}
        }
        match body.error_status() {
            Some(status) => ExchangeEnd::ErrorEvent(status),
            None if body.lacks_bookmark() => ExchangeEnd::NoBookmark,
            None if body.is_too_large() => ExchangeEnd::PageTooLarge,
            None => ExchangeEnd::Complete,
        }
    }

    /// `ended_at` is when the last bytes were received, or when the exchange was cancelled.
    pub(crate) fn complete(mut self, end: ExchangeEnd, ended_at: Instant) -> Completion {
        let end = match end {
            ExchangeEnd::Complete => self.check_complete(),
            end => end,
        };
        if let Some(versions) = &self.request.versions
            && matches!(end, ExchangeEnd::Complete)
            && let Some(version) = self.body.as_ref().and_then(|body| body.written_version())
            && let Some(write) = Write::new(
                &self.request.method,
                self.path_and_query(),
                self.sent_at,
                ended_at,
            )
        {
            let run = self.body.as_ref().and_then(|body| body.written_run());
            versions.record_write(version, write.with_run(run));
        }
        Completion {
            has_dropped_field: self.has_unknown_field && self.is_success(),
            client: self.client,
            status: self.status,
            retry_after: self.retry_after,
            ended_at: if self.is_held() {
                self.headers_at
            } else {
                ended_at
            },
            bytes: self.bytes,
            body: self.body,
            end,
        }
    }
}

/// Parses a `Retry-After` value in seconds. As in kperf, a date is ignored, and the request is not retried.
fn parse_retry_after(value: &[u8]) -> Option<u64> {
    std::str::from_utf8(value).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_accepts_only_whole_seconds() {
        let parse = |value: &str| parse_retry_after(value.as_bytes());
        assert_eq!(parse("1"), Some(1));
        assert_eq!(parse(" 10 "), Some(10));
        assert_eq!(parse("1.5"), None);
        assert_eq!(parse("Fri, 31 Dec 1999 23:59:59 GMT"), None);
        assert_eq!(parse("-1"), None);
        assert_eq!(parse_retry_after(&[0xff]), None);
    }
}
