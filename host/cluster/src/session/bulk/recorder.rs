//! Records the measurements of a bulk in the load engine's result types.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_engine::{
    histogram::TimeHistogram,
    phase_result::{Counters, EndReason, PhaseResult, Series, Waits, counter},
    request::SourceError,
};
use parking_lot::Mutex;

use super::{ActionEvent, BulkOutcome, pacing::Pacing};
use crate::{
    api::{ApiFailure, Code},
    session::object_operation::OperationOutcome,
};

/// Maximum number of messages stored per error class.
const MAX_MESSAGES: usize = 20;
/// Maximum number of distinct error classes, as in the load engine.
const MAX_CLASSES: usize = 64;
const UNSENT_SERIES: &str = "not sent";
const OTHER_CLASSES: &str = "unknown/other";

/// The requests of a bulk that were sent or have finished since they were last taken.
#[derive(Clone, Debug, Default)]
pub(super) struct RecentRequests(Arc<Mutex<Recorder>>);

/// The work of a bulk in one period.
#[derive(Debug)]
pub struct Activity {
    pub series: Vec<Series>,
    pub started_actions: u64,
    pub max_credential_wait: Duration,
}

impl RecentRequests {
    pub(super) fn record_start(&self, series: &str) {
        self.0.lock().series_mut(series).sent += 1;
    }

    /// `started` is the series of an earlier attempt, which must not remain in flight.
    pub(super) fn record_unsent(&self, started: Option<&str>, failure: &ApiFailure) {
        self.0
            .lock()
            .record_failure(started.unwrap_or(UNSENT_SERIES), failure);
    }

