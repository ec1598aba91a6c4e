//! The state of one request across its retries, resends and pages.

use std::{
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::uri::PathAndQuery;

use super::{
    idle_sleep::ReadDelay, reflector::Reflector, request_waits::WaitTimes, workflow::Iteration,
};
use crate::{
    measure::watch_latency::TrackedWatch,
    net::{
        in_flight_request::{Completion, Wait},
        prepared_request::PreparedRequest,
    },
    request::ExchangeKind,
    shard::request_prefetch::FetchedRequest,
};

/// Why a request is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    Arrival,
    /// The request continues a workflow.
    PreviousStep,
    /// The request reopens a watch. It does not extend the periods of the load, which may have ended long before.
    ClosedWatch,
}

/// A request that is being handled, with all its attempts.
pub(super) struct ActiveRequest {
    pub(super) fetched: FetchedRequest,
    pub(super) template: Rc<PreparedRequest>,
    pub(super) series: usize,
    pub(super) deadline: Option<Duration>,
    pub(super) scheduled_ns: u64,
    /// When the request was first sent. The service time includes all retries.
    pub(super) first_sent_at: Option<Instant>,
    /// Time since the first send that does not count as service time: `Retry-After` delays and waits.
    pub(super) excluded_time: Duration,
    /// The current wait, and its start.
    pub(super) wait: Option<(Wait, Instant)>,
    pub(super) waited: WaitTimes,
    pub(super) read_delay: ReadDelay,
    pub(super) resends: u32,
    pub(super) retries: u32,
    /// Whether an earlier attempt got a server error. Unlike a 429, this does not show that the server changed nothing.
    pub(super) had_server_error: bool,
    /// The iteration of a workflow that this request is a step of.
    pub(super) iteration: Option<Iteration>,
    /// Set for a watch that is reopened if it ends before the phase does.
    pub(super) reflector: Option<Box<Reflector>>,
    pub(super) tracked_watch: Option<Rc<TrackedWatch>>,
}

impl ActiveRequest {
    /// The shorter of `deadline` and the request's own deadline applies.
    pub(super) fn new(
        fetched: FetchedRequest,
        template: Rc<PreparedRequest>,
        series: usize,
        deadline: Option<Duration>,
        scheduled_ns: u64,
    ) -> Self {
        let deadlines = [deadline, fetched.deadline];
        let mut request = Self {
            fetched,
            template,
            series,
            deadline: deadlines.into_iter().flatten().min(),
            scheduled_ns,
            first_sent_at: None,
            excluded_time: Duration::ZERO,
            wait: None,
            waited: WaitTimes::default(),
            read_delay: ReadDelay::None,
            resends: 0,
            retries: 0,
            had_server_error: false,
            iteration: None,
            reflector: None,
            tracked_watch: None,
        };
        if let (ExchangeKind::Watch { .. }, Some(log)) =
            (request.template.kind, &request.template.versions)
        {
            request.tracked_watch = Some(Rc::new(TrackedWatch::new(log.clone())));
        }
        request.read_delay = request.allowed_read_delay();
        request
    }

    pub(super) fn trigger(&self) -> Trigger {
        let reflector = self.reflector.as_deref();
        if reflector.is_some_and(Reflector::is_reopened) {
            Trigger::ClosedWatch
        } else if self.iteration.is_some_and(|iteration| iteration.steps > 1) {
            Trigger::PreviousStep
        } else {
            Trigger::Arrival
        }
    }

    /// How long to hold a watch open; `None` if the request is not a held watch.
    pub(super) fn hold_duration(&self) -> Option<Duration> {
        let ExchangeKind::Watch { hold } = self.template.kind else {
            return None;
        };
        Some(self.fetched.hold.unwrap_or(hold))
    }

    /// True if the `timeoutSeconds` of a watch have passed, so that the server closes it at the client's request.
    #[cold]
    pub(super) fn has_reached_watch_timeout(&self) -> bool {
        let path = self.fetched.overrides.path.as_ref();
        let query = path.unwrap_or(&self.template.path).query();
        let mut parameters = query.unwrap_or_default().split('&');
        let seconds: Option<u64> = parameters
            .find_map(|parameter| parameter.strip_prefix("timeoutSeconds=")?.parse().ok());
        let open_seconds = self
            .first_sent_at
            .map(|sent_at| sent_at.elapsed().as_secs());
        // The server treats 0 as unset.
        seconds.is_some_and(|seconds| seconds > 0 && open_seconds >= Some(seconds))
    }

    /// True for a watch that is held for the whole phase.
    pub(super) fn is_whole_phase_watch(&self) -> bool {
        self.hold_duration()
            .is_some_and(|hold| ExchangeKind::Watch { hold }.is_whole_phase_watch())
    }
}

/// Builds the path of a list's next page. The server rejects a continue token together with a resource version.
pub(super) fn next_page_path(path: &PathAndQuery, token: &str) -> Option<PathAndQuery> {
    let query = path.query().unwrap_or_default().as_bytes();
    let retained = form_urlencoded::parse(query).filter(|(key, _)| {
        !matches!(
            key.as_ref(),
            "continue" | "resourceVersion" | "resourceVersionMatch"
        )
    });
    let path = format!("{}?", path.path());
    let query_start = path.len();
    let mut next = form_urlencoded::Serializer::for_suffix(path, query_start);
    next.extend_pairs(retained).append_pair("continue", token);
    PathAndQuery::from_maybe_shared(Bytes::from(next.finish())).ok()
}

/// The delay before a retry. As in kperf, 429 and 5xx are retried if the response has a `Retry-After` header.
pub(super) fn retry_delay(completion: &Completion) -> Option<Duration> {
    let is_retryable = completion.status == 429 || (500..600).contains(&completion.status);
    let seconds = completion.retry_after.filter(|_| is_retryable)?;
    Some(Duration::from_secs(seconds))
}
