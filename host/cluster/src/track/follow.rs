//! The list-and-watch loop that feeds an object store from an API server.
//!
//! ```text
//! list ──► watch ──► the watch ends normally ──► watch from the last resource version
//!   ▲        ├─ 410, or repeated unusable responses ──► list
//!   └────────┴─ any other failure ──► back off, watch from the last resource version
//! ```
//!
//! [`State`] documents each step and its transitions.

use std::{
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{
    Request, Response, StatusCode,
    header::{CONTENT_TYPE, RETRY_AFTER},
};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use kperf_load::content_type::Expected;
use kperf_text::with_causes;
use kube::client::Body;
use tokio::time::timeout;

use super::{
    batch::{Piece, read_batch},
    error::TrackError,
    extract,
    ledger::{Ledger, LineError, Origin, Read},
    lines::{LineTooLong, Lines},
    missed::{self, Missed},
    options::TrackOptions,
    request::Collection,
    retry::Backoff,
    shared::Shared,
};
use crate::api::retry::random_share;
use crate::api::transport::{JSON, foreign_content};

/// A watch that ends sooner than this without advancing the resource version counts as a failure.
const SHORT_WATCH: Duration = Duration::from_secs(1);
/// Timeout for fetching the server's current resource version. Events are buffered meanwhile, up to
/// [`MAX_BUFFERED_BYTES`].
const NEWEST_WITHIN: Duration = Duration::from_secs(2);
const HELD_BACK_BYTES: usize = 32 << 20;
/// After this many consecutive unusable responses, the last resource version is treated as invalid.
const FUTILE_ANSWERS: u32 = 5;
/// Maximum number of bytes read from an error response.
const MAX_STATUS_BYTES: usize = 64 * 1024;

/// The state of a [`Watcher`], which determines its next request.
///
/// After a failure, the watcher backs off and retries in the same state, unless the failure invalidates the resource
/// version: a 410, or [`MAX_BAD_RESPONSES`] unusable responses in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// No list has completed yet. A complete list leads to `InitialWatch`.
    InitialList,
    /// A list has completed, but no watch has been established yet. An established watch makes the tracker ready and leads to
    /// `Watching`. An invalid resource version leads to `InitialRelist`.
    InitialWatch,
    /// The resource version became invalid before the tracker was ready. The listed objects still count as initial objects. A
    /// complete list leads to `InitialWatch`.
    InitialRelist,
    /// The tracker is ready. A watch that ends is resumed from the last resource version. An invalid resource version leads to
    /// `Relist`.
    Watching,
    /// The tracker is ready, but may have missed events, so it lists all objects again. A complete list leads to `Watching`.
    Relist,
}

impl State {
    /// True once the first watch has been established.
    fn is_ready(self) -> bool {
        matches!(self, Self::Watching | Self::Relist)
    }

    /// The next state after a complete list.
    fn after_list(self) -> Self {
        match self {
            Self::InitialList | Self::InitialWatch | Self::InitialRelist => Self::InitialWatch,
            Self::Watching | Self::Relist => Self::Watching,
        }
    }

    /// The next state after the resource version became invalid.
    fn after_invalid_version(self) -> Self {
        match self {
            Self::InitialList => Self::InitialList,
            Self::InitialWatch | Self::InitialRelist => Self::InitialRelist,
            Self::Watching | Self::Relist => Self::Relist,
        }
    }
}

enum Failure {
    /// The tracker cannot continue.
    Ends(TrackError),
    Refused(TrackError),
    /// The resource version has expired on the server.
    Expired(String),
    /// The server sent an unusable response. Includes the response's `Retry-After`.
    Answer(String, Option<Duration>),
    /// No response was received.
    Connection(String),
}

pub(crate) struct Follower {
    pub(crate) name: String,
    client: kube::Client,
    collection: Collection,
    options: TrackOptions,
    shared: Arc<Shared>,
    epoch: Instant,
    backoff: Backoff,
    state: State,
    refused_since: Option<Instant>,
    futile_answers: u32,
    /// No event was missed before this instant.
    away_since: Instant,
}