    pub(super) fn take(&self) -> Activity {
        let recorder = std::mem::take(&mut *self.0.lock());
        Activity {
            series: recorder.series.into_values().collect(),
            started_actions: recorder.started_actions,
            max_credential_wait: recorder.credential_waits.max,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Recorder {
    /// A second record, which an observer empties periodically.
    pub(super) recent: Option<RecentRequests>,
    /// `None` unless the owner of the bulk reads them.
    pub(super) events: Option<Vec<ActionEvent>>,
    /// The scheduled start of the first action.
    pub(super) start: Option<(Instant, SystemTime)>,
    last_response: Option<Instant>,
    series: BTreeMap<String, Series>,
    messages: BTreeMap<String, Vec<String>>,
    already_existing: u64,
    /// The number of failures with [`Code::Conflict`]. Their messages come first in their class.
    conflicts: usize,
    credential_waits: Waits,
    pub(super) actions: u64,
    pub(super) started_actions: u64,
    /// The scheduled times of the actions that were pushed and have not started, relative to `start`.
    pub(super) pending_starts: VecDeque<Duration>,
    /// True once no further action can start.
    pub(super) is_closed: bool,
    pub(super) late: u64,
    /// Actions that were already overdue when the dispatcher received them, and that are not counted in `late`.
    pub(super) starved: u64,
    pub(super) generator_lag: Duration,
    pub(super) pacing: Pacing,
    /// The reason why the bulk ended early.
    pub(super) error: Option<ApiFailure>,
}

impl Recorder {
    pub(super) fn new(pacing: Pacing) -> Self {
        Self {
            pacing,
            ..Self::default()
        }
    }

    /// `at_ns` is the action's own time.
    pub(super) fn record_push(&mut self, at_ns: u64) {
        let scheduled_ns = self.pacing.scheduled_ns(self.actions, at_ns);
        self.pending_starts
            .extend(scheduled_ns.map(Duration::from_nanos));
        self.actions += 1;
    }

    pub(super) fn record_action_start(&mut self) {
        self.pending_starts.pop_front();
        self.started_actions += 1;
        if let Some(recent) = &self.recent {
            recent.0.lock().started_actions += 1;
        }
    }

    pub(super) fn close(&mut self) {
        self.pending_starts.clear();
        self.is_closed = true;
    }

    /// Records an operation that was sent. `scheduled` is when it should have been sent.
    pub(super) fn record_sent(
        &mut self,
        outcome: &OperationOutcome,
        scheduled: Instant,
        is_late: bool,
    ) {
        if let Some(recent) = &self.recent {
            recent.0.lock().record_response(outcome, scheduled, is_late);
        }
        self.series_mut(&outcome.series).sent += 1;
        self.record_response(outcome, scheduled, is_late);
    }

    /// `status` is that of the failed attempt, or 0 if it had no response.
    pub(super) fn record_retry(&mut self, series: &str, status: u16) {
        if let Some(recent) = &self.recent {
            recent.0.lock().record_retry(series, status);
        }
        let counters = &mut self.series_mut(series).counters;
        *counters.entry(counter::RETRIES).or_default() += 1;
        if status != 0 {
            *counters.entry(counter::retried(status)).or_default() += 1;
        }
    }

    fn series_mut(&mut self, name: &str) -> &mut Series {
        self.series
            .entry(name.to_owned())
            .or_insert_with(|| Series::empty(name))
    }

    fn record_response(&mut self, outcome: &OperationOutcome, scheduled: Instant, is_late: bool) {
        let ns_since = |from: Instant| {
            let time = outcome.completed_at.saturating_duration_since(from);
            u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
        };
        let wait = Waits::single(outcome.credential_wait);
        self.credential_waits = self.credential_waits.merged(wait);
        let series = self.series_mut(&outcome.series);
        if wait.count > 0 {
            *series
                .counters
                .entry(counter::CREDENTIAL_WAITS)
                .or_default() += 1;
        }
        if is_late {
            *series.counters.entry(counter::LATE).or_default() += 1;
        }
        if outcome.has_dropped_field {
            let writes = series.counters.entry(counter::UNKNOWN_FIELD_WRITES);
            *writes.or_default() += 1;
        }
        match &outcome.result {
            Ok(body) => {
                series.succeeded += 1;
                series.received_bytes += body.len() as u64;
                series.response_time.record(ns_since(scheduled));
                let sent_at = outcome.sent_at + outcome.credential_wait;
                series.service_time.record(ns_since(sent_at));
            }
            Err(failure) => self.record_failure(&outcome.series, failure),
        }
        self.last_response = self.last_response.max(Some(outcome.completed_at));
    }

    /// Records an operation that was not sent. It is counted in a separate series, because its request is unknown.
    pub(super) fn record_unsent(&mut self, failure: &ApiFailure) {
        self.record_failure(UNSENT_SERIES, failure);
    }

    fn record_failure(&mut self, name: &str, failure: &ApiFailure) {
        let series = self.series.entry(name.to_owned());
        let series = series.or_insert_with(|| Series::empty(name));
        series.failed += 1;
        self.already_existing += u64::from(failure.code == Code::AlreadyExists);
        let class = bounded_class(&series.errors, &failure.class);
        *series.errors.entry(class).or_default() += 1;
        if self.messages.len() >= MAX_CLASSES && !self.messages.contains_key(&failure.class) {
            return;
        }
        let messages = self.messages.entry(failure.class.clone()).or_default();
        let mut position = messages.len();
        // AlreadyExists errors have the same class as conflicts, and must not displace the conflict messages.
        if failure.code == Code::Conflict {
            position = position.min(self.conflicts);
            self.conflicts += 1;
        }
        if position < MAX_MESSAGES {
            messages.insert(position, failure.message.clone());
            messages.truncate(MAX_MESSAGES);
        }
    }

    /// Returns the numbers of succeeded and failed operations.
    pub(super) fn progress(&self) -> (u64, u64) {
        self.series
            .values()
            .fold((0, 0), |(succeeded, failed), series| {
                (succeeded + series.succeeded, failed + series.failed)
            })
    }

    pub(super) fn into_outcome(self, name: &str) -> BulkOutcome {
        let (start, start_time) = self
            .start
            .unwrap_or_else(|| (Instant::now(), SystemTime::now()));
        let length = self
            .last_response
            .map_or(Duration::ZERO, |last| last.saturating_duration_since(start));
        // The last action occupies a full interval like all others: three actions at 2/s take 1.5 s, not 1 s.
        let is_complete = self.error.is_none() && self.started_actions > 1;
        let next_scheduled_ns = self.pacing.scheduled_ns(self.started_actions, 0);
        let scheduled = next_scheduled_ns
            .filter(|_| is_complete)
            .unwrap_or_default();
        let length = length.max(Duration::from_nanos(scheduled));
        let series: Vec<Series> = self.series.into_values().collect();
        let sum = |count: fn(&Series) -> u64| series.iter().map(count).sum::<u64>();
        let retries = |series: &Series| {
            series
                .counters
                .get(counter::RETRIES)
                .copied()
                .unwrap_or_default()
        };
        let counters: Counters = [
            (counter::SCHEDULED, self.actions),
            (counter::SENT, sum(|series| series.sent)),
            (counter::LATE, self.late),
            (
                counter::DROPPED,
                self.actions.saturating_sub(self.started_actions),
            ),
            (counter::RETRIES, sum(retries)),
            (counter::FEED_STARVED, self.starved),
        ]
        .into();
        let ended = match &self.error {
            Some(failure) if failure.code != Code::Interrupted => EndReason::Failed(SourceError {
                code: failure.code.to_string(),
                message: failure.message.clone(),
            }),
            Some(_) => EndReason::Interrupted,
            None => EndReason::Completed,
        };
        BulkOutcome {
            actions: self.actions,
            succeeded: sum(|series| series.succeeded),
            failed: sum(|series| series.failed),
            already_existing: self.already_existing,
            late: self.late,
            generator_lag: self.generator_lag,
            retries: sum(retries),
            messages: self.messages,
            error: self.error,
            phase: PhaseResult {
                name: name.to_owned(),
                start: start_time,
                length,
                series,
                counters,
                shards: Vec::new(),
                raw: None,
                watch_delivery: TimeHistogram::default(),
                missing_watch_events: 0,
                credential_waits: self.credential_waits,
                users: Vec::new(),
                workflows: Vec::new(),
                generator_counters: BTreeMap::new(),
                server_messages: Default::default(),
                is_replay: false,
                end_reason: ended,
            },
        }
    }
}

fn bounded_class(errors: &BTreeMap<String, u64>, class: &str) -> String {
    if errors.len() >= MAX_CLASSES && !errors.contains_key(class) {
        OTHER_CLASSES.to_owned()
    } else {
        class.to_owned()
    }
}

#[cfg(test)]
mod tests;
