//! Limits the coalescing pause while the next request waits for a response, as in a closed loop.
//!
//! By Little's law, the throughput is then the number of clients divided by the time per request, which includes the
//! time that a response stays unread. If the thread checks its sockets once per period, a response stays unread for
//! half a period on average. A period of 1/20 of the mean service time therefore costs at most about 2.5% of the
//! throughput. It costs less if requests queue at the server, but a client cannot distinguish queueing from latency.
//!
//! Responses also stay unread while the thread works, so that time counts towards the period. A saturated thread
//! therefore never pauses.

use std::time::Duration;

/// The period is the mean service time divided by this number.
const PERIOD_DIVISOR: u32 = 20;
/// The mean service time covers about this many recent responses.
const SMOOTHING: u64 = 64;

#[derive(Clone, Copy, Debug)]
pub(super) struct ThroughputLimit {
    /// An exponential moving average. It starts at zero, so the first responses are read without a pause.
    mean_service_ns: u64,
}

impl ThroughputLimit {
    pub(super) const fn new() -> Self {
        Self { mean_service_ns: 0 }
    }

    pub(super) fn on_response(&mut self, service_ns: u64) {
        self.mean_service_ns =
            self.mean_service_ns - self.mean_service_ns / SMOOTHING + service_ns / SMOOTHING;
    }

    /// The longest pause for a thread that has worked for `busy` since it last checked its sockets.
    pub(super) fn max_pause(self, busy: Duration) -> Duration {
        (Duration::from_nanos(self.mean_service_ns) / PERIOD_DIVISOR).saturating_sub(busy)
    }
}
