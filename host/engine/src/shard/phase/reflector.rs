//! Reopens the watches that are held for a whole phase, as client-go's reflector does (`tools/cache/reflector.go`).
//!
//! After a closed connection, a watch resumes from the last resource version that it received. After an error, such as a
//! silent connection or 410 for an expired version, it backs off and opens a watch that starts with the existing objects.
//! Such a watch replaces the reflector's LIST, and needs no further permission. A reopened watch keeps its client, and
//! does not count as an arrival (a scheduled request).

use std::{
    io::ErrorKind,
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
    watch_event_counter::WatchScanner,
};

/// The reflector's backoff. Jitter makes each delay up to twice as long.
const INITIAL_BACKOFF: Duration = Duration::from_millis(800);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The backoff starts again after this time, even during an outage.
const BACKOFF_RESET: Duration = Duration::from_secs(120);
/// A watch that ends sooner and without an event counts as a failed attempt.
const MIN_HEALTHY_AGE: Duration = Duration::from_secs(1);
/// client-go's limit for responses with `Retry-After`, such as the 503 of an API server that is shutting down.
const MAX_RETRIES: u32 = 10;

/// The state of a watch across its requests.
pub(super) struct Reflector {
    /// The path of the first request.
    path: PathAndQuery,
    /// True if the latest request asked for the existing objects.
    is_listing: bool,
    /// True if the server ends the existing objects with a bookmark.
    expects_initial_end: bool,
    /// True if the way in which the latest request ended keeps the resource version.
    can_resume: bool,
    is_reopened: bool,
    /// The length of the latest backoff without jitter, and when the backoff last had its initial length.
    backoff: Option<(Duration, Instant)>,
    /// True once the server has accepted an attempt before the phase was cut off.
    has_opened: bool,
    /// Set from the end of an accepted watch, or the start of a failed attempt, until the server accepts the next one.
    closed_at: Option<Instant>,
}

impl Reflector {
    pub(super) fn new(request: &ActiveRequest) -> Self {
        let path = request.fetched.overrides.path.as_ref();
        Self::for_path(path.unwrap_or(&request.template.path))
    }

    fn for_path(path: &PathAndQuery) -> Self {
        Self {
            path: path.clone(),
            is_listing: requests_existing_objects(path),
            expects_initial_end: has_parameter(path, "sendInitialEvents=true")
                && has_parameter(path, "allowWatchBookmarks=true"),
            can_resume: false,
            is_reopened: false,
            backoff: None,
            has_opened: false,
            closed_at: None,
        }
    }

