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
//! The sleep is a wake-up of its own, and in a closed loop it delays the next request.
//! [`trials`] measures whether it is worthwhile.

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

/// Coalescing needs this many streams in flight: on an average connection, or each on a connection of its own.
const MIN_STREAMS: u32 = 4;
/// If the next arrival is within this time, sleep until the arrival.
const NEAR_ARRIVAL: Duration = Duration::from_micros(150);
/// Sleeping for a shorter time costs more CPU time than it saves.
const MIN_PAUSE: Duration = Duration::from_micros(10);
/// The sleep is at most the latency of fast responses divided by this number.
const FAST_LATENCY_DIVISOR: u32 = 8;
/// With one stream per connection, the sleep saves only wake-ups, and no reads. It is at most the mean latency divided by
/// this number, so that a response stays unread for about 3% of its latency.
const MEAN_LATENCY_DIVISOR: u64 = 16;
/// The mean latency covers about this many recent responses.
const MEAN_LATENCY_RESPONSES: u64 = 64;
/// The first response may be a slow outlier. Among this many responses, a much faster one corrects the estimate at once.
const INITIAL_RESPONSES: u64 = 64;
/// A long sleep ends this long before the thread's next action, so that the unread data is handled first.
const CATCH_UP_TIME: Duration = Duration::from_millis(2);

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

/// The input of [`before_park`].
struct Coalescer {
    traffic: Box<dyn Fn() -> Traffic>,
    connections: u32,
    /// The latency of fast responses: one response in seventeen is faster. Zero before the first response.
    fast_latency_ns: u64,
    mean_latency_ns: u64,
    responses: u64,
    /// The configured upper limit of the pause that lets responses accumulate.
    window: Duration,
    next_arrival: Option<Instant>,
    /// False if the next request may be waiting for a response, as in a closed loop.
    awaits_arrival: bool,
    /// The next deadline, or the end of a watch, an interval or the phase.
    next_timer: Option<Instant>,
    phase_start: Instant,
    slow_responses: AdaptivePause,
    trials: Trials,
}

thread_local! {
    // Thread-local, because the runtime calls `before_park` on the shard's thread without arguments.
    static COALESCER: RefCell<Option<Coalescer>> = const { RefCell::new(None) };
}

/// Does nothing while coalescing is off.
fn with_coalescer<T>(action: impl FnOnce(&mut Coalescer) -> T) -> Option<T> {
    COALESCER.with_borrow_mut(|coalescer| coalescer.as_mut().map(action))
}

impl Coalescer {
    fn new(window: Duration, connections: u32, traffic: Box<dyn Fn() -> Traffic>) -> Self {
        Self {
            traffic,
            connections,
            fast_latency_ns: 0,
            mean_latency_ns: 0,
            responses: 0,
            window,
            next_arrival: None,
            awaits_arrival: false,
            next_timer: None,
            phase_start: Instant::now(),
            slow_responses: AdaptivePause::new(),
            trials: Trials::default(),
        }
    }

    fn on_response(&mut self, service_ns: u64) {
        self.fast_latency_ns = update_fast_latency(self.fast_latency_ns, service_ns);
        self.responses += 1;
        if self.responses <= INITIAL_RESPONSES {
            self.fast_latency_ns = self.fast_latency_ns.min(service_ns.saturating_mul(4));
        }
        self.mean_latency_ns -= self.mean_latency_ns / MEAN_LATENCY_RESPONSES;
        self.mean_latency_ns += service_ns / MEAN_LATENCY_RESPONSES;
        self.trials.on_response();
    }

    /// Takes the reads since the last call, and decides how long the thread sleeps before it parks.
    fn pause(&mut self) -> Option<Duration> {
        let (traffic, reads) = ((self.traffic)(), take_reads());
        self.trials.on_read(reads.total_bytes);
        let until_arrival =
            (self.next_arrival).map(|arrival| arrival.saturating_duration_since(Instant::now()));
        let pause = self
            .long_pause(traffic, reads.largest, until_arrival)
            .or_else(|| self.short_pause(traffic, until_arrival))?;
        // A sleep until the next arrival adds no wake-up, so it needs no trial.
        if self.awaits_arrival && until_arrival == Some(pause) {
            return Some(pause);
        }
        let read_clocks = || Clocks {
            wall: self.phase_start.elapsed(),
            cpu: cpu_time(),
        };
        let is_closed_loop = !self.awaits_arrival && traffic.in_flight > 0;
        if self
            .trials
            .should_pause(traffic.in_flight.into(), is_closed_loop, read_clocks)
        {
            return Some(pause);
        }
        self.slow_responses.cancel();
        None
    }

