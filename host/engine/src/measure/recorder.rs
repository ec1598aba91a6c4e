//! Holds one shard's measurements for the current interval. The engine merges the recorders once per interval on
//! another thread, and returns them empty for reuse.

use std::{
    collections::BTreeMap,
    mem,
    sync::Arc,
    time::{Duration, SystemTime},
};

use super::{failure_classification::Failure, watch_latency::RecordedVersions};
use crate::{
    config::EngineConfig,
    histogram::SampleBuffer,
    net::in_flight_request::Completion,
    phase_result::{FailedExchange, Samples, Series, count_error, counter, reaches_handler},
    request::ExpectedStatuses,
};

/// Maximum number of distinct failures per interval and shard; further failures are recorded as `other`.
const MAX_RAW_FAILURES: usize = 4096;

/// Maximum number of failed exchanges stored per phase when only failures are stored.
const MAX_FAILED_SAMPLES: usize = 100_000;

/// Which exchanges are stored as raw samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RawMode {
    Off,
    FailuresOnly,
    All,
}

impl RawMode {
    pub(crate) fn from_config(config: &EngineConfig) -> Self {
        if config.raw {
            Self::All
        } else if config.failures {
            Self::FailuresOnly
        } else {
            Self::Off
        }
    }
}

/// Identifies a [`SeriesRecord`] of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RecordKey {
    /// The engine sums these records by series, and by user.
    Requests {
        series: Arc<str>,
        user: Option<Arc<str>>,
    },
    /// The iterations of a workflow.
    Workflow(Arc<str>),
}

#[derive(Debug, Default)]
pub(crate) struct SeriesRecord {
    response: SampleBuffer,
    service: SampleBuffer,
    pub(crate) sent: u64,
    succeeded: u64,
    failed: u64,
    received_bytes: u64,
    /// Uncompressed size of the bodies. Falls back to the received size where the uncompressed size is unknown.
    uncompressed_bytes: u64,
    pub(crate) late: u64,
    retries: u64,
    pub(crate) stream_waits: u64,
    pub(crate) credential_waits: u64,
    pub(crate) watch_events: u64,
    pub(crate) watches_ended: u64,
    pub(crate) extra_pages: u64,
    pub(crate) follow_up_steps: u64,
    failed_service_us: u64,
    connection_errors: u64,
    slow_failures: u64,
    unknown_field_writes: u64,
    /// The counters of the successes of templates with expected statuses, and of retried responses.
    statuses: Vec<(&'static str, u64)>,
    errors: BTreeMap<String, u64>,
}

impl SeriesRecord {
    pub(crate) fn record_success(&mut self, response_ns: u64, service_ns: Option<u64>) {
        self.succeeded += 1;
        self.record_latency(response_ns, service_ns);
    }

    /// Records the size of a response, or of one page of a list.
    pub(crate) fn record_bytes(&mut self, completion: &Completion, is_success: bool) {
        self.received_bytes += completion.bytes;
        let body = completion.body.as_ref();
        let uncompressed_bytes = body.and_then(|body| body.uncompressed_bytes());
        // gzip stores the uncompressed size at the end of a body, so it is known only for complete bodies.
        let uncompressed_bytes = uncompressed_bytes.filter(|_| is_success);
        self.uncompressed_bytes += uncompressed_bytes.unwrap_or(completion.bytes);
    }

    /// Records the latencies of one request. A request that was never sent has no service time.
    pub(crate) fn record_latency(&mut self, response_ns: u64, service_ns: Option<u64>) {
        self.response.record(response_ns);
        if let Some(service_ns) = service_ns {
            self.service.record(service_ns);
        }
    }

    pub(crate) fn record_failure(&mut self, key: String) {
        self.failed += 1;
        count_error(&mut self.errors, key, 1);
    }

    pub(crate) fn record_retry(&mut self, status: u16) {
        self.retries += 1;
        self.count_by_status(counter::retried(status));
    }

    fn count_status(&mut self, status: u16) {
        self.count_by_status(counter::status(status));
    }

    fn count_by_status(&mut self, name: &'static str) {
        match self
            .statuses
            .iter_mut()
            .find(|(counted, _)| *counted == name)
        {
            Some((_, count)) => *count += 1,
            None => self.statuses.push((name, 1)),
        }
    }

    fn is_empty(&self) -> bool {
        let finished = self.succeeded + self.failed;
        // During a paginated list, an interval may contain only received pages.
        self.sent + finished + self.retries + self.watch_events + self.received_bytes == 0
    }

