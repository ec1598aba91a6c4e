//! The interface between clients and protocols: a [`PreparedRequest`] goes in, a [`Completion`] comes out.

use std::{rc::Rc, time::Instant};

use http::{header::ACCEPT, uri::PathAndQuery};

use super::{
    body::Body,
    gzip::GzipError,
    http2::{self, ErrorCode, Step},
    lost::Lost,
    prepared::Prepared,
    socket::Stamp,
};
use crate::{
    content_type::{Expected, UnexpectedType, is_api_type},
    request::ExchangeKind,
};

/// Callbacks for the clients that send requests on connections.
pub(crate) trait Clients {
    fn hear(&self, event: Event);
    /// Called when a stream is available for a queued client. The client must use the stream before this call returns.
    fn take_turn(&self, client: u32);
}

/// An event for the client of an exchange.
#[derive(Debug)]
pub(crate) enum Event {
    /// The response headers of this client's watch have arrived; the watch is held open from now on.
    WatchBegan(u32),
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
    pub(crate) ended: Instant,
    /// Size of the body as received, compressed or not.
    pub(crate) bytes: u64,
    pub(crate) body: Option<Box<Body>>,
    pub(crate) end: End,
}

/// How an exchange ended.
#[derive(Clone, Debug)]
pub(crate) enum End {
    /// The response was received completely, or as far as it was needed.
    Complete,
    /// A watch received an error event with this status; 0 if the event has no status.
    ErrorEvent(u16),
    /// A watch ended before its initial events were complete.
    NoBookmark,
    /// A page of a list was too large to determine whether another page follows.
    LongPage,
    /// A 2xx response to a request for API objects has another content type.
    ContentType(UnexpectedType),
    /// The compressed body could not be decoded.
    Gzip(GzipError),
    /// The HTTP/2 stream ended without a complete response.
    Stream(http2::StreamEnd),
    /// The connection was lost, or could not be opened.
    Lost(Lost),
    /// The connection was lost before the request was sent on it.
    Unsent(Lost),
    /// No response before the deadline.
    Deadline,
    /// No stream became available before the deadline.
    NoStream,
    /// No response by the end of the drain period.
    GivenUp,
    /// The user aborted the run.
    Aborted,
}

impl Completion {
    pub(crate) fn without_answer(client: u32, end: End) -> Self {
        Self {
            client,
            status: 0,
            retry_after: None,
            ended: Instant::now(),
            bytes: 0,
            body: None,
            end,
        }
    }

    /// The continue token of a paginated list, if the page was complete and another page follows.
    pub(crate) fn next_page(&self) -> Option<String> {
        let body = self.body.as_ref()?;
        matches!(self.end, End::Complete).then(|| body.next_page())?
    }

    /// Returns true if the server has not processed the request, so that it is safe to resend.
    pub(crate) fn is_unprocessed(&self) -> bool {
        let is_refused = matches!(
            self.end,
            End::Unsent(_)
                | End::Stream(
                    http2::StreamEnd::Unprocessed
                        | http2::StreamEnd::Reset(ErrorCode::REFUSED_STREAM)
                )
        );
        is_refused && self.status == 0
    }

    pub(crate) fn has_reached_deadline(&self) -> bool {
        matches!(self.end, End::Deadline | End::NoStream)
    }

    /// Returns true if the request was cancelled while waiting. Its true response time is longer than the time until
    /// `ended_at`.
    pub(crate) fn is_timeout(&self) -> bool {
        self.has_reached_deadline() || matches!(self.end, End::GivenUp)
    }
}

/// An in-flight exchange, and the part of its response that has arrived.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) client: u32,
    pub(crate) request: Rc<Prepared>,
    /// The request's path, if it overrides the template's path.
    path: Option<PathAndQuery>,
    pub(crate) sent: Instant,
    status: u16,
    /// The expectation that the body has yet to meet, or the reason why the response is not an API response.
    content: Result<Expected, UnexpectedType>,
    /// When the response headers arrived.
    began: Instant,
    retry_after: Option<u64>,
    bytes: u64,
    body: Option<Box<Body>>,
}

impl Exchange {
    pub(crate) fn new(
        client: u32,
        request: &Rc<Prepared>,
        path: Option<PathAndQuery>,
        now: Instant,
    ) -> Self {
        Self {
            client,
            request: Rc::clone(request),
            path,
            sent: now,
            status: 0,
            content: Ok(Expected::Anything),
            began: now,
            retry_after: None,
            bytes: 0,
            body: None,
        }
    }