impl Follower {
    pub(crate) fn new(
        name: String,
        client: kube::Client,
        collection: Collection,
        options: TrackOptions,
        shared: Arc<Shared>,
        epoch: Instant,
    ) -> Self {
        Self {
            name,
            client,
            collection,
            backoff: Backoff::new(options.first_backoff, options.max_backoff),
            options,
            shared,
            epoch,
            state: State::InitialList,
            refused_since: None,
            futile_answers: 0,
            away_since: epoch,
        }
    }

    /// Runs until a fatal error occurs, and returns that error.
    pub(crate) async fn run(mut self) -> TrackError {
        loop {
            let step = match self.state {
                State::InitialList | State::InitialRelist | State::Relist => self.list().await,
                State::InitialWatch | State::Watching => self.watch().await,
            };
            let (reason, wish) = match step {
                Ok(()) => continue,
                Err(Failure::Ends(error)) => return error,
                Err(Failure::Refused(error)) => {
                    let since = *self.refused_since.get_or_insert_with(Instant::now);
                    if !self.state.is_ready() || since.elapsed() >= self.options.refusal_grace {
                        return error;
                    }
                    (error.to_string(), None)
                }
                Err(Failure::Expired(reason)) => {
                    self.state = self.state.after_invalid_version();
                    (reason, None)
                }
                Err(Failure::Answer(reason, wish)) => {
                    self.futile_answers += 1;
                    if self.futile_answers >= FUTILE_ANSWERS {
                        self.futile_answers = 0;
                        self.state = self.state.after_invalid_version();
                    }
                    (reason, wish)
                }
                Err(Failure::Connection(reason)) => (reason, None),
            };
            let wait = self.backoff.wait(wish);
            tracing::debug!(track = self.name, reason, ?wait, "list or watch failed");
            self.shared.count(|counts| {
                counts.failures += 1;
                counts.last_failure = Some(reason.into());
            });
            tokio::time::sleep(wait).await;
        }
    }

