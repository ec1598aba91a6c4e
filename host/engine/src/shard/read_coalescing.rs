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
//! The sleep is a wake-up of its own, and in a closed loop it delays the next request. [`trials`] measures whether it pays off.

mod slow_responses;
mod trials;

use std::{
    cell::RefCell,
    thread,
    time::{Duration, Instant},
};

use self::{
    slow_responses::AdaptivePause,
    trials::{Clocks, Trials},
};
use super::thread_cpu_time::cpu_time;
use crate::net::byte_stream::take_reads;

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
    /// True if all requests are held watches, whose events need no timestamps.
    pub(crate) only_counts_events: bool,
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
    phase_start: Instant,
    slow_responses: AdaptivePause,
    trials: Trials,
}

thread_local! {
    // Thread-local, because the runtime calls `before_park` on the shard's thread without arguments.
    static COALESCER: RefCell<Coalescer> = RefCell::new(Coalescer::new(Duration::ZERO, 1));
}

impl Coalescer {
    fn new(window: Duration, connections: u32) -> Self {
        Self {
            traffic: Traffic::default(),
            connections,
            fast_latency_ns: 0,
            window,
            next_arrival: None,
            awaits_arrival: false,
            phase_start: Instant::now(),
            slow_responses: AdaptivePause::new(),
            trials: Trials::default(),
        }
    }

    fn on_response(&mut self, service_ns: u64) {
        self.fast_latency_ns = update_fast_latency(self.fast_latency_ns, service_ns);
        self.slow_responses.on_response();
        self.trials.on_response();
    }

    fn pause(&mut self) -> Option<Duration> {
        if self.window.is_zero() {
            return None;
        }
        let reads = take_reads();
        self.trials.on_read(reads.total_bytes);
        let until_arrival =
            (self.next_arrival).map(|arrival| arrival.saturating_duration_since(Instant::now()));
        let pause = self.allowed_pause(reads.largest, until_arrival)?;
        // A sleep until the next arrival adds no wake-up, so it needs no trial.
        if self.awaits_arrival && until_arrival == Some(pause) {
            return Some(pause);
        }
        let read_clocks = || Clocks {
            wall: self.phase_start.elapsed(),
            cpu: cpu_time(),
        };
        let (in_flight, is_closed_loop) = (self.traffic.in_flight.into(), !self.awaits_arrival);
        if self
            .trials
            .should_pause(in_flight, is_closed_loop, read_clocks)
        {
            return Some(pause);
        }
        self.slow_responses.cancel();
        None
    }

    /// The longest pause that keeps the measurements accurate.
    fn allowed_pause(
        &mut self,
        largest_read: usize,
        until_arrival: Option<Duration>,
    ) -> Option<Duration> {
        let traffic = self.traffic;
        let fast_latency = Duration::from_nanos(self.fast_latency_ns);
        let slow_latency = if traffic.only_counts_events {
            Duration::MAX
        } else if self.fast_latency_ns > 0 {
            fast_latency
        } else {
            // The first responses are still arriving.
            self.phase_start.elapsed()
        };
        let limit = if traffic.can_delay_reads || traffic.only_counts_events {
            until_arrival.unwrap_or(Duration::MAX)
        } else {
            Duration::ZERO
        };
        let concurrency = StreamConcurrency::classify(
            traffic.in_flight,
            traffic.connections_in_use,
            self.connections,
        );
        let window = self.window.min(fast_latency / FAST_LATENCY_DIVISOR);
        self.slow_responses
            .next(largest_read, slow_latency, limit)
            .or_else(|| coalescing_pause(concurrency, window, until_arrival))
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
    if let Some(pause) = COALESCER.with_borrow_mut(Coalescer::pause) {
        thread::sleep(pause);
    }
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