    /// Processes the response headers. Returns true if this is a watch that must be held open.
    pub(crate) fn begin(
        &mut self,
        status: u16,
        at: Instant,
        is_gzip: bool,
        content_type: Option<&[u8]>,
        header: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> bool {
        (self.status, self.began) = (status, at);
        if self.is_success() && !content_type.is_some_and(is_api_type) {
            self.content = self.check_headers(content_type);
        }
        let is_success = self.is_success();
        if !is_success {
            let value = header("retry-after");
            self.retry_after = value.and_then(|value| parse_retry_after(&value));
        }
        self.body = Body::new(&self.request, is_success, is_gzip, header);
        self.is_held()
    }

    #[cold]
    fn check_headers(&self, content_type: Option<&[u8]>) -> Result<Expected, UnexpectedType> {
        let request = &self.request;
        let path = self.path.as_ref().unwrap_or(&request.path).path();
        let path = path.get(request.path_prefix_bytes..).unwrap_or_default();
        let accept = request.headers.get(ACCEPT).map(|value| value.as_bytes());
        Expected::from_request(&request.method, path).check_headers(
            accept.unwrap_or_default(),
            self.status,
            content_type,
        )
    }

    fn check_body(&mut self, first_byte: Option<u8>) {
        if let Ok(expected @ (Expected::Object | Expected::ObjectOrEmpty)) = self.content {
            self.content = expected.check_body(first_byte).map(|()| Expected::Anything);
        }
    }

    fn is_success(&self) -> bool {
        (200..300).contains(&self.status) && self.content.is_ok()
    }

    fn is_held(&self) -> bool {
        self.is_success() && matches!(self.request.kind, ExchangeKind::Watch { .. })
    }

    /// Processes the next chunk of the body. Returns `Done` if the rest is not needed.
    pub(crate) fn take(&mut self, piece: &[u8], stamp: &Stamp) -> Step {
        if self.bytes == 0 && !piece.is_empty() {
            self.check_body(piece.first().copied());
        }
        self.bytes += piece.len() as u64;
        let Some(body) = &mut self.body else {
            return Step::More;
        };
        let step = body.take(piece);
        if let Some(versions) = &self.request.versions {
            let at = stamp.received_after(self.sent);
            versions.heard(body.take_versions(), at, self.began);
        }
        step
    }

    /// Closes a held watch from the client side, possibly in the middle of an event.
    pub(crate) fn close_watch(mut self, at: Instant) -> Completion {
        if let Some(body) = &mut self.body {
            body.cancel();
        }
        // A watch may have received no events.
        self.content = self.content.map(|_| Expected::Anything);
        self.complete(End::Complete, at)
    }

    /// Validates a response that was received as far as needed, and returns how the exchange ended.
    fn check_complete(&mut self) -> End {
        self.check_body(None);
        if let Err(unexpected) = &self.content {
            return End::ContentType(unexpected.clone());
        }
        let is_success = self.is_success();
        let Some(body) = &mut self.body else {
            return End::Complete;
        };
        match body.finish_gzip() {
            Some(Err(error)) => return End::Gzip(error),
            Some(Ok(())) if is_success => self.request.has_valid_gzip.set(true),
            _ => {}
        }
        match body.error_status() {
            Some(status) => End::ErrorEvent(status),
            None if body.lacks_bookmark() => End::NoBookmark,
            None if body.is_too_long() => End::LongPage,
            None => End::Complete,
        }
    }

    /// `ended_at` is when the last bytes were received, or when the exchange was cancelled.
    pub(crate) fn complete(mut self, end: End, at: Instant) -> Completion {
        let end = match end {
            End::Complete => self.check_complete(),
            end => end,
        };
        if let (End::Complete, Some(versions), Some(body)) =
            (&end, &self.request.versions, &self.body)
            && let Some(version) = body.written_version()
        {
            versions.written(version, self.sent);
        }
        Completion {
            client: self.client,
            status: self.status,
            retry_after: self.retry_after,
            ended: if self.is_held() { self.began } else { at },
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
    fn only_whole_seconds_are_a_retry() {
        let with = |value: &str| parse_retry_after(value.as_bytes());
        assert_eq!(with("1"), Some(1));
        assert_eq!(with(" 10 "), Some(10));
        assert_eq!(with("1.5"), None);
        assert_eq!(with("Fri, 31 Dec 1999 23:59:59 GMT"), None);
        assert_eq!(with("-1"), None);
        assert_eq!(parse_retry_after(&[0xff]), None);
    }
}
