//! Reopens the watches that are held for a whole phase, as client-go's reflector does (`tools/cache/reflector.go`).
//!
//! A watch resumes from the last resource version that it received. After an error, such as 410 for an expired version,
//! it starts again with the existing objects, which stands for the reflector's list. A reopened watch keeps its client,
//! and is no arrival.

use std::{
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{StatusCode, uri::PathAndQuery};
use kperf_splitmix::mix64;

use super::{ActiveRequest, ClientState, Phase};
use crate::net::{
    error::ConnectionFailure,
    gzip::GzipError,
    http2::StreamEnd,
    in_flight_request::{Completion, ExchangeEnd},
};

/// The reflector's backoff. Jitter makes each delay up to twice as long.
const INITIAL_BACKOFF: Duration = Duration::from_millis(800);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// A watch that ends sooner counts as a failed attempt.
const MIN_HEALTHY_AGE: Duration = Duration::from_secs(1);
/// One attempt resumes the watch, and another replaces an expired version. An idle watch often has such a version,
/// because only its initial events provide one.
const IMMEDIATE_ATTEMPTS: u32 = 2;
/// client-go's limit for responses with `Retry-After`, such as the 503 of an API server that is shutting down.
const MAX_RETRIES: u32 = 10;

/// The state of a watch across its requests.
pub(super) struct Reflector {
    /// The path of the first request.
    path: PathAndQuery,
    /// Attempts since the last healthy watch.
    attempts: u32,
    has_opened: bool,
    /// Set from the end of an accepted watch, or the start of a failed attempt, until the server accepts the next one.
    closed_at: Option<Instant>,
}

impl Reflector {
    pub(super) fn new(request: &ActiveRequest) -> Self {
        let path = request.fetched.overrides.path.as_ref();
        Self {
            path: path.unwrap_or(&request.template.path).clone(),
            attempts: 0,
            has_opened: false,
            closed_at: None,
        }
    }

    pub(super) fn is_reopened(&self) -> bool {
        self.attempts > 0
    }

    /// The first request has only the retries that the load configures.
    pub(super) fn max_retries(&self) -> u32 {
        if self.is_reopened() { MAX_RETRIES } else { 0 }
    }

    /// True if an accepted watch ended in a way that a reflector expects, and that is therefore no failure.
    pub(super) fn tolerates(&self, end: &ExchangeEnd) -> bool {
        match end {
            ExchangeEnd::ConnectionLost(ConnectionFailure::Violation(_))
            | ExchangeEnd::Stream(StreamEnd::Malformed(_)) => false,
            ExchangeEnd::ConnectionLost(_)
            | ExchangeEnd::Stream(_)
            | ExchangeEnd::Gzip(GzipError::Truncated) => true,
            ExchangeEnd::ErrorEvent(status) => *status == StatusCode::GONE && self.is_reopened(),
            _ => false,
        }
    }

    /// Returns the delay before the next attempt. `age` is `None` if the server did not accept the last one.
    fn next_delay(&mut self, age: Option<Duration>, random: u64) -> Duration {
        if age >= Some(MIN_HEALTHY_AGE) {
            self.attempts = 0;
        }
        self.attempts = self.attempts.saturating_add(1);
        if age.is_some() && self.attempts <= IMMEDIATE_ATTEMPTS {
            return Duration::ZERO;
        }
        let doublings = self.attempts.saturating_sub(IMMEDIATE_ATTEMPTS).min(16);
        let backoff = (INITIAL_BACKOFF * (1 << doublings)).min(MAX_BACKOFF);
        backoff + backoff.mul_f64(random as f64 / u64::MAX as f64)
    }

    /// Returns the path of the next attempt, or `None` to repeat the last path.
    fn next_path(&self, completion: &Completion) -> Option<PathAndQuery> {
        let body = completion.body.as_deref();
        let status = body
            .and_then(|body| body.error_status())
            .or(Some(completion.status).filter(|status| *status >= 400));
        match status {
            Some(status) if status != StatusCode::TOO_MANY_REQUESTS => {
                with_version(&self.path, None)
            }
            _ => with_version(&self.path, Some(body?.highest_version()?)),
        }
    }
}

/// Builds the path of a watch that resumes from `version`, or that starts with the existing objects.
fn with_version(path: &PathAndQuery, version: Option<u64>) -> Option<PathAndQuery> {
    let is_retained = |parameter: &&str| match parameter.split('=').next() {
        Some("resourceVersion" | "") => false,
        Some("resourceVersionMatch" | "sendInitialEvents") => version.is_none(),
        _ => true,
    };
    let version = version.map(|version| format!("resourceVersion={version}"));
    let parameters = path.query().unwrap_or_default().split('&');
    let query: Vec<&str> = parameters
        .filter(is_retained)
        .chain(version.as_deref())
        .collect();
    let path = format!("{}?{}", path.path(), query.join("&"));
    PathAndQuery::from_maybe_shared(Bytes::from(path)).ok()
}

impl Phase {
    /// Records that the server has accepted the watch of a client.
    pub(super) fn on_watch_opened(&mut self, client_id: u32) {
        let client = self.clients.get_mut(client_id);
        let Some(reflector) = client.and_then(|client| client.request.as_mut()?.reflector.as_mut())
        else {
            return;
        };
        let totals = &mut self.totals.held_watches;
        if !reflector.has_opened && !self.lifecycle.is_cut_off() {
            reflector.has_opened = true;
            totals.opened += 1;
        }
        if let Some(closed_at) = reflector.closed_at.take() {
            totals.downtime += closed_at.elapsed();
        }
    }

    /// Schedules the next attempt of a watch that has ended and was recorded, or releases its client.
    pub(super) fn on_watch_ended(
        &mut self,
        client_id: u32,
        mut request: ActiveRequest,
        completion: &Completion,
        was_held: bool,
    ) {
        let now = Instant::now();
        let can_reopen = self.can_reopen_watches(now);
        let Some(reflector) = request.reflector.as_mut().filter(|_| can_reopen) else {
            self.close_watch(&request, completion.is_cancelled());
            return self.send_next(client_id);
        };
        let failed_since = request.first_sent_at.filter(|_| !was_held);
        reflector
            .closed_at
            .get_or_insert(failed_since.unwrap_or(now));
        // A watch's completion has the time of its response headers.
        let age = was_held.then(|| now.saturating_duration_since(completion.ended_at));
        let delay = reflector.next_delay(age, mix64(self.clock.to_ns(now)));
        if let Some(path) = reflector.next_path(completion) {
            request.fetched.overrides.path = Some(path);
        }
        self.clients.assign(client_id, request);
        self.transition(client_id, ClientState::AwaitingReopen);
        self.set_timer(client_id, now.checked_add(delay));
        self.fail_if_deadlocked();
        self.end_remaining_watches();
    }

    fn can_reopen_watches(&self, now: Instant) -> bool {
        !self.lifecycle.is_cut_off()
            && (!self.is_closed() || self.lifecycle.drain.holds_watches(now))
    }

    /// Sends the next attempt of a watch, with the current credentials.
    pub(super) fn reopen_watch(&mut self, client_id: u32, now: Instant) {
        if !self.can_reopen_watches(now) {
            return self.end_wait(client_id);
        }
        let Some(previous) = self.clients.take_request(client_id) else {
            return;
        };
        let current = self.templates.get(previous.fetched.template);
        let template = Rc::clone(current.map_or(&previous.template, |(template, _)| template));
        let (deadline, now_ns) = (self.settings.deadline, self.clock.to_ns(now));
        let mut request = ActiveRequest::new(
            previous.fetched,
            template,
            previous.series,
            deadline,
            now_ns,
        );
        request.reflector = previous.reflector;
        request.tracked_watch = previous.tracked_watch;
        self.clients.assign(client_id, request);
        self.send(client_id, now);
    }

    /// Releases a client that was waiting to reopen its watch.
    pub(super) fn skip_reopen(&mut self, client_id: u32) {
        if let Some(request) = self.clients.take_request(client_id) {
            self.close_watch(&request, false);
        }
        self.send_next(client_id);
    }

    /// Records the end of a watch that is not reopened.
    pub(super) fn close_watch(&mut self, request: &ActiveRequest, is_cancelled: bool) {
        if let Some(watch) = &request.tracked_watch {
            watch.end(is_cancelled);
        }
        if let Some(reflector) = &request.reflector
            && let Some(closed_at) = reflector.closed_at
        {
            let (totals, downtime) = (&mut self.totals.held_watches, closed_at.elapsed());
            totals.downtime += downtime;
            if !reflector.has_opened {
                totals.unopened_time += downtime;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_only_the_resource_version() {
        let path = PathAndQuery::from_static(
            "/pods?labelSelector=a%3Db&resourceVersion=5&sendInitialEvents=true&watch=true",
        );
        assert_eq!(
            with_version(&path, Some(9)).unwrap(),
            "/pods?labelSelector=a%3Db&watch=true&resourceVersion=9"
        );
        assert_eq!(
            with_version(&path, None).unwrap(),
            "/pods?labelSelector=a%3Db&sendInitialEvents=true&watch=true"
        );
    }

    #[test]
    fn backs_off_until_a_watch_is_healthy() {
        let mut reflector = Reflector {
            path: PathAndQuery::from_static("/"),
            attempts: 0,
            has_opened: true,
            closed_at: None,
        };
        let (healthy, short) = (Some(MIN_HEALTHY_AGE), Some(Duration::ZERO));
        let ages = [
            healthy, short, short, None, None, None, None, None, healthy, None,
        ];
        let delays = ages.map(|age| reflector.next_delay(age, 0).as_millis());
        assert_eq!(
            delays,
            [0, 0, 1600, 3200, 6400, 12_800, 25_600, 30_000, 0, 800]
        );
    }
}
