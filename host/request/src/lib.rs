//! The interface between request sources (plugins or native code) and the load engine: requests and their outcomes.
//!
//! A source declares the shapes of its requests once, as [`Template`]s. Requests are then passed in [`Batch`]es, which
//! consist of columns and one array of bytes, so that nothing is allocated per request. The names are the same as in
//! the WIT (`kperf:workload/requests`).

mod api_path;
mod batch;
mod expected_statuses;
pub mod redaction;
mod source;

pub use api_path::ApiPath;
pub use batch::{Batch, HeaderColumn, MalformedBatch, Row, parse_path};
pub use expected_statuses::ExpectedStatuses;
pub use source::{
    Creation, NextStep, Outcomes, ShardContext, Source, SourceError, SourceFactory, StepOutcome,
};

use std::{num::NonZeroU32, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, Method, uri::PathAndQuery};

/// The fields that similar requests share. Requests refer to a template by its index in [`Source::templates`].
#[derive(Clone, Debug)]
pub struct Template {
    /// Name of the series in which these requests are counted.
    pub series: String,
    /// The user for whom these requests are also counted, whatever their series.
    pub user: Option<String>,
    pub method: Method,
    /// Default path, without the target's path prefix.
    pub path: PathAndQuery,
    /// True if there is no default path, so that each request must supply a path.
    pub needs_path: bool,
    /// True if each request must supply the header [`IMPERSONATE_USER`]. A user in `headers` takes precedence.
    pub needs_user: bool,
    /// Headers of all requests with this template, in addition to the target's headers.
    pub headers: HeaderMap,
    /// Default request body.
    pub body: Bytes,
    pub kind: ExchangeKind,
    /// Limits the rate at which the response is read, to simulate a slow client. `None` means unlimited.
    pub bytes_per_second: Option<NonZeroU32>,
    /// Values to capture from each response for [`Source::observe`] and [`Source::advance`]: JSON pointers (RFC 6901) into the body, and
    /// headers, written as [`HEADER_PREFIX`] followed by the lower-case name.
    pub capture: Vec<String>,
    /// The statuses that are successes. `None` means all 2xx statuses, which are then not counted separately.
    pub expect: Option<ExpectedStatuses>,
    /// The name of the workflow that these requests are steps of; see [`Source::advance`].
    pub workflow: Option<String>,
}

/// The header with the user whom a request impersonates.
pub const IMPERSONATE_USER: &str = "impersonate-user";

/// Prefix that marks a header in a list of values to capture, as in `header:retry-after`.
pub const HEADER_PREFIX: &str = "header:";

/// The kind of a request, which determines when the request is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExchangeKind {
    /// An ordinary request, which ends with its response.
    #[default]
    Request,
    /// A paginated list, which ends with its last page.
    Pages,
    /// A watch that succeeds when it receives the bookmark after the initial events.
    WatchList,
    /// A watch that succeeds once it has been held open for `hold`. Its latency is measured up to the response headers.
    Watch { hold: Duration },
}

impl ExchangeKind {
    /// A watch that is held for a day or more lasts until its phase ends.
    #[must_use]
    pub fn is_whole_phase_watch(self) -> bool {
        matches!(self, Self::Watch { hold } if hold.as_secs() >= 24 * 3600)
    }
}
