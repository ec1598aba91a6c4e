//! The list-and-watch loop that feeds an object store from an API server.
//!
//! ```text
//! list ──► watch ──► the watch ends normally ──► watch from the last resource version
//!   ▲        ├─ 410, a stall, or repeated unusable responses ──► list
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
use http::{Request, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use kperf_engine::non_api_response::ExpectedContent;
use kperf_text::with_causes;
use kube::client::Body;
use tokio::{task::spawn_blocking, time::timeout};

use super::{
    error::TrackError,
    field_extractor,
    line_splitter::{LineSplitter, LineTooLong},
    list_watch_request::Collection,
    object_store::{LineError, ObjectStore, ReadTime, UpdateSource},
    options::TrackOptions,
    replayed_events::{self, CatchUp},
    shared_state::SharedState,
    watch_reader::{Chunk, read_batch},
};
use crate::api::{
    backoff::{Backoff, random_fraction},
    retry_after,
    transport::{JSON, non_api_response_error},
};

/// A watch that ends sooner than this without advancing the resource version counts as a failure.
const MIN_WATCH_DURATION: Duration = Duration::from_secs(1);
/// Timeout for fetching the server's current resource version. Events are buffered meanwhile, up to
/// [`MAX_BUFFERED_BYTES`].
const CURRENT_VERSION_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_BUFFERED_BYTES: usize = 32 << 20;
/// After this many consecutive unusable responses, the last resource version is treated as invalid.
const MAX_BAD_RESPONSES: u32 = 5;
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

enum WatchFailure {
    /// The tracker cannot continue.
    Fatal(TrackError),
    /// The server has rejected the request, as with a 403. Fatal before the tracker is ready, and later after a grace period.
    Rejected(TrackError),
    /// The resource version has expired on the server, or the watch has stalled at it.
    Expired(String),
    /// The server sent an unusable response. Includes the response's `Retry-After`.
    BadResponse(String, Option<Duration>),
    /// No response was received.
    Connection(String),
}

pub(crate) struct Watcher {
    pub(crate) name: String,
    client: kube::Client,
    collection: Collection,
    options: TrackOptions,
    shared: Arc<SharedState>,
    epoch: Instant,
    backoff: Backoff,
    state: State,
    rejected_since: Option<Instant>,
    bad_responses: u32,
    /// No event was missed before this instant.
    synced_until: Instant,
}

impl Watcher {
    pub(crate) fn new(
        name: String,
        client: kube::Client,
        collection: Collection,
        options: TrackOptions,
        shared: Arc<SharedState>,
        epoch: Instant,
    ) -> Self {
        Self {
            name,
            client,
            collection,
            backoff: Backoff::new(options.initial_backoff, options.max_backoff),
            options,
            shared,
            epoch,
            state: State::InitialList,
            rejected_since: None,
            bad_responses: 0,
            synced_until: epoch,
        }
    }

    /// Runs until a fatal error occurs, and returns that error.
    pub(crate) async fn run(mut self) -> TrackError {
        loop {
            let step = match self.state {
                State::InitialList | State::InitialRelist | State::Relist => self.list().await,
                State::InitialWatch | State::Watching => self.watch_until_stalled().await,
            };
            let (reason, retry_after) = match step {
                Ok(()) => continue,
                Err(WatchFailure::Fatal(error)) => return error,
                Err(WatchFailure::Rejected(error)) => {
                    let since = *self.rejected_since.get_or_insert_with(Instant::now);
                    if !self.state.is_ready()
                        || since.elapsed() >= self.options.rejection_grace_period
                    {
                        return error;
                    }
                    (error.to_string(), None)
                }
                Err(WatchFailure::Expired(reason)) => {
                    self.state = self.state.after_invalid_version();
                    (reason, None)
                }
                Err(WatchFailure::BadResponse(reason, retry_after)) => {
                    self.bad_responses += 1;
                    if self.bad_responses >= MAX_BAD_RESPONSES {
                        self.bad_responses = 0;
                        self.state = self.state.after_invalid_version();
                    }
                    (reason, retry_after)
                }
                Err(WatchFailure::Connection(reason)) => (reason, None),
            };
            let wait = self.backoff.next_delay_with_jitter(retry_after);
            tracing::debug!(track = self.name, reason, ?wait, "list or watch failed");
            self.shared.update_counts(|counts| {
                counts.failures += 1;
                counts.last_failure = Some(reason.into());
            });
            tokio::time::sleep(wait).await;
        }
    }

    fn nanos_since_epoch(&self, instant: Instant) -> u64 {
        u64::try_from(instant.saturating_duration_since(self.epoch).as_nanos()).unwrap_or(u64::MAX)
    }

    /// Lists all existing objects into the store.
    async fn list(&mut self) -> Result<(), WatchFailure> {
        let origin = if self.state.is_ready() {
            UpdateSource::Relist
        } else {
            UpdateSource::Initial
        };
        self.shared.store.lock().start_list();
        let mut continue_token = String::new();
        loop {
            let request = self.collection.list(&self.options, &continue_token);
            let response_timeout = self.options.response_timeout;
            let (body, received_at) = timeout(response_timeout, self.fetch_page(request))
                .await
                .map_err(|_| timeout_failure("list", response_timeout))??;
            let (shared, received_ns) = (
                Arc::clone(&self.shared),
                self.nanos_since_epoch(received_at),
            );
            // A page takes milliseconds, which would delay the events of the other trackers on this thread.
            let apply = spawn_blocking(move || {
                let mut store = shared.store.lock();
                let applied = store.apply_page(&body, received_ns, origin);
                // The counts must agree with the records even if the tracker stops meanwhile.
                shared.publish(&store);
                applied
            });
            let applied = apply
                .await
                .map_err(|_| WatchFailure::Fatal(TrackError::ThreadExited))?;
            let mut store = self.shared.store.lock();
            let meta = applied.map_err(|error| self.line_failure(&mut store, error))?;
            if meta.continue_token.is_empty() {
                store.finish_list(meta.resource_version, received_ns);
                store.counts.relists += u64::from(self.state != State::InitialList);
                self.state = self.state.after_list();
                self.synced_until = received_at;
                self.rejected_since = None;
                self.shared.publish(&store);
                return Ok(());
            }
            continue_token = meta.continue_token;
            self.shared.publish(&store);
        }
    }

    /// Fetches one page, and returns it with the time at which it was read.
    async fn fetch_page(
        &self,
        request: Result<Request<Body>, http::Error>,
    ) -> Result<(Bytes, Instant), WatchFailure> {
        let response = self.send(request).await?;
        let limit = self.options.max_page_bytes;
        let body = Limited::new(response.into_body(), limit)
            .collect()
            .await
            .map_err(|error| {
                if error.is::<LengthLimitError>() {
                    self.too_large("a page", limit)
                } else {
                    WatchFailure::Connection(format!("list interrupted: {}", with_causes(&*error)))
                }
            })?;
        Ok((body.to_bytes(), Instant::now()))
    }

    async fn watch_until_stalled(&mut self) -> Result<(), WatchFailure> {
        let shared = Arc::clone(&self.shared);
        tokio::select! {
            result = self.watch() => result,
            () = shared.stalled.notified() => Err(WatchFailure::Expired(
                "the watch did not deliver changes that a list showed".to_owned(),
            )),
        }
    }

    /// Watches from the last resource version until the watch ends.
    async fn watch(&mut self) -> Result<(), WatchFailure> {
        let duration = self
            .options
            .min_watch_timeout
            .mul_f64(1.0 + random_fraction());
        let seconds = duration.as_secs().max(1);
        let version = self.shared.store.lock().resource_version.clone();
        let request = self.collection.watch(&version, seconds);
        let response_timeout = self.options.response_timeout;
        let response = timeout(response_timeout, self.send(request))
            .await
            .map_err(|_| timeout_failure("watch", response_timeout))??;
        let opened = Instant::now();
        // Give the server 30 seconds beyond the requested timeout to end the watch.
        let deadline = opened + Duration::from_secs(seconds) + Duration::from_secs(30);
        let gap = self
            .state
            .is_ready()
            .then(|| opened.saturating_duration_since(self.synced_until));
        if let Some(gap) = gap {
            tracing::debug!(track = self.name, ?gap, version, "watch resumed");
        }
        self.rejected_since = None;
        self.on_watch_opened();

        let mut body = response.into_body();
        let mut lines = LineSplitter::new(self.options.max_line_bytes);
        let (mut batch, mut burst_start) = (Vec::new(), None);
        let mut parsed_events = 0_u64;
        // After a long gap the server replays the missed events, and `catch_up` tells them apart from live events.
        // `end` is the result of the watch, once it has ended.
        let (mut catch_up, mut end) = (None, None);
        if gap.is_some_and(|gap| gap > replayed_events::MAX_LIVE_DELAY) {
            let current_version;
            (current_version, end) = self
                .fetch_current_version(&mut body, &mut batch, &mut burst_start)
                .await;
            catch_up = Some(CatchUp::new(opened, current_version));
        }
        loop {
            let last_read_at = batch.last().map(|chunk| chunk.read_at);
            let parsed_before = parsed_events;
            let applied = self.apply_batch(
                &mut lines,
                &mut batch,
                catch_up.as_mut(),
                &mut parsed_events,
            );
            if parsed_events > parsed_before {
                self.backoff.reset();
                self.bad_responses = 0;
            }
            // The gap lasts until the server has sent all missed events.
            let is_up_to_date = |now| {
                catch_up
                    .as_ref()
                    .is_none_or(|catch_up| catch_up.is_complete(now))
            };
            if let Some(last_read_at) =
                last_read_at.filter(|last_read_at| is_up_to_date(*last_read_at))
            {
                self.synced_until = last_read_at;
            }
            applied?;
            match end {
                None => {}
                Some(Err(reason)) => return Err(WatchFailure::Connection(reason)),
                Some(Ok(())) => {
                    let elapsed = opened.elapsed();
                    let has_advanced = self.shared.store.lock().resource_version != version;
                    if elapsed < MIN_WATCH_DURATION && !has_advanced {
                        return Err(WatchFailure::BadResponse(
                            format!(
                                "the server closed the watch after {} ms",
                                elapsed.as_millis()
                            ),
                            None,
                        ));
                    }
                    tracing::debug!(track = self.name, ?elapsed, "watch ended");
                    let now = Instant::now();
                    if is_up_to_date(now) {
                        self.synced_until = now;
                    }
                    self.backoff.reset();
                    return Ok(());
                }
            }
            let mut read_timeout = deadline.saturating_duration_since(Instant::now());
            // Silence indicates a dead connection only if the server is known to send bookmarks.
            if self.shared.store.lock().counts.bookmarks > 0 {
                read_timeout = read_timeout.min(self.options.idle_timeout);
            }
            let reading = read_batch(&mut body, &mut batch, &mut burst_start);
            end = match timeout(read_timeout, reading).await {
                Ok(end) => end,
                Err(_) => Some(Err(format!(
                    "the watch received no data for {} s",
                    read_timeout.as_secs()
                ))),
            };
        }
    }

    /// Fetches the server's current resource version. Meanwhile, watch events are timestamped and buffered in `batch`.
    /// The second value is the result of the watch, if it has ended.
    async fn fetch_current_version(
        &self,
        body: &mut Body,
        batch: &mut Vec<Chunk>,
        burst_start: &mut Option<Instant>,
    ) -> (Option<u64>, Option<Result<(), String>>) {
        let fetch = async {
            let response = self
                .client
                .send(self.collection.current_version().ok()?)
                .await;
            let limit = self.options.max_page_bytes;
            let list = Limited::new(response.ok()?.into_body(), limit).collect();
            field_extractor::parse_resource_version(&list.await.ok()?.to_bytes())
        };
        let mut response = pin!(timeout(CURRENT_VERSION_TIMEOUT, fetch));
        loop {
            let buffered: usize = batch.iter().map(|chunk| chunk.bytes.len()).sum();
            tokio::select! {
                version = &mut response => return (version.ok().flatten(), None),
                end = read_batch(body, batch, burst_start), if buffered < MAX_BUFFERED_BYTES => if end.is_some() {
                    return (None, end);
                }
            }
        }
    }

    fn on_watch_opened(&mut self) {
        if self.state.is_ready() {
            self.shared.update_counts(|counts| counts.reconnects += 1);
        } else {
            self.state = State::Watching;
            self.shared
                .status
                .send_modify(|published| published.ready = true);
        }
    }

    /// Drains `batch` into the store, and adds the number of applied events to `parsed_events`.
    fn apply_batch(
        &self,
        lines: &mut LineSplitter,
        batch: &mut Vec<Chunk>,
        mut catch_up: Option<&mut CatchUp>,
        parsed_events: &mut u64,
    ) -> Result<(), WatchFailure> {
        let mut store = self.shared.store.lock();
        let mut result = Ok(());
        for chunk in batch.drain(..) {
            let read_time = ReadTime {
                at_ns: self.nanos_since_epoch(chunk.read_at),
                burst_start_ns: self.nanos_since_epoch(chunk.burst_start),
                is_late: self
                    .shared
                    .pauses
                    .lock()
                    .is_late(chunk.burst_start, chunk.read_at),
            };
            let mut origin = |version: &str| match &mut catch_up {
                Some(catch_up) => catch_up.classify(version, chunk.read_at),
                None => UpdateSource::Live,
            };
            result = lines.feed(&chunk.bytes, |line| {
                store.apply_line(line, read_time, &mut origin)?;
                *parsed_events += 1;
                Ok(())
            });
            if result.is_err() {
                break;
            }
        }
        let result = result.map_err(|error| match error {
            FeedError::TooLong => self.too_large("an event", self.options.max_line_bytes),
            FeedError::Line(error) => self.line_failure(&mut store, error),
        });
        self.shared.publish(&store);
        result
    }

    fn line_failure(&self, store: &mut ObjectStore, error: LineError) -> WatchFailure {
        match error {
            LineError::Malformed(reason) => {
                store.counts.malformed += 1;
                WatchFailure::BadResponse(
                    format!("the server sent an invalid event or list: {reason}"),
                    None,
                )
            }
            LineError::LimitExceeded(error) => WatchFailure::Fatal(error),
            LineError::Status { code, message } => {
                let status =
                    StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                self.status_failure(status, message, None)
            }
        }
    }

    fn too_large(&self, item: &'static str, limit_bytes: usize) -> WatchFailure {
        WatchFailure::Fatal(TrackError::TooLarge {
            name: self.name.clone(),
            item,
            limit_bytes,
        })
    }

    /// Sends a request. Any status other than 200 is a failure.
    async fn send(
        &self,
        request: Result<Request<Body>, http::Error>,
    ) -> Result<Response<Body>, WatchFailure> {
        let request = request.map_err(|error| {
            WatchFailure::Fatal(TrackError::InvalidSpec {
                name: self.name.clone(),
                reason: format!("cannot build the request: {error}"),
            })
        })?;
        let response = self
            .client
            .send(request)
            .await
            .map_err(|error| WatchFailure::Connection(with_causes(&error)))?;
        let status = response.status();
        if status == StatusCode::OK {
            let content_type = response.headers().get(CONTENT_TYPE);
            let content_type = content_type.map(|value| value.as_bytes());
            if let Err(unexpected) =
                ExpectedContent::Object.check_headers(JSON.as_bytes(), 200, content_type)
            {
                let failure = non_api_response_error(&self.collection.path, 200, &unexpected);
                return Err(WatchFailure::BadResponse(failure.message, None));
            }
            return Ok(response);
        }
        let retry_after = retry_after(response.headers());
        let body = Limited::new(response.into_body(), MAX_STATUS_BYTES)
            .collect()
            .await
            .map(http_body_util::Collected::to_bytes)
            .unwrap_or_default();
        Err(self.status_failure(status, error_message(&body), retry_after))
    }

    fn status_failure(
        &self,
        status: StatusCode,
        message: String,
        retry_after: Option<Duration>,
    ) -> WatchFailure {
        match status.as_u16() {
            410 => WatchFailure::Expired(format!("the server returned 410: {message}")),
            code @ (400 | 401 | 403 | 404 | 405 | 422) => {
                WatchFailure::Rejected(TrackError::Rejected {
                    name: self.name.clone(),
                    status: code,
                    path: self.collection.path.clone(),
                    message,
                })
            }
            code => WatchFailure::BadResponse(
                format!("the server returned {code}: {message}"),
                retry_after,
            ),
        }
    }
}

enum FeedError {
    TooLong,
    Line(LineError),
}

impl From<LineTooLong> for FeedError {
    fn from(_: LineTooLong) -> Self {
        Self::TooLong
    }
}

impl From<LineError> for FeedError {
    fn from(error: LineError) -> Self {
        Self::Line(error)
    }
}

fn timeout_failure(verb: &str, limit: Duration) -> WatchFailure {
    WatchFailure::Connection(format!(
        "{verb} request timed out after {} s",
        limit.as_secs()
    ))
}

/// Returns the message of a Status object, or else the start of the response body.
fn error_message(body: &[u8]) -> String {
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
