//! Measures how long requests wait for an HTTP/2 stream, a connection or credentials. A wait counts towards the response
//! time, and never towards the service time. A request that is sent at once causes no clock read here.

use std::time::{Duration, Instant};

use super::ActiveRequest;
use crate::{
    histogram::{SampleBuffer, TimeHistogram},
    measure::recorder::SeriesRecord,
    net::in_flight_request::Wait,
    phase_result::{StreamUsage, Waits},
    rate_limiter::clock::as_ns,
};

/// Collects the waits of one shard over a phase.
#[derive(Debug, Default)]
pub(in crate::shard) struct WaitRecorder {
    streams: SampleBuffer,
    pub(in crate::shard) connections: Waits,
    pub(in crate::shard) credentials: Waits,
    pub(super) max_service_ns: u64,
    pub(super) is_exhausted_by_watches: bool,
}

impl WaitRecorder {
    /// Records the total waits of a finished request.
    pub(super) fn record(&mut self, waited: WaitTimes, series: &mut SeriesRecord) {
        let single = |ns| Waits::single(Duration::from_nanos(ns));
        if waited.stream_ns > 0 {
            series.stream_waits += 1;
            self.streams.record(waited.stream_ns);
        }
        series.credential_waits += u64::from(waited.credentials_ns > 0);
        self.connections = self.connections.merged(single(waited.connection_ns));
        self.credentials = self.credentials.merged(single(waited.credentials_ns));
    }

    pub(in crate::shard) fn take_stream_usage(&mut self) -> StreamUsage {
        let mut waits = TimeHistogram::default();
        self.streams.drain_into(&mut waits);
        StreamUsage {
            waits,
            max_service_time: Duration::from_nanos(self.max_service_ns),
            is_exhausted_by_watches: self.is_exhausted_by_watches,
        }
    }
}

/// How long one request has waited. It may wait again for each page and each retry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct WaitTimes {
    stream_ns: u64,
    connection_ns: u64,
    pub(super) credentials_ns: u64,
}

impl ActiveRequest {
    /// Ends the current wait, if there is one.
    pub(super) fn end_wait(&mut self, now: Instant) {
        if let Some((wait, since)) = self.wait.take() {
            let time = now.saturating_duration_since(since);
            let total_ns = match wait {
                Wait::Stream => &mut self.waited.stream_ns,
                Wait::Connection => &mut self.waited.connection_ns,
                Wait::Credentials => &mut self.waited.credentials_ns,
            };
            *total_ns += as_ns(time);
            if self.first_sent_at.is_some() {
                self.excluded_time += time;
            }
        }
    }
}
