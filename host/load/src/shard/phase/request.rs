//! The state of one request across its retries, resends and pages.

use std::{
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::uri::PathAndQuery;

use super::doze::Patience;
use crate::{
    net::{exchange::Completion, prepared::Prepared},
    request::ExchangeKind,
    shard::feed::FetchedRequest,
};

/// A watch with at least this hold duration is held for the whole phase.
const WHOLE_LOAD: Duration = Duration::from_secs(24 * 3600);

/// A request that is being handled, with all its attempts.
pub(super) struct Request {
    pub(super) fetched: FetchedRequest,
    pub(super) template: Rc<Prepared>,
    pub(super) series: usize,
    pub(super) deadline: Option<Duration>,
    pub(super) intended_ns: u64,
    /// When the request was first sent. The service time includes all retries.
    pub(super) sent: Option<Instant>,
    /// Time since the first send that does not count as service time: `Retry-After` delays and stream waits.
    pub(super) paused: Duration,
    /// Set while the request waits because all streams of its connection are in use.
    pub(super) stream_wait_since: Option<Instant>,
    /// Total duration of the stream waits.
    pub(super) stream_wait_ns: u64,
    pub(super) patience: Patience,
    pub(super) resends: u32,
    pub(super) retries: u32,
}

impl Request {
    /// The shorter of `deadline` and the request's own deadline applies.
    pub(super) fn new(
        fetched: FetchedRequest,
        template: Rc<Prepared>,
        series: usize,
        deadline: Option<Duration>,
        intended_ns: u64,
    ) -> Self {
        let deadlines = [deadline, fetched.deadline];
        let mut request = Self {
            fetched,
            template,
            series,
            deadline: deadlines.into_iter().flatten().min(),
            intended_ns,
            sent: None,
            paused: Duration::ZERO,
            stream_wait_since: None,
            stream_wait_ns: 0,
            patience: Patience::None,
            resends: 0,
            retries: 0,
        };
        request.patience = request.judge_patience();
        request
    }

    /// How long to hold a watch open; `None` if the request is not a held watch.
    pub(super) fn hold(&self) -> Option<Duration> {
        let ExchangeKind::Watch { hold } = self.template.kind else {
            return None;
        };
        Some(self.fetched.hold.unwrap_or(hold))
    }

    /// True for a watch that is held for the whole phase.
    pub(super) fn is_of_whole_load(&self) -> bool {
        self.hold().is_some_and(|hold| hold >= WHOLE_LOAD)
    }
}

/// Builds the path of a list's next page. The server rejects a continue token together with a resource version.
pub(super) fn next_page(path: &PathAndQuery, token: &str) -> Option<PathAndQuery> {
    let query = path.query().unwrap_or_default().as_bytes();
    let kept = form_urlencoded::parse(query).filter(|(key, _)| {
        !matches!(
            key.as_ref(),
            "continue" | "resourceVersion" | "resourceVersionMatch"
        )
    });
    let path = format!("{}?", path.path());
    let query_at = path.len();
    let mut next = form_urlencoded::Serializer::for_suffix(path, query_at);
    next.extend_pairs(kept).append_pair("continue", token);
    PathAndQuery::from_maybe_shared(Bytes::from(next.finish())).ok()
}

/// The delay before a retry. As in kperf, 429 and 5xx are retried if the response has a `Retry-After` header.
pub(super) fn retry_pause(answer: &Completion) -> Option<Duration> {
    let is_retryable = answer.status == 429 || (500..600).contains(&answer.status);
    let seconds = answer.retry_after.filter(|_| is_retryable)?;
    Some(Duration::from_secs(seconds))
}