    /// The pause for slow responses and watch events, whose measurements hardly depend on the time of the read.
    fn long_pause(
        &mut self,
        traffic: Traffic,
        largest_read: usize,
        until_arrival: Option<Duration>,
    ) -> Option<Duration> {
        let until_arrival = until_arrival.unwrap_or(Duration::MAX);
        let (latency, max_pause) = if traffic.only_counts_events {
            // The next request shares its connection with the events.
            (Duration::MAX, until_arrival.saturating_sub(CATCH_UP_TIME))
        } else if !traffic.can_delay_reads {
            // No long pause is allowed, but `slow_responses` still sees the read.
            (Duration::MAX, Duration::ZERO)
        } else if self.responses == 0 {
            // The first responses are still arriving.
            (self.phase_start.elapsed(), until_arrival)
        } else {
            (Duration::from_nanos(self.fast_latency_ns), until_arrival)
        };
        let pause = self.slow_responses.next(largest_read, latency, max_pause)?;
        // The runtime handles an expired timer before it reads the sockets.
        let read_by = Instant::now() + pause + CATCH_UP_TIME;
        if self.next_timer.is_some_and(|timer| timer < read_by) {
            self.slow_responses.cancel();
            return None;
        }
        Some(pause)
    }

    /// The pause that lets several responses accumulate.
    fn short_pause(&self, traffic: Traffic, until_arrival: Option<Duration>) -> Option<Duration> {
        let fast_latency = Duration::from_nanos(self.fast_latency_ns);
        let window = self.window.min(fast_latency / FAST_LATENCY_DIVISOR);
        // A response that is alone on its connection has an exact timestamp.
        let is_exact = traffic.in_flight <= traffic.connections_in_use;
        let near = if is_exact { NEAR_ARRIVAL } else { window };
        let pause = match until_arrival {
            Some(until_arrival) if until_arrival <= near => until_arrival,
            _ if traffic.in_flight >= MIN_STREAMS * self.connections => window,
            None if traffic.can_delay_reads && traffic.in_flight >= MIN_STREAMS => window.min(
                Duration::from_nanos(self.mean_latency_ns / MEAN_LATENCY_DIVISOR),
            ),
            _ => return None,
        };
        (pause >= MIN_PAUSE).then(|| pause.min(until_arrival.unwrap_or(pause)))
    }
}

/// Starts coalescing for a phase, unless the window is zero. `traffic` is called whenever the thread has no work.
pub(crate) fn start(window: Duration, connections: u32, traffic: Box<dyn Fn() -> Traffic>) {
    COALESCER.set((!window.is_zero()).then(|| Coalescer::new(window, connections.max(1), traffic)));
}

pub(crate) fn stop() {
    COALESCER.set(None);
}

pub(crate) fn on_response(service_ns: u64) {
    with_coalescer(|coalescer| coalescer.on_response(service_ns));
}

/// Updates the estimated latency of fast responses. A faster response lowers the estimate by 1/16 and a slower response
/// raises it by 1/256, so it converges where one response in seventeen is faster.
fn update_fast_latency(estimate_ns: u64, service_ns: u64) -> u64 {
    if estimate_ns == 0 {
        service_ns
    } else if service_ns < estimate_ns {
        estimate_ns - estimate_ns / 16
    } else {
        estimate_ns + estimate_ns / 256 + 1
    }
}

/// Sets the time of the next arrival, and whether the next request waits only for that time.
pub(crate) fn set_next_arrival(instant: Option<Instant>, awaits_arrival: bool) {
    with_coalescer(|coalescer| {
        coalescer.next_arrival = instant;
        coalescer.awaits_arrival = awaits_arrival;
    });
}

pub(crate) fn set_next_timer(instant: Option<Instant>) {
    with_coalescer(|coalescer| coalescer.next_timer = instant);
}

/// Called by the runtime before the thread waits for events.
pub(crate) fn before_park() {
    if let Some(pause) = with_coalescer(Coalescer::pause).flatten() {
        thread::sleep(pause);
    }
}

#[cfg(test)]
mod tests;
