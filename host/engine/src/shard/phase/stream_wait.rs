//! Measures how long requests wait for an HTTP/2 stream. The wait counts towards the response time, and never towards
//! the service time. A request that finds an available stream causes no clock read here.

use std::time::{Duration, Instant};

use super::ActiveRequest;
use crate::{
    histogram::{SampleBuffer, TimeHistogram},
    phase_result::StreamUsage,
    rate_limiter::clock::as_ns,
};

/// Collects the [`StreamUsage`] of one shard over a phase.
#[derive(Debug, Default)]
pub(in crate::shard) struct StreamRecorder {
    pub(super) waits: SampleBuffer,
    pub(super) max_service_ns: u64,
    pub(super) is_exhausted_by_watches: bool,
}

impl StreamRecorder {
    pub(in crate::shard) fn take_usage(&mut self) -> StreamUsage {
        let mut waits = TimeHistogram::default();
        self.waits.drain_into(&mut waits);
        StreamUsage {
            waits,
            max_service_time: Duration::from_nanos(self.max_service_ns),
            is_exhausted_by_watches: self.is_exhausted_by_watches,
        }
    }
}

impl ActiveRequest {
    /// Ends the current wait for a stream, if there is one. A request may wait again for each page and each retry.
    pub(super) fn end_stream_wait(&mut self, now: Instant) {
        if let Some(since) = self.stream_wait_since.take() {
            let wait = now.saturating_duration_since(since);
            self.stream_wait_ns += as_ns(wait);
            if self.first_sent_at.is_some() {
                self.excluded_time += wait;
            }
        }
    }
}
