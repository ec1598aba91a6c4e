//! Read coalescing: saves CPU time with a short sleep before the thread parks to wait for events.
//!
//! The more responses one read returns, the less CPU time each request costs. So if many streams are in flight on a
//! connection, the thread first sleeps briefly to let responses accumulate. If the next arrival is close, the thread
//! sleeps until then, and reads the responses afterwards.
//!
//! The kernel reports only when the last bytes of a read were received. The latency of the first of several responses
//! in a read is therefore overstated, by at most the length of the sleep, so the sleep is kept short relative to the
//! latency of fast responses. A response that is alone on its connection has an exact timestamp, so [`slow_responses`]
//! may sleep longer.
//!
//! In a closed loop, a late read also delays the next request. [`throughput_limit`] bounds that effect.

mod slow_responses;
mod throughput_limit;

use std::{
    cell::RefCell,
    thread,
    time::{Duration, Instant},
};

use self::{slow_responses::AdaptivePause, throughput_limit::ThroughputLimit};
use crate::net::byte_stream::take_largest_read;

/// Minimum average number of in-flight streams per connection for coalescing.
const MIN_STREAMS_PER_CONNECTION: u32 = 4;
/// If the next arrival is within this time, sleep until the arrival.
const NEAR_ARRIVAL: Duration = Duration::from_micros(150);
/// Sleeping for a shorter time costs more CPU time than it saves.
const MIN_PAUSE: Duration = Duration::from_micros(10);
/// The sleep is at most the latency of fast responses divided by this number.
const FAST_LATENCY_DIVISOR: u32 = 8;

/// The requests that the clients of a thread are handling.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    /// Number of clients that are waiting for a response.
    pub(crate) in_flight: u32,
    /// Number of connections with a request in flight.
    pub(crate) connections_in_use: u32,
    /// True if each request is alone on its connection, and needs no action before its response is complete.
    pub(crate) can_delay_reads: bool,
}

/// The input of [`before_park`], which the phase keeps up to date.
#[derive(Clone, Copy, Debug)]
struct Coalescer {
    traffic: Traffic,
    connections: u32,
    /// The latency of fast responses: one response in seventeen is faster. Zero before the first response.
    fast_latency_ns: u64,
    window: Duration,
    next_arrival: Option<Instant>,
    /// False if the next request may be waiting for a response, as in a closed loop.
    awaits_arrival: bool,
    /// When the thread last stopped waiting for events.
    woke_at: Option<Instant>,
    slow_responses: AdaptivePause,
    throughput_limit: ThroughputLimit,
}

thread_local! {
    // Thread-local, because the runtime calls `before_park` on the shard's thread without arguments.
    static COALESCER: RefCell<Coalescer> = const { RefCell::new(Coalescer::new(Duration::ZERO, 1)) };
}

impl Coalescer {
    const fn new(window: Duration, connections: u32) -> Self {
        Self {
            traffic: Traffic {
                in_flight: 0,
                connections_in_use: 0,
                can_delay_reads: false,
            },
            connections,
            fast_latency_ns: 0,
            window,
            next_arrival: None,
            awaits_arrival: false,
            woke_at: None,
            slow_responses: AdaptivePause::new(),
            throughput_limit: ThroughputLimit::new(),
        }
    }

    fn on_response(&mut self, service_ns: u64) {
        self.fast_latency_ns = update_fast_latency(self.fast_latency_ns, service_ns);
        self.slow_responses.on_response();
        self.throughput_limit.on_response(service_ns);
    }

    fn pause(&mut self, now: Instant) -> Option<Duration> {
        if self.window.is_zero() {
            return None;
        }
        let fast_latency = Duration::from_nanos(self.fast_latency_ns);
        let until_arrival =
            (self.next_arrival).map(|arrival| arrival.saturating_duration_since(now));
        let limit = if self.traffic.can_delay_reads {
            until_arrival.unwrap_or(Duration::MAX)
        } else {
            Duration::ZERO
        };
        let Traffic {
            in_flight,
            connections_in_use,
            ..
        } = self.traffic;
        let concurrency =
            StreamConcurrency::classify(in_flight, connections_in_use, self.connections);
        let slow_response_pause =
            self.slow_responses
                .next(take_largest_read(), fast_latency, limit);
        let mut window = self.window.min(fast_latency / FAST_LATENCY_DIVISOR);
        if !self.awaits_arrival {
            let busy = now.saturating_duration_since(self.woke_at.unwrap_or(now));
            window = window.min(self.throughput_limit.max_pause(busy));
        }
        slow_response_pause.or_else(|| coalescing_pause(concurrency, window, until_arrival))
    }
}

/// Resets the state for the next phase.
pub(crate) fn configure(window: Duration, connections: u32) {
    COALESCER.set(Coalescer::new(window, connections.max(1)));
}

pub(crate) fn set_traffic(traffic: Traffic) {
    COALESCER.with_borrow_mut(|coalescer| coalescer.traffic = traffic);
}

pub(crate) fn on_response(service_ns: u64) {
    COALESCER.with_borrow_mut(|coalescer| coalescer.on_response(service_ns));
}

/// Updates the estimated latency of fast responses. A faster response lowers the estimate by 1/16 and a slower response
/// raises it by 1/256, so it converges where one response in seventeen is faster. The first response may be a slow
/// outlier, so a much faster response lowers the estimate immediately.
fn update_fast_latency(estimate_ns: u64, service_ns: u64) -> u64 {
    if estimate_ns == 0 {
        service_ns
    } else if service_ns < estimate_ns {
        (estimate_ns - estimate_ns / 16).min(service_ns.saturating_mul(4))
    } else {
        estimate_ns + estimate_ns / 256 + 1
    }
}

/// Sets the time of the next arrival, and whether the next request waits only for that time.
pub(crate) fn set_next_arrival(instant: Option<Instant>, awaits_arrival: bool) {
    COALESCER.with_borrow_mut(|coalescer| {
        coalescer.next_arrival = instant;
        coalescer.awaits_arrival = awaits_arrival;
    });
}

/// Called by the runtime before the thread waits for events.
pub(crate) fn before_park() {
    if let Some(pause) = COALESCER.with_borrow_mut(|coalescer| coalescer.pause(Instant::now())) {
        thread::sleep(pause);
    }
}

/// Called by the runtime after the thread has waited for events.
pub(crate) fn after_unpark() {
    COALESCER.with_borrow_mut(|coalescer| coalescer.woke_at = Some(Instant::now()));
}

/// How many streams are in flight per connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamConcurrency {
    /// At most one, so each read returns one response, whose receive timestamp is exact.
    One,
    Few,
    Many,
}

impl StreamConcurrency {
    fn classify(in_flight: u32, connections_in_use: u32, connections: u32) -> Self {
        if in_flight <= connections_in_use {
            Self::One
        } else if in_flight < MIN_STREAMS_PER_CONNECTION * connections {
            Self::Few
        } else {
            Self::Many
        }
    }
}

/// How long to sleep; `until_arrival` is the time until the next arrival.
fn coalescing_pause(
    concurrency: StreamConcurrency,
    window: Duration,
    until_arrival: Option<Duration>,
) -> Option<Duration> {
    let max_pause = match concurrency {
        StreamConcurrency::One => NEAR_ARRIVAL,
        StreamConcurrency::Few | StreamConcurrency::Many => window,
    };
    let pause = match until_arrival {
        Some(until_arrival) if until_arrival <= max_pause => until_arrival,
        _ if concurrency == StreamConcurrency::Many => window,
        _ => return None,
    };
    (pause >= MIN_PAUSE).then_some(pause)
}

#[cfg(test)]
mod tests;
