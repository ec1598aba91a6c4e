//! Prefetches requests from a source.
//!
//! A source may be a third-party plugin, so everything that it returns is validated before use, and a panic in the
//! source ends the phase instead of the process.
//!
//! The *outcome* of a request is its status, timing and captured values. A source may react to outcomes. A source may
//! also provide the *arrivals*, the scheduled send times, which a `Replay` stores. A *burst* is a group of arrivals that
//! are due almost at once.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    time::{Duration, Instant},
};

use bytes::Bytes;

use super::request_templates::with_prefix;
use crate::net::prepared_request::Overrides;
use crate::rate_limiter::{clock::as_ns, schedule::Replay};
use crate::request::{
    Batch, Creation, MalformedBatch, NextStep, Outcomes, Row, Source, SourceError, StepOutcome,
    parse_path,
};

/// Batch size of the first call. The size then adapts, so that each call takes about `CALL_BUDGET`.
const INITIAL_BATCH_SIZE: u32 = 64;
const MIN_BATCH_SIZE: u32 = 8;
const MAX_BATCH_SIZE: u32 = 256;
/// Batch size for a source that reacts to outcomes. With fewer prefetched requests, the source acts on more recent
/// outcomes.
const REACTIVE_BATCH_SIZE: u32 = 16;
/// One request is prefetched for each client, or for each arrival of a burst, up to this many.
pub(super) const MAX_PREFETCH: usize = 512;
/// The requests of a burst are fetched at most this long before the burst.
const MAX_LEAD_TIME: Duration = Duration::from_millis(200);
/// Maximum total size of prefetched paths and bodies. Fewer requests are prefetched if their bodies are large.
const MAX_READY_BYTES: usize = 16 << 20;
/// Target for the maximum time that one call to the source blocks the thread.
const CALL_BUDGET: Duration = Duration::from_micros(200);
/// Maximum number of outcomes, and of their captured bytes, that are buffered before they are passed to the source.
const MAX_OUTCOMES: u32 = 256;
const MAX_CAPTURED_BYTES: usize = 1 << 20;

/// A request from the source that has not been sent yet.
#[derive(Clone, Debug)]
pub(crate) struct FetchedRequest {
    pub(crate) template: u32,
    pub(crate) overrides: Overrides,
    /// The request's own deadline; used if it is shorter than the deadline of the phase.
    pub(crate) deadline: Option<Duration>,
    /// How long a watch is held open; `None` uses the template's duration.
    pub(crate) hold: Option<Duration>,
    pub(crate) tag: u64,
}

impl FetchedRequest {
    /// `arena` has been taken from `batch`, whose columns are valid.
    #[inline]
    fn from_row(
        batch: &Batch,
        row: Row,
        arena: &Bytes,
        path_prefix: &str,
    ) -> Result<Self, SourceError> {
        let path = if row.path.is_empty() {
            None
        } else {
            Some(with_prefix(path_prefix, &parse_path(&row, arena)?)?)
        };
        let headers = batch.request_headers(row.index);
        let duration = |column: &[u64]| {
            let ms = column.get(row.index).copied();
            ms.filter(|&ms| ms > 0).map(Duration::from_millis)
        };
        Ok(Self {
            template: row.template,
            deadline: duration(&batch.deadline_ms),
            hold: duration(&batch.hold_ms),
            tag: row.tag,
            overrides: Overrides {
                path,
                body: (!row.body.is_empty()).then(|| arena.slice(row.body)),
                headers: headers
                    .map(|(name, value)| (name.clone(), value.clone()))
                    .collect(),
            },
        })
    }

