//! Computes when each arrival is intended, and how many arrivals are due at a given time.

use std::collections::VecDeque;

/// A phase has no further arrivals than these, so that sums of its counters cannot overflow at any rate.
const MAX_ARRIVALS: u64 = 1 << 62;

/// A shard's part of the arrivals of a phase. Arrival i belongs to client i mod clients, so that each client gets the same
/// number of requests, whatever its shard.
#[derive(Clone, Debug)]
pub(crate) struct Share {
    clients: u64,
    /// The clients of this shard, ascending.
    own: Vec<u32>,
}

impl Share {
    /// `own` are the shard's clients among those from 0 to `clients`, in ascending order; at least one.
    pub(crate) fn new(clients: u32, own: Vec<u32>) -> Self {
        Self {
            clients: u64::from(clients.max(1)),
            own,
        }
    }

    /// How many of the first `total` arrivals of the phase belong to this shard.
    pub(crate) fn of(&self, total: u64) -> u64 {
        let (rounds, rest) = (total / self.clients, total % self.clients);
        let of_rest = self.own.partition_point(|&own| u64::from(own) < rest);
        rounds * self.own.len() as u64 + of_rest as u64
    }

    /// Converts the shard's own index of an arrival to the index in the phase.
    fn nth(&self, index: u64) -> u64 {
        let own = self.own.len().max(1) as u64;
        let client = self.own.get((index % own) as usize).copied();
        (index / own)
            .saturating_mul(self.clients)
            .saturating_add(u64::from(client.unwrap_or_default()))
    }
}

/// One shard's arrivals at a constant rate: arrival i of the phase is intended at i / rate.
#[derive(Clone, Debug)]
pub(crate) struct ConstantRate {
    ns_per_arrival: f64,
    share: Share,
}

impl ConstantRate {
    /// `rate_per_sec` must be above 0 and finite.
    pub(crate) fn new(rate_per_sec: f64, share: Share) -> Self {
        Self {
            ns_per_arrival: 1e9 / rate_per_sec,
            share,
        }
    }

    /// The intended time of an arrival; `index` is the shard's own.
    pub(crate) fn intended_ns(&self, index: u64) -> u64 {
        self.phase_intended_ns(self.share.nth(index))
    }

    /// The intended time of an arrival, by its index in the phase.
    fn phase_intended_ns(&self, index: u64) -> u64 {
        if index >= MAX_ARRIVALS {
            return u64::MAX;
        }
        // Exact up to 2^53 arrivals, which is a rate of 10^9 per second for three months. The cast saturates.
        (index as f64 * self.ns_per_arrival) as u64
    }

    /// How many of this shard's arrivals are intended at `now_ns` or before.
    pub(crate) fn due(&self, now_ns: u64) -> u64 {
        // Intended times are rounded down, so all arrivals before the next nanosecond are due.
        let estimate = ((now_ns as f64 + 1.0) / self.ns_per_arrival) as u64;
        let mut count = estimate.min(MAX_ARRIVALS);
        // These loops correct only rounding errors: one or two steps, and about a thousand near `MAX_ARRIVALS`.
        while count > 0 && self.phase_intended_ns(count - 1) > now_ns {
            count -= 1;
        }
        while count < MAX_ARRIVALS && self.phase_intended_ns(count) <= now_ns {
            count += 1;
        }
        self.share.of(count)
    }
}

#[derive(Debug)]
pub(crate) enum Arrivals {
    Rate(ConstantRate),
    Replay(Replay),
}

/// Arrival times that the source provides, a few at a time.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    /// Index of the first arrival in `times_ns`.
    base: u64,
    times_ns: VecDeque<u64>,
    /// True if the source has no more times.
    ended: bool,
}

impl Replay {
    /// Appends arrival times. False if they do not ascend.
    pub(crate) fn extend(&mut self, times_ns: &[u64]) -> bool {
        for &time in times_ns {
            if self.times_ns.back().is_some_and(|&last| time < last) {
                return false;
            }
            self.times_ns.push_back(time);
        }
        true
    }

    pub(crate) fn end(&mut self) {
        self.ended = true;
    }

    pub(crate) fn is_ended(&self) -> bool {
        self.ended
    }

    /// Number of arrival times that are stored.
    pub(crate) fn len(&self) -> usize {
        self.times_ns.len()
    }

    pub(crate) fn intended_ns(&self, index: u64) -> Option<u64> {
        self.stored_ns(usize::try_from(index.checked_sub(self.base)?).ok()?)
    }

    /// The arrival time at this position among those that are stored.
    pub(crate) fn stored_ns(&self, position: usize) -> Option<u64> {
        self.times_ns.get(position).copied()
    }

    fn due(&self, now_ns: u64) -> u64 {
        self.base + self.times_ns.partition_point(|&time| time <= now_ns) as u64
    }

    fn forget_before(&mut self, index: u64) {
        while self.base < index && self.times_ns.pop_front().is_some() {
            self.base += 1;
        }
    }
}

impl Arrivals {
    /// Intended time of an arrival; none if it is not known yet.
    pub(crate) fn intended_ns(&self, index: u64) -> Option<u64> {
        match self {
            Self::Rate(rate) => Some(rate.intended_ns(index)),
            Self::Replay(replay) => replay.intended_ns(index),
        }
    }

    /// Number of arrivals intended at `now_ns` or before.
    pub(crate) fn due(&self, now_ns: u64) -> u64 {
        match self {
            Self::Rate(rate) => rate.due(now_ns),
            Self::Replay(replay) => replay.due(now_ns),
        }
    }

    /// Frees the times of arrivals before `index`, which are not needed any more.
    pub(crate) fn forget_before(&mut self, index: u64) {
        if let Self::Replay(replay) = self {
            replay.forget_before(index);
        }
    }
}

#[cfg(test)]
mod tests;
