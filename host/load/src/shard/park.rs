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

mod trickle;

use std::{
    cell::RefCell,
    thread,
    time::{Duration, Instant},
};

use self::trickle::Trickle;
use crate::net::stream::take_largest_read;

/// Minimum average number of in-flight streams per connection for coalescing.
const MANY: u32 = 4;
/// If the next arrival is within this time, sleep until the arrival.
const NEAR: Duration = Duration::from_micros(150);
/// Sleeping for a shorter time costs more CPU time than it saves.
const SHORTEST: Duration = Duration::from_micros(10);
/// The sleep is at most the latency of fast responses divided by this number.
const PART_OF_FAST: u32 = 8;

/// The requests that the clients of a thread are handling.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    /// Number of clients that are waiting for a response.
    pub(crate) in_flight: u32,
    /// Number of connections with a request in flight.
    pub(crate) connections_in_use: u32,
    /// True if each request is alone on its connection, and needs no action before its response is complete.
    pub(crate) can_wait: bool,
}

/// The input of [`before_park`], which the phase keeps up to date.
#[derive(Clone, Copy, Debug)]
struct Park {
    traffic: Traffic,
    connections: u32,
    /// The latency of fast responses: one response in seventeen is faster. Zero before the first response.
    fast_ns: u64,
    pile_up: Duration,
    next_due: Option<Instant>,
    trickle: Trickle,
}

thread_local! {
    // Thread-local, because the runtime calls `before_park` on the shard's thread without arguments.
    static PARK: RefCell<Park> = const { RefCell::new(Park::new(Duration::ZERO, 1)) };
}

impl Park {
    const fn new(pile_up: Duration, connections: u32) -> Self {
        Self {
            traffic: Traffic {
                in_flight: 0,
                connections_in_use: 0,
                can_wait: false,
            },
            connections,
            fast_ns: 0,
            pile_up,
            next_due: None,
            trickle: Trickle::new(),
        }
    }

    fn pause(&mut self) -> Option<Duration> {
        if self.pile_up.is_zero() {
            return None;
        }
        let fast = Duration::from_nanos(self.fast_ns);
        let until_due = (self.next_due).map(|due| due.saturating_duration_since(Instant::now()));
        let limit = if self.traffic.can_wait {
            until_due.unwrap_or(Duration::MAX)
        } else {
            Duration::ZERO
        };
        let Traffic {
            in_flight,
            connections_in_use,
            ..
        } = self.traffic;
        let crowd = Crowd::of(in_flight, connections_in_use, self.connections);
        let trickling = self.trickle.next(take_largest_read(), fast, limit);
        trickling.or_else(|| pause(crowd, self.pile_up.min(fast / PART_OF_FAST), until_due))
    }
}

/// Resets the state for the next phase.
pub(crate) fn configure(pile_up: Duration, connections: u32) {
    PARK.set(Park::new(pile_up, connections.max(1)));
}

pub(crate) fn set_traffic(traffic: Traffic) {
    PARK.with_borrow_mut(|park| park.traffic = traffic);
}

pub(crate) fn note_answer(service_ns: u64) {
    PARK.with_borrow_mut(|park| {
        park.fast_ns = fast(park.fast_ns, service_ns);
        park.trickle.note_answer();
    });
}

/// Updates the estimated latency of fast responses. A faster response lowers the estimate by 1/16 and a slower response
/// raises it by 1/256, so it converges where one response in seventeen is faster. The first response may be a slow
/// outlier, so a much faster response lowers the estimate immediately.
fn fast(fast_ns: u64, service_ns: u64) -> u64 {
    if fast_ns == 0 {
        service_ns
    } else if service_ns < fast_ns {
        (fast_ns - fast_ns / 16).min(service_ns.saturating_mul(4))
    } else {
        fast_ns + fast_ns / 256 + 1
    }
}

/// Sets the time of the next arrival.
pub(crate) fn set_next_due(moment: Option<Instant>) {
    PARK.with_borrow_mut(|park| park.next_due = moment);
}

/// Called by the runtime before the thread waits for events.
pub(crate) fn before_park() {
    if let Some(pause) = PARK.with_borrow_mut(Park::pause) {
        thread::sleep(pause);
    }
}

/// How many streams are in flight per connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Crowd {
    /// At most one, so each read returns one response, whose receive timestamp is exact.
    One,
    Few,
    Many,
}

impl Crowd {
    fn of(in_flight: u32, connections_in_use: u32, connections: u32) -> Self {
        if in_flight <= connections_in_use {
            Self::One
        } else if in_flight < MANY * connections {
            Self::Few
        } else {
            Self::Many
        }
    }
}

/// How long to sleep; `until_arrival` is the time until the next arrival.
fn pause(crowd: Crowd, pile_up: Duration, until_due: Option<Duration>) -> Option<Duration> {
    let longest = match crowd {
        Crowd::One => NEAR,
        Crowd::Few | Crowd::Many => pile_up,
    };
    let pause = match until_due {
        Some(until_due) if until_due <= longest => until_due,
        _ if crowd == Crowd::Many => pile_up,
        _ => return None,
    };
    (pause >= SHORTEST).then_some(pause)
}

#[cfg(test)]
mod tests;
