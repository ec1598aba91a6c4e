//! Multiplies or thins out the requests of the users whose load is scaled.

use std::collections::BTreeMap;

use kperf_sdk::Failure;

use crate::{
    ordered_requests::{Log, TimedRequest},
    request_rewrite::{Request, RequestShape},
};

/// The copies of a request are spread over this much log time. Simultaneous copies would add bursts that the log does
/// not have.
const SPREAD_NS: u64 = 1_000_000_000;
/// Maximum number of remainders in memory.
const MAX_REMAINDERS: usize = 50_000;
/// The golden ratio minus 1. The fractional parts of its multiples are evenly distributed.
const REMAINDER_STEP: f64 = 0.618_033_988_75;

#[derive(Default)]
pub(crate) struct Scaler {
    /// The log's next request, which has been read but not returned.
    peeked: Option<TimedRequest>,
    /// Keyed by the start time of the next copy and a sequence number.
    copies: BTreeMap<(u64, u64), Copies>,
    sequence: u64,
    /// The fraction of a request that is carried over to the next request. It is tracked per user and shape, so that a
    /// factor of 0.5 halves each of two users, or two kinds of requests, that alternate.
    remainders: BTreeMap<(String, RequestShape), f64>,
    /// The value with which the latest remainder started. Evenly distributed values make the total right for many users
    /// with few requests each.
    initial_remainder: f64,
}

struct Copies {
    next: TimedRequest,
    remaining: u64,
    interval_ns: u64,
}

impl Scaler {
    /// Returns the next request or copy in order of start time, or `None` at the end.
    pub(crate) fn next(&mut self, log: &mut Log) -> Result<Option<TimedRequest>, Failure> {
        loop {
            if self.peeked.is_none() {
                self.peeked = log.next()?;
            }
            let recorded_ns = self
                .peeked
                .as_ref()
                .map_or(u64::MAX, |timed| timed.start_ns);
            if let Some(copy) = self.pop_copy(recorded_ns) {
                return Ok(Some(copy));
            }
            let Some(timed) = self.peeked.take() else {
                return Ok(None);
            };
            let Some(factor) = log.rules.users.scale(&timed.request.user) else {
                return Ok(Some(timed));
            };
            if let count @ 1.. = self.count(&timed.request, factor) {
                self.push(Copies {
                    next: timed,
                    remaining: count,
                    interval_ns: SPREAD_NS / count,
                });
            }
        }
    }

    /// Returns how often to send a request.
    fn count(&mut self, request: &Request, factor: f64) -> u64 {
        if self.remainders.len() >= MAX_REMAINDERS {
            self.remainders.clear();
        }
        let key = (request.user.clone(), request.shape.clone());
        let remainder = self.remainders.entry(key).or_insert_with(|| {
            self.initial_remainder = (self.initial_remainder + REMAINDER_STEP).fract();
            self.initial_remainder
        });
        let total = *remainder + factor;
        *remainder = total.fract();
        total as u64
    }

    fn push(&mut self, copies: Copies) {
        self.sequence += 1;
        self.copies
            .insert((copies.next.start_ns, self.sequence), copies);
    }

    /// Removes and returns the earliest copy, unless it starts after `until_ns`.
    fn pop_copy(&mut self, until_ns: u64) -> Option<TimedRequest> {
        let first = self.copies.first_entry();
        let mut copies = first.filter(|entry| entry.key().0 <= until_ns)?.remove();
        if copies.remaining == 1 {
            return Some(copies.next);
        }
        let copy = copies.next.clone();
        copies.remaining -= 1;
        copies.next.start_ns = copy.start_ns.saturating_add(copies.interval_ns);
        self.push(copies);
        Some(copy)
    }
}