    fn nanos(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.epoch).as_nanos()).unwrap_or(u64::MAX)
    }

    /// Lists all existing objects into the store.
    async fn list(&mut self) -> Result<(), Failure> {
        let origin = if self.state.is_ready() {
            Origin::Relist
        } else {
            Origin::Initial
        };
        self.shared.ledger.lock().begin_list();
        let mut next = String::new();
        loop {
            let request = self.collection.list(&self.options, &next);
            let answer = self.options.answer;
            let (body, stamp) = timeout(answer, self.page(request))
                .await
                .map_err(|_| silent("list", answer))??;
            let mut ledger = self.shared.ledger.lock();
            let meta = match ledger.page(&body, self.nanos(stamp), origin) {
                Ok(meta) => meta,
                Err(error) => return Err(self.line_failure(&mut ledger, error)),
            };
            if meta.next.is_empty() {
                ledger.end_list(meta.resource_version, self.nanos(stamp));
                ledger.counts.relists += u64::from(self.state != State::InitialList);
                self.state = self.state.after_list();
                self.away_since = stamp;
                self.refused_since = None;
                self.shared.publish(&ledger);
                return Ok(());
            }
            next = meta.next;
            self.shared.publish(&ledger);
        }
    }

    /// Fetches one page, and returns it with the time at which it was read.
    async fn page(
        &self,
        request: Result<Request<Body>, http::Error>,
    ) -> Result<(Bytes, Instant), Failure> {
        let response = self.send(request).await?;
        let limit = self.options.max_page_bytes;
        let body = Limited::new(response.into_body(), limit)
            .collect()
            .await
            .map_err(|error| {
                if error.is::<LengthLimitError>() {
                    self.too_long("a page", limit)
                } else {
                    Failure::Connection(format!("list interrupted: {}", with_causes(&*error)))
                }
            })?;
        Ok((body.to_bytes(), Instant::now()))
    }

    /// Watches from the last resource version until the watch ends.
    async fn watch(&mut self) -> Result<(), Failure> {
        let length = self.options.watch_length.mul_f64(1.0 + random_share());
        let seconds = length.as_secs().max(1);
        let version = self.shared.ledger.lock().resource_version.clone();
        let request = self.collection.watch(&version, seconds);
        let answer = self.options.answer;
        let response = timeout(answer, self.send(request))
            .await
            .map_err(|_| silent("watch", answer))??;
        let opened = Instant::now();
        // Give the server 30 seconds beyond the requested timeout to end the watch.
        let ends = opened + Duration::from_secs(seconds) + Duration::from_secs(30);
        let gap = self
            .state
            .is_ready()
            .then(|| opened.saturating_duration_since(self.away_since));
        if let Some(gap) = gap {
            tracing::debug!(track = self.name, ?gap, version, "watch resumed");
        }
        self.refused_since = None;
        self.opened();

        let mut body = response.into_body();
        let mut lines = Lines::new(self.options.max_line_bytes);
        let (mut batch, mut since) = (Vec::new(), opened);
        let mut understood = 0_u64;
        let (mut missed, mut end) = (None, None);
        if gap.is_some_and(|gap| gap > missed::TOLERATED) {
            let newest;
            (newest, end) = self.newest(&mut body, &mut batch, &mut since).await;
            missed = Some(Missed::new(opened, newest));
        }
        loop {
            let last = batch.last().map(|piece| piece.at);
            let before = understood;
            let entered = self.enter(&mut lines, &mut batch, missed.as_mut(), &mut understood);
            if understood > before {
                self.backoff.went_well();
                self.futile_answers = 0;
            }
            // The gap lasts until the server has sent all missed events.
            let is_up_to_date = |now| missed.as_ref().is_none_or(|missed| missed.is_over(now));
            if let Some(last) = last.filter(|last| is_up_to_date(*last)) {
                self.away_since = last;
            }
            entered?;
            match end {
                None => {}
                Some(Err(reason)) => return Err(Failure::Connection(reason)),
                Some(Ok(())) => {
                    let lasted = opened.elapsed();
                    let is_new = self.shared.ledger.lock().resource_version != version;
                    if lasted < SHORT_WATCH && !is_new {
                        return Err(Failure::Answer(
                            format!(
                                "the server closed the watch after {} ms",
                                lasted.as_millis()
                            ),
                            None,
                        ));
                    }
                    tracing::debug!(track = self.name, ?lasted, "watch ended");
                    let now = Instant::now();
                    if is_up_to_date(now) {
                        self.away_since = now;
                    }
                    self.backoff.went_well();
                    return Ok(());
                }
            }
            let mut patience = ends.saturating_duration_since(Instant::now());
            if self.shared.ledger.lock().counts.bookmarks > 0 {
                patience = patience.min(self.options.silence);
            }
            let reading = read_batch(&mut body, &mut batch, &mut since);
            end = match timeout(patience, reading).await {
                Ok(end) => end,
                Err(_) => Some(Err(format!(
                    "the watch received no data for {} s",
                    patience.as_secs()
                ))),
            };
        }
    }

    /// Fetches the server's current resource version. Meanwhile, watch events are timestamped and buffered in `batch`.
    /// The second value is the result of the watch, if it has ended.
    async fn newest(
        &self,
        body: &mut Body,
        batch: &mut Vec<Piece>,
        since: &mut Instant,
    ) -> (Option<u64>, Option<Result<(), String>>) {
        let ask = async {
            let response = self.client.send(self.collection.newest().ok()?).await;
            let limit = self.options.max_page_bytes;
            let list = Limited::new(response.ok()?.into_body(), limit).collect();
            extract::revision(&list.await.ok()?.to_bytes())
        };
        let mut answer = pin!(timeout(NEWEST_WITHIN, ask));
        loop {
            let held_back: usize = batch.iter().map(|piece| piece.bytes.len()).sum();
            tokio::select! {
                newest = &mut answer => return (newest.ok().flatten(), None),
                end = read_batch(body, batch, since), if held_back < HELD_BACK_BYTES => if end.is_some() {
                    return (None, end);
                }
            }
        }
    }

    fn opened(&mut self) {
        if self.state.is_ready() {
            self.shared.count(|counts| counts.reconnects += 1);
        } else {
            self.state = State::Watching;
            self.shared
                .published
                .send_modify(|published| published.ready = true);
        }
    }

    fn enter(
        &self,
        lines: &mut Lines,
        batch: &mut Vec<Piece>,
        mut missed: Option<&mut Missed>,
        understood: &mut u64,
    ) -> Result<(), Failure> {
        let mut ledger = self.shared.ledger.lock();
        let mut result = Ok(());
        for piece in batch.drain(..) {
            let read = Read {
                at_ns: self.nanos(piece.at),
                since_ns: self.nanos(piece.since),
            };
            let mut origin = |revision: &str| match &mut missed {
                Some(missed) => missed.origin(revision, piece.at),
                None => Origin::Live,
            };
            result = lines.feed(&piece.bytes, |line| {
                ledger.line(line, read, &mut origin)?;
                *understood += 1;
                Ok(())
            });
            if result.is_err() {
                break;
            }
        }
        let result = result.map_err(|stop| match stop {
            Stop::TooLong => self.too_long("an event", self.options.max_line_bytes),
            Stop::Line(error) => self.line_failure(&mut ledger, error),
        });
        self.shared.publish(&ledger);
        result
    }

    fn line_failure(&self, ledger: &mut Ledger, error: LineError) -> Failure {
        match error {
            LineError::Garbage(reason) => {
                ledger.counts.garbage += 1;
                Failure::Answer(
                    format!("the server sent an invalid event or list: {reason}"),
                    None,
                )
            }
            LineError::Limit(error) => Failure::Ends(error),
            LineError::Status { code, message } => {
                let status =
                    StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                self.status_failure(status, message, None)
            }
        }
    }

    fn too_long(&self, what: &'static str, limit_bytes: usize) -> Failure {
        Failure::Ends(TrackError::TooLong {
            name: self.name.clone(),
            what,
            limit_bytes,
        })
    }

    /// Sends a request. Any status other than 200 is a failure.
    async fn send(
        &self,
        request: Result<Request<Body>, http::Error>,
    ) -> Result<Response<Body>, Failure> {
        let request = request.map_err(|error| {
            Failure::Ends(TrackError::Spec {
                name: self.name.clone(),
                reason: format!("cannot build the request: {error}"),
            })
        })?;
        let response = self
            .client
            .send(request)
            .await
            .map_err(|error| Failure::Connection(with_causes(&error)))?;
        let status = response.status();
        if status == StatusCode::OK {
            let content_type = response.headers().get(CONTENT_TYPE);
            let content_type = content_type.map(|value| value.as_bytes());
            if let Err(unexpected) =
                Expected::Object.check_headers(JSON.as_bytes(), 200, content_type)
            {
                let failure = foreign_content(&self.collection.path, 200, &unexpected);
                return Err(Failure::Answer(failure.message, None));
            }
            return Ok(response);
        }
        let wish = response
            .headers()
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok())
            .map(Duration::from_secs);
        let body = Limited::new(response.into_body(), MAX_STATUS_BYTES)
            .collect()
            .await
            .map(http_body_util::Collected::to_bytes)
            .unwrap_or_default();
        Err(self.status_failure(status, message_of(&body), wish))
    }

    fn status_failure(
        &self,
        status: StatusCode,
        message: String,
        wish: Option<Duration>,
    ) -> Failure {
        match status.as_u16() {
            410 => Failure::Expired(format!("the server returned 410: {message}")),
            code @ (400 | 401 | 403 | 404 | 405 | 422) => Failure::Refused(TrackError::Refused {
                name: self.name.clone(),
                status: code,
                path: self.collection.path.clone(),
                message,
            }),
            code => Failure::Answer(format!("the server returned {code}: {message}"), wish),
        }
    }
}

enum Stop {
    TooLong,
    Line(LineError),
}

impl From<LineTooLong> for Stop {
    fn from(_: LineTooLong) -> Self {
        Self::TooLong
    }
}

impl From<LineError> for Stop {
    fn from(error: LineError) -> Self {
        Self::Line(error)
    }
}

fn silent(what: &str, patience: Duration) -> Failure {
    Failure::Connection(format!(
        "{what} request timed out after {} s",
        patience.as_secs()
    ))
}

/// Returns the message of a Status object, or else the start of the response body.
fn message_of(body: &[u8]) -> String {
    #[derive(serde::Deserialize)]
    struct Status {
        message: String,
    }
    serde_json::from_slice::<Status>(body).map_or_else(
        |_| {
            let text = String::from_utf8_lossy(body);
            text.trim().chars().take(200).collect()
        },
        |status| status.message,
    )
}