    pub(super) fn is_reopened(&self) -> bool {
        self.is_reopened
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

    /// Must see the completion before a tolerated end is turned into a success.
    pub(super) fn on_exchange_ended(&mut self, completion: &Completion) {
        self.can_resume = keeps_version(completion.status, &completion.end);
    }

    /// Returns the path of the next attempt, or `None` to repeat the last path, and whether the attempt must back off.
    /// `age` is `None` if the server did not accept the last attempt.
    fn next_attempt(
        &mut self,
        events: Option<&WatchScanner>,
        age: Option<Duration>,
    ) -> (Option<PathAndQuery>, bool) {
        self.is_reopened = true;
        let has_lasted = age >= Some(MIN_HEALTHY_AGE);
        self.expects_initial_end |= events.is_some_and(WatchScanner::is_initial_end);
        // The existing objects arrive as additions, not ordered by version, so a resumed watch would skip those that were
        // cut off. They may be incomplete if their closing bookmark is missing, or the watch ended mid-event or early.
        let may_lack_objects = events.is_some_and(|events| {
            self.is_listing
                && events.has_only_additions()
                && (self.expects_initial_end || events.is_within_event() || !has_lasted)
        });
        let is_empty = events.is_none_or(|events| {
            events.highest_version().is_none() && events.error_status().is_none()
        });
        let is_very_short = age.is_some() && !has_lasted && is_empty;
        if !self.can_resume || may_lack_objects || is_very_short {
            self.is_listing = true;
            return (with_version(&self.path, None), true);
        }
        match events.and_then(WatchScanner::highest_version) {
            Some(version) => {
                self.is_listing = false;
                (with_version(&self.path, Some(version)), false)
            }
            None => (None, !has_lasted),
        }
    }

    fn next_backoff(&mut self, now: Instant, random: u64) -> Duration {
        let (backoff, since) = match self.backoff {
            Some((last, since)) if now.saturating_duration_since(since) < BACKOFF_RESET => {
                ((2 * last).min(MAX_BACKOFF), since)
            }
            _ => (INITIAL_BACKOFF, now),
        };
        self.backoff = Some((backoff, since));
        backoff + backoff.mul_f64(random as f64 / u64::MAX as f64)
    }
}

/// True for 429, a timeout, and a connection that was closed or refused. client-go turns any other end into an error, after
/// which the reflector lists again (`IsProbableEOF` and `isWatchErrorRetriable`).
fn keeps_version(status: u16, end: &ExchangeEnd) -> bool {
    if status >= 400 {
        return status == StatusCode::TOO_MANY_REQUESTS;
    }
    match end {
        ExchangeEnd::ErrorEvent(status) => *status == StatusCode::TOO_MANY_REQUESTS,
        ExchangeEnd::Stream(end) => !matches!(end, StreamEnd::Reset(_) | StreamEnd::Malformed(_)),
        ExchangeEnd::ConnectionLost(failure) | ExchangeEnd::Unsent(failure) => matches!(
            failure,
            ConnectionFailure::GoAway(_)
                | ConnectionFailure::Closed
                | ConnectionFailure::Timeout(_)
                | ConnectionFailure::Io(
                    ErrorKind::ConnectionRefused
                        | ErrorKind::ConnectionReset
                        | ErrorKind::ConnectionAborted
                        | ErrorKind::BrokenPipe
                        | ErrorKind::UnexpectedEof
                        | ErrorKind::TimedOut,
                    _
                )
        ),
        ExchangeEnd::Complete
        | ExchangeEnd::DeadlineExceeded
        | ExchangeEnd::WaitTimeout(_)
        | ExchangeEnd::Gzip(GzipError::Truncated) => true,
        _ => false,
    }
}

fn requests_existing_objects(path: &PathAndQuery) -> bool {
    let mut parameters = path.query().unwrap_or_default().split('&');
    let version = parameters.find_map(|parameter| parameter.strip_prefix("resourceVersion="));
    matches!(version, None | Some("" | "0")) || has_parameter(path, "sendInitialEvents=true")
}

fn has_parameter(path: &PathAndQuery, wanted: &str) -> bool {
    let mut parameters = path.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter == wanted)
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
        let events = completion.body.as_deref().and_then(|body| body.watch());
        let (path, backs_off) = reflector.next_attempt(events, age);
        let delay = match backs_off {
            true => reflector.next_backoff(now, mix64(self.clock.to_ns(now))),
            false => Duration::ZERO,
        };
        if let Some(path) = path {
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
    use crate::net::http2::ErrorCode;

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
    fn backoff_doubles_and_starts_again_every_two_minutes() {
        let mut reflector = Reflector::for_path(&PathAndQuery::from_static("/"));
        let start = Instant::now();
        let delays = [0, 1, 3, 7, 20, 40, 100, 121, 125].map(|second| {
            let now = start + Duration::from_secs(second);
            reflector.next_backoff(now, 0).as_millis()
        });
        assert_eq!(
            delays,
            [800, 1600, 3200, 6400, 12_800, 25_600, 30_000, 800, 1600]
        );
    }

    #[test]
    fn resumes_only_after_a_closed_connection_or_429() {
        let lost = ExchangeEnd::ConnectionLost;
        let refused = ConnectionFailure::Io(ErrorKind::ConnectionRefused, String::new());
        for (status, end, expected) in [
            (200, ExchangeEnd::Complete, true),
            (200, lost(ConnectionFailure::Closed), true),
            (0, ExchangeEnd::Unsent(refused), true),
            (429, ExchangeEnd::Complete, true),
            (200, lost(ConnectionFailure::PingTimeout), false),
            (
                200,
                ExchangeEnd::Stream(StreamEnd::Reset(ErrorCode(2))),
                false,
            ),
            (200, ExchangeEnd::ErrorEvent(410), false),
            (503, ExchangeEnd::Complete, false),
        ] {
            assert_eq!(keeps_version(status, &end), expected, "{status}, {end:?}");
        }
    }

    #[test]
    fn does_not_resume_from_incomplete_initial_events() {
        const ADDED: &str =
            "{\"type\":\"ADDED\",\"object\":{\"metadata\":{\"resourceVersion\":\"7\"}}}\n";
        let (cut, modified) = (format!("{ADDED}{{"), ADDED.replace("ADDED", "MODIFIED"));
        let (short, long) = (Duration::ZERO, MIN_HEALTHY_AGE);
        let watch_list = "/?watch=true&sendInitialEvents=true&allowWatchBookmarks=true";
        let complete = format!("{ADDED}{}", ADDED.replace("ADDED", "BOOKMARK"));
        for (path, events, age, resumes) in [
            ("/?watch=true", ADDED, long, true),
            ("/?watch=true", ADDED, short, false),
            ("/?watch=true", &cut, long, false),
            ("/?watch=true", &modified, short, true),
            ("/?watch=true&resourceVersion=5", &cut, short, true),
            ("/?watch=true&resourceVersion=7", "", short, false),
            (watch_list, ADDED, long, false),
            (watch_list, &complete, short, true),
        ] {
            let mut scanner = WatchScanner::new(b"application/json", false);
            scanner.track_last_version();
            scanner.consume(events.as_bytes());
            let mut reflector = Reflector::for_path(&PathAndQuery::from_static(path));
            reflector.can_resume = true;
            let (next, backs_off) = reflector.next_attempt(Some(&scanner), Some(age));
            let has_version = next.unwrap().as_str().ends_with("resourceVersion=7");
            assert_eq!(
                (has_version, backs_off),
                (resumes, !resumes),
                "{path}, {events}, {age:?}"
            );
        }
    }
}