    /// Moves these measurements into a series of the result. The buffers are reused for the next interval.
    pub(crate) fn drain_into(&mut self, series: &mut Series) {
        self.response.drain_into(&mut series.response_time);
        self.service.drain_into(&mut series.service_time);
        series.sent += self.sent;
        series.succeeded += self.succeeded;
        series.failed += self.failed;
        series.received_bytes += self.received_bytes;
        for (key, count) in &self.errors {
            count_error(&mut series.errors, key.clone(), *count);
        }
        for (name, count) in &self.statuses {
            *series.counters.entry(name).or_default() += count;
        }
        for (name, count) in [
            (counter::LATE, self.late),
            (counter::RETRIES, self.retries),
            (counter::STREAM_WAITS, self.stream_waits),
            (counter::WATCH_EVENTS, self.watch_events),
            (counter::WATCHES_ENDED, self.watches_ended),
            (counter::UNCOMPRESSED_BYTES, self.uncompressed_bytes),
            (counter::EXTRA_PAGES, self.extra_pages),
            (counter::FOLLOW_UP_STEPS, self.follow_up_steps),
            (counter::FAILED_SERVICE_US, self.failed_service_us),
            (counter::CONNECTION_ERRORS, self.connection_errors),
            (counter::SLOW_FAILURES, self.slow_failures),
            (counter::UNKNOWN_FIELD_WRITES, self.unknown_field_writes),
            (counter::CREDENTIAL_WAITS, self.credential_waits),
        ] {
            if count > 0 {
                *series.counters.entry(name).or_default() += count;
            }
        }
        *self = Self {
            response: mem::take(&mut self.response),
            service: mem::take(&mut self.service),
            ..Self::default()
        };
    }
}

/// Per-shard counters that do not belong to a series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardCounters {
    pub(crate) scheduled: u64,
    pub(crate) dropped: u64,
    pub(crate) goaways: u64,
    pub(crate) redials: u64,
    pub(crate) resent: u64,
    pub(crate) feed_starved: u64,
    pub(crate) in_flight_at_end: u64,
    pub(crate) in_flight_halfway: u64,
    pub(crate) abandoned: u64,
}

#[derive(Debug)]
pub(crate) struct Recorder {
    /// Indexed by the shard-local series index.
    pub(crate) series: Vec<SeriesRecord>,
    pub(crate) counters: ShardCounters,
    /// The send lag of each request, measured from when the request was scheduled and a client was idle.
    pub(crate) send_lag: SampleBuffer,
    /// The maximum time that a finished request waited for renewed credentials.
    pub(crate) max_credential_wait_ns: u64,
    pub(crate) versions: RecordedVersions,
    pub(crate) raw: Option<RawColumns>,
}

impl Recorder {
    pub(crate) fn new(series: usize, raw_mode: RawMode) -> Self {
        Self {
            series: std::iter::repeat_with(SeriesRecord::default)
                .take(series)
                .collect(),
            counters: ShardCounters::default(),
            send_lag: SampleBuffer::default(),
            max_credential_wait_ns: 0,
            versions: RecordedVersions::default(),
            raw: RawColumns::for_mode(raw_mode),
        }
    }

    /// Records a finished request. Returns its error class as in [`Outcomes`](crate::request::Outcomes), or an empty
    /// string on success.
    ///
    /// A request that timed out is recorded with the time until it was cancelled. Otherwise a server that stalls for a
    /// minute would still show good percentiles.
    pub(crate) fn record(
        &mut self,
        series: usize,
        scheduled_ns: u64,
        response_ns: u64,
        service_ns: Option<u64>,
        completion: &Completion,
        expect: Option<&ExpectedStatuses>,
    ) -> &'static str {
        let failure = Failure::from_completion(completion, expect);
        if let Some(record) = self.series.get_mut(series) {
            record.record_bytes(completion, failure.is_none());
            match &failure {
                None => {
                    record.record_success(response_ns, service_ns);
                    record.unknown_field_writes += u64::from(completion.has_dropped_field);
                    if expect.is_some() {
                        record.count_status(completion.status);
                    }
                }
                Some(failure) => {
                    record.record_failure(failure.key());
                    // Timeouts and slow failures count as latencies. The service times of other failures are only summed.
                    if completion.is_timeout() {
                        record.record_latency(response_ns, service_ns);
                    } else if completion.is_slow_failure(service_ns.unwrap_or_default()) {
                        record.record_latency(response_ns, service_ns);
                        record.slow_failures += 1;
                        record.connection_errors +=
                            u64::from(!failure.is_status(completion.status));
                    } else if failure.is_status(completion.status) {
                        if reaches_handler(completion.status) {
                            record.failed_service_us += service_ns.unwrap_or_default() / 1000;
                        }
                    } else if completion.is_timed_connection_error(service_ns.is_some()) {
                        record.connection_errors += 1;
                        record.failed_service_us += service_ns.unwrap_or(response_ns) / 1000;
                    }
                }
            }
        }
        if let Some(raw) = &mut self.raw {
            raw.push(
                series as u32,
                scheduled_ns,
                response_ns,
                service_ns.unwrap_or_default(),
                failure.as_ref(),
            );
        }
        match failure {
            None => "",
            // Timeouts have a separate class, because the server may have executed the request.
            Some(_) if completion.is_timeout() => "timeout",
            Some(failure) => failure.outcome_class(),
        }
    }

    /// Resets the recorder for reuse. `drain_into` has already cleared the series.
    pub(crate) fn clear(&mut self) {
        self.counters = ShardCounters::default();
        if let Some(raw) = &mut self.raw {
            *raw = RawColumns {
                is_failed_only: raw.is_failed_only,
                ..RawColumns::default()
            };
        }
    }

    /// The series with at least one request, response or watch event.
    pub(crate) fn active_series(&mut self) -> impl Iterator<Item = (usize, &mut SeriesRecord)> {
        self.series
            .iter_mut()
            .enumerate()
            .filter(|(_, series)| !series.is_empty())
    }
}