    fn size_bytes(&self) -> usize {
        let Overrides {
            path,
            body,
            headers,
        } = &self.overrides;
        let headers = headers.iter();
        path.as_ref().map_or(0, |path| path.as_str().len())
            + body.as_ref().map_or(0, Bytes::len)
            + headers.map(|(_, value)| value.len()).sum::<usize>()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceState {
    Open,
    /// The source had no requests. It is polled again after the next outcome, or after a delay.
    Pending,
    Done,
}

/// The source of one shard, and its prefetched requests.
pub(crate) struct Feed {
    source: Box<dyn Source>,
    path_prefix: String,
    template_count: usize,
    ready: VecDeque<FetchedRequest>,
    ready_bytes: usize,
    state: SourceState,
    batch_size: u32,
    /// Number of requests that may still be fetched.
    remaining: u64,
    wants_outcomes: bool,
    owns_arrivals: bool,
    outcomes: Outcomes,
    /// How long the last refill took.
    last_refill_time: Duration,
    /// The error of a source that failed while prefetched requests remained. It is reported after those requests have
    /// been sent.
    deferred_error: Option<SourceError>,
}

impl Feed {
    /// `total` is the maximum number of requests that this shard will send.
    pub(crate) fn new(source: Box<dyn Source>, path_prefix: &str, total: u64) -> Self {
        let wants_outcomes = source.wants_outcomes();
        Self {
            path_prefix: path_prefix.to_owned(),
            template_count: source.templates().len(),
            owns_arrivals: source.owns_arrivals(),
            wants_outcomes,
            source,
            ready: VecDeque::new(),
            ready_bytes: 0,
            state: SourceState::Open,
            batch_size: if wants_outcomes {
                REACTIVE_BATCH_SIZE
            } else {
                INITIAL_BATCH_SIZE
            },
            remaining: total,
            outcomes: Outcomes::default(),
            last_refill_time: Duration::ZERO,
            deferred_error: None,
        }
    }

    pub(crate) fn wants_outcomes(&self) -> bool {
        self.wants_outcomes
    }

    pub(crate) fn owns_arrivals(&self) -> bool {
        self.owns_arrivals
    }

    /// True if no request is ready and none will follow.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.ready.is_empty() && !self.can_fetch() && self.deferred_error.is_none()
    }

    fn can_fetch(&self) -> bool {
        self.state != SourceState::Done && self.remaining > 0
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.deferred_error.is_some()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ready.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.ready.len()
    }

    /// Returns true if more requests should be fetched soon: fewer than half a batch are ready, or fewer than
    /// `low_water` (which is ignored for a source that reacts to outcomes). After a failure, returns true only when no
    /// request is left, because the next refill reports the error.
    pub(crate) fn needs_refill(&self, low_water: usize) -> bool {
        if self.deferred_error.is_some() {
            return self.ready.is_empty();
        }
        let half = self.batch_size as usize / 2;
        let target = if self.wants_outcomes {
            half
        } else {
            half.max(low_water)
        };
        self.has_capacity(target)
    }

    fn has_capacity(&self, max_requests: usize) -> bool {
        self.state == SourceState::Open
            && self.remaining > 0
            && self.ready.len() < max_requests
            && self.ready_bytes < MAX_READY_BYTES
    }

    pub(crate) fn last_refill_time(&self) -> Duration {
        self.last_refill_time
    }

    /// When to fetch the request for the first arrival that has none. A source that reacts to outcomes is called as
    /// late as possible.
    pub(crate) fn fetch_by_ns(&self, replay: &Replay) -> Option<u64> {
        if !self.wants_outcomes || !self.has_capacity(MAX_PREFETCH) {
            return None;
        }
        let scheduled_ns = replay.stored_ns(self.ready.len())?;
        Some(scheduled_ns.saturating_sub(self.lead_ns()))
    }

    /// How long before an arrival its request is fetched. That is early enough for the largest burst: twice the time
    /// that the calls for such a burst would take.
    pub(crate) fn lead_ns(&self) -> u64 {
        let lead = self.last_refill_time * (2 * MAX_PREFETCH as u32 / REACTIVE_BATCH_SIZE);
        as_ns(lead.min(MAX_LEAD_TIME))
    }

    /// Fetches the requests of a burst at the very start of the phase. Returns the arrival times fetched so far.
    pub(crate) fn fetch_first_burst(&mut self) -> Result<Replay, SourceError> {
        let mut replay = Replay::default();
        while self.wants_outcomes
            // Fetch arrival times if necessary, and stop if the source has none.
            && (!self.needs_times(&replay) || self.schedule(&mut replay)?)
            // Continue while the next request must already be fetched at the start of the phase.
            && self.fetch_by_ns(&replay) == Some(0)
        {
            self.refill()?;
        }
        Ok(replay)
    }

    /// Returns true if the source had no requests in the last call, but may have more later.
    pub(crate) fn is_pending(&self) -> bool {
        self.state == SourceState::Pending && self.remaining > 0
    }

    pub(crate) fn pop(&mut self) -> Option<FetchedRequest> {
        let request = self.ready.pop_front()?;
        self.ready_bytes -= request.size_bytes();
        Some(request)
    }

    /// Puts back a request that was not sent.
    pub(crate) fn push_front(&mut self, request: FetchedRequest) {
        self.ready_bytes += request.size_bytes();
        self.ready.push_front(request);
    }

    /// Buffers the outcome of a request. The next refill passes it to the source.
    pub(crate) fn push_outcome(&mut self, outcome: &StepOutcome<'_>) {
        let outcomes = &mut self.outcomes;
        outcomes.count += 1;
        outcomes.tag.push(outcome.tag);
        outcomes.template.push(outcome.template);
        outcomes.status.push(outcome.status);
        outcomes.failure.push(outcome.failure);
        outcomes.service_ns.push(outcome.service_ns);
        outcomes.size.push(outcome.size);
        outcomes.arena.extend_from_slice(outcome.captured);
        outcomes.capture_len.push(outcome.captured.len() as u32);
        if self.state == SourceState::Pending {
            self.state = SourceState::Open;
        }
    }

    /// Asks the source how a workflow continues after a step.
    pub(crate) fn advance(
        &mut self,
        outcome: &StepOutcome<'_>,
    ) -> Result<Continuation, SourceError> {
        let (mut batch, delay) = match catch_panic(|| self.source.advance(outcome))? {
            NextStep::Send { request, delay } => (request, delay),
            NextStep::Succeed => return Ok(Continuation::Succeed),
            NextStep::Fail(reason) => return Ok(Continuation::Fail(reason)),
        };
        if batch.count != 1 {
            return Err(MalformedBatch("a step must be exactly one request".to_owned()).into());
        }
        batch.check_columns(self.template_count)?;
        let arena = Bytes::from(std::mem::take(&mut batch.arena));
        let request = FetchedRequest::from_row(&batch, batch.row(0, 0), &arena, &self.path_prefix)?;
        Ok(Continuation::Send { request, delay })
    }

    pub(crate) fn on_creation(&mut self, template: u32, path: &str, creation: Creation) {
        self.source.on_creation(template, path, creation);
    }

    pub(crate) fn take_counters(&mut self) -> Vec<(String, u64)> {
        catch_panic(|| Ok(self.source.take_counters())).unwrap_or_default()
    }

    pub(crate) fn is_outcome_buffer_full(&self) -> bool {
        self.outcomes.count >= MAX_OUTCOMES || self.outcomes.arena.len() >= MAX_CAPTURED_BYTES
    }

    /// Passes the buffered outcomes to the source.
    pub(crate) fn flush_outcomes(&mut self) -> Result<(), SourceError> {
        if self.outcomes.count == 0 {
            return Ok(());
        }
        let outcomes = std::mem::take(&mut self.outcomes);
        catch_panic(|| self.source.observe(outcomes))
    }

    pub(crate) fn flush_outcomes_if_full(&mut self) -> Result<(), SourceError> {
        if self.is_outcome_buffer_full() {
            self.flush_outcomes()
        } else {
            Ok(())
        }
    }

    /// Fetches one batch from the source. If the source fails, the error is returned only when no request is left.
    pub(crate) fn refill(&mut self) -> Result<(), SourceError> {
        let started = Instant::now();
        if self.deferred_error.is_none()
            && let Err(error) = self.fetch_batch()
        {
            self.state = SourceState::Done;
            self.deferred_error = Some(error);
        }
        self.last_refill_time = started.elapsed();
        match (self.ready.is_empty(), &self.deferred_error) {
            (true, Some(error)) => Err(error.clone()),
            _ => Ok(()),
        }
    }

    fn fetch_batch(&mut self) -> Result<(), SourceError> {
        if self.wants_outcomes {
            self.flush_outcomes()?;
        }
        if !self.can_fetch() {
            return Ok(());
        }
        let limit = u32::try_from(self.remaining)
            .unwrap_or(u32::MAX)
            .min(self.batch_size);
        let started = Instant::now();
        let mut batch = catch_panic(|| self.source.next(limit))?;
        let elapsed = started.elapsed();
        batch.check_limit(limit)?;
        batch.check_columns(self.template_count)?;
        self.adapt_batch_size(elapsed, batch.count);
        self.remaining -= u64::from(batch.count);
        self.state = match (batch.done, batch.count) {
            (true, _) => SourceState::Done,
            (false, 0) => SourceState::Pending,
            (false, _) => SourceState::Open,
        };
        let arena = Bytes::from(std::mem::take(&mut batch.arena));
        for row in batch.rows() {
            let request = FetchedRequest::from_row(&batch, row, &arena, &self.path_prefix)?;
            self.ready_bytes += request.size_bytes();
            self.ready.push_back(request);
        }
        Ok(())
    }

    /// Shrinks the batch size after a slow call, and grows it after a fast call.
    fn adapt_batch_size(&mut self, elapsed: Duration, count: u32) {
        if self.wants_outcomes {
            return;
        }
        if elapsed > CALL_BUDGET {
            self.batch_size = (self.batch_size / 2).max(MIN_BATCH_SIZE);
        } else if elapsed < CALL_BUDGET / 4 && count == self.batch_size {
            self.batch_size = (self.batch_size * 2).min(MAX_BATCH_SIZE);
        }
    }

    /// Returns true if a ready request has no arrival time. A source that reacts to outcomes must provide one extra
    /// time, so that an upcoming burst can be detected.
    pub(crate) fn needs_times(&self, replay: &Replay) -> bool {
        let looks_ahead = self.wants_outcomes && self.can_fetch();
        replay.len() < (self.ready.len() + usize::from(looks_ahead)).max(1)
    }

    /// Appends the source's next arrival times to `replay`. Returns false if the source currently has none.
    pub(crate) fn schedule(&mut self, replay: &mut Replay) -> Result<bool, SourceError> {
        let times = catch_panic(|| self.source.schedule(MAX_BATCH_SIZE))?;
        let message = if times.len() > MAX_BATCH_SIZE as usize {
            let count = times.len();
            format!(
                "the generator returned {count} arrival times, but at most {MAX_BATCH_SIZE} were requested"
            )
        } else if !replay.extend(&times) {
            "the generator returned arrival times out of order: they must be in ascending order across all calls to `schedule`".to_owned()
        } else {
            return Ok(!times.is_empty());
        };
        Err(SourceError {
            code: "malformed-schedule".to_owned(),
            message,
        })
    }
}

/// A validated [`NextStep`].
pub(crate) enum Continuation {
    Send {
        request: FetchedRequest,
        delay: Duration,
    },
    Succeed,
    Fail(String),
}

/// Calls a source, and turns a panic into an error.
pub(crate) fn catch_panic<T>(
    call: impl FnOnce() -> Result<T, SourceError>,
) -> Result<T, SourceError> {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|payload| {
        let text = payload
            .downcast_ref::<&str>()
            .map(ToString::to_string)
            .or_else(|| payload.downcast_ref::<String>().cloned())
            .unwrap_or_default();
        Err(SourceError {
            code: "panic".to_owned(),
            message: format!("the request generator panicked: {text}"),
        })
    })
}

#[cfg(test)]
mod tests;
