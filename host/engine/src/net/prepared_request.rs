//! Requests in the form that connections accept: a part that is prepared once per template, and per-request overrides.

use std::{cell::Cell, num::NonZeroU32, rc::Rc};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, uri::PathAndQuery};

use super::{error_message::MessageSampler, http2::RequestHead, response_capture::CapturePointers};
use crate::{
    measure::watch_latency::VersionLog,
    request::{ExchangeKind, ExpectedStatuses},
};

/// The part that all requests of a template share.
#[derive(Debug)]
pub(crate) struct PreparedRequest {
    pub(crate) method: Method,
    /// Includes the target's path prefix.
    pub(crate) path: PathAndQuery,
    /// Length of the target's path prefix.
    pub(crate) path_prefix_bytes: usize,
    /// Headers for HTTP/1.1.
    pub(crate) headers: HeaderMap,
    /// Method, origin and headers, encoded for HTTP/2.
    pub(crate) head: RequestHead,
    pub(crate) body: Bytes,
    pub(crate) kind: ExchangeKind,
    pub(crate) bytes_per_second: Option<NonZeroU32>,
    pub(crate) pointers: Rc<CapturePointers>,
    /// The statuses that are successes; `None` means all 2xx statuses.
    pub(crate) expect: Option<ExpectedStatuses>,
    pub(crate) messages: MessageSampler,
    /// For a step of a workflow, the index of the workflow's record.
    pub(crate) workflow: Option<usize>,
    /// Events are counted while a watch is still open, because it may be held for an hour.
    pub(crate) watch_events: Rc<Cell<u64>>,
    /// Size of the largest successful response so far.
    pub(crate) max_response_bytes: Cell<Option<u64>>,
    /// True once a compressed response was received without a decoding error.
    pub(crate) has_valid_gzip: Cell<bool>,
    /// The log for object versions; `None` unless the phase both writes and watches the resource.
    pub(crate) versions: Option<VersionLog>,
}

impl PreparedRequest {
    /// Returns true if a response with this status is a failure whose message has not been sampled yet.
    pub(super) fn needs_message(&self, status: u16) -> bool {
        let is_expected = |expected: &ExpectedStatuses| expected.contains(status);
        self.messages.needs(status) && !self.expect.as_ref().is_some_and(is_expected)
    }
}

/// The part that differs between requests of a template.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overrides {
    /// Replaces the template's path; includes the target's path prefix.
    pub(crate) path: Option<PathAndQuery>,
    /// Replaces the template's body.
    pub(crate) body: Option<Bytes>,
    /// Sent in addition to the template's headers.
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
}