/// Raw samples of one interval, stored as columns. Timestamps are relative to the start of the phase.
#[derive(Debug, Default)]
pub(crate) struct RawColumns {
    /// Store only failed exchanges, up to [`MAX_FAILED_SAMPLES`].
    is_failed_only: bool,
    series: Vec<u32>,
    scheduled_ns: Vec<u64>,
    response_ns: Vec<u64>,
    service_ns: Vec<u64>,
    /// 0 for a success, otherwise 1 + the index of the failure in `failures`.
    failure: Vec<u32>,
    failures: Vec<FailedExchange>,
}

impl RawColumns {
    fn for_mode(mode: RawMode) -> Option<Self> {
        match mode {
            RawMode::Off => None,
            RawMode::FailuresOnly | RawMode::All => Some(Self {
                is_failed_only: mode == RawMode::FailuresOnly,
                ..Self::default()
            }),
        }
    }

    fn push(
        &mut self,
        series: u32,
        scheduled_ns: u64,
        response_ns: u64,
        service_ns: u64,
        failure: Option<&Failure>,
    ) {
        if self.is_failed_only && (failure.is_none() || self.series.len() >= MAX_FAILED_SAMPLES) {
            return;
        }
        self.series.push(series);
        self.scheduled_ns.push(scheduled_ns);
        self.response_ns.push(response_ns);
        self.service_ns.push(service_ns);
        let failure = failure.map_or(0, |failure| {
            intern(&mut self.failures, failure.to_exchange())
        });
        self.failure.push(failure);
    }

    /// Appends these samples to the samples of the phase. `series_map` maps shard-local series indices to phase-wide
    /// indices.
    pub(crate) fn append_to(&self, samples: &mut Samples, series_map: &[u32], start: SystemTime) {
        let failures: Vec<u32> = self
            .failures
            .iter()
            .map(|failure| intern(&mut samples.failures, failure.clone()))
            .collect();
        for (row, &series) in self.series.iter().enumerate() {
            if self.is_failed_only && samples.series.len() >= MAX_FAILED_SAMPLES {
                break;
            }
            let cell = |column: &[u64]| column.get(row).copied().unwrap_or_default();
            let failure = match self.failure.get(row).copied().unwrap_or_default() {
                0 => 0,
                id => failures.get(id as usize - 1).copied().unwrap_or_default(),
            };
            samples
                .series
                .push(series_map.get(series as usize).copied().unwrap_or_default());
            samples
                .scheduled
                .push(start + Duration::from_nanos(cell(&self.scheduled_ns)));
            samples.response_ns.push(cell(&self.response_ns));
            samples.service_ns.push(cell(&self.service_ns));
            samples.failure.push(failure);
        }
    }
}

/// Returns the 1-based index of `failure` in `failures`, adding it if necessary. The last entry of a full list is
/// `other`.
fn intern(failures: &mut Vec<FailedExchange>, failure: FailedExchange) -> u32 {
    if let Some(position) = failures.iter().rposition(|existing| *existing == failure) {
        return position as u32 + 1;
    }
    if failures.len() >= MAX_RAW_FAILURES {
        return failures.len() as u32;
    }
    failures.push(if failures.len() + 1 == MAX_RAW_FAILURES {
        FailedExchange {
            class: "unknown",
            status: 0,
            message: "other".to_owned(),
        }
    } else {
        failure
    });
    failures.len() as u32
}

#[cfg(test)]
mod tests;
