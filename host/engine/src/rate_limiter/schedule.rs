//! Computes the scheduled time of each arrival, and the number of arrivals scheduled up to a given time.

use std::collections::VecDeque;

use super::variable_rate::VariableRate;

/// Maximum number of arrivals in a phase, so that the sums of its counters cannot overflow at any rate.
pub(super) const MAX_ARRIVALS: u64 = 1 << 62;

/// A shard's share of the arrivals of a phase. Arrival `i` belongs to client `i % clients`, so that each client gets
/// the same number of requests, regardless of its shard.
#[derive(Clone, Debug)]
pub(crate) struct ShardShare {
    clients: u64,
    /// The clients of this shard, in ascending order.
    shard_clients: Vec<u32>,
}

impl ShardShare {
    /// `shard_clients` is a non-empty, ascending subset of `0..clients`.
    pub(crate) fn new(clients: u32, shard_clients: Vec<u32>) -> Self {
        Self {
            clients: u64::from(clients.max(1)),
            shard_clients,
        }
    }

    /// How many of the first `total` arrivals of the phase belong to this shard.
    pub(crate) fn count_in(&self, total: u64) -> u64 {
        let (rounds, remainder) = (total / self.clients, total % self.clients);
        let in_remainder = self
            .shard_clients
            .partition_point(|&client| u64::from(client) < remainder);
        rounds * self.shard_clients.len() as u64 + in_remainder as u64
    }

    /// Converts the shard-local index of an arrival to its phase-wide index.
    pub(super) fn phase_index(&self, index: u64) -> u64 {
        let client_count = self.shard_clients.len().max(1) as u64;
        let client = self
            .shard_clients
            .get((index % client_count) as usize)
            .copied();
        (index / client_count)
            .saturating_mul(self.clients)
            .saturating_add(u64::from(client.unwrap_or_default()))
    }
}

/// One shard's arrivals at a constant rate: arrival `i` of the phase is scheduled at `i / rate`.
#[derive(Clone, Debug)]
pub(crate) struct ConstantRate {
    ns_per_arrival: f64,
    share: ShardShare,
}

impl ConstantRate {
    /// `rate_per_sec` must be above 0 and finite.
    pub(crate) fn new(rate_per_sec: f64, share: ShardShare) -> Self {
        Self {
            ns_per_arrival: 1e9 / rate_per_sec,
            share,
        }
    }

    /// The scheduled time of an arrival, by its shard-local index.
    pub(crate) fn scheduled_ns(&self, index: u64) -> u64 {
        self.phase_scheduled_ns(self.share.phase_index(index))
    }

    /// The scheduled time of an arrival, by its phase-wide index.
    fn phase_scheduled_ns(&self, index: u64) -> u64 {
        if index >= MAX_ARRIVALS {
            return u64::MAX;
        }
        // Exact up to 2^53 arrivals, which is a rate of 10^9 per second for three months. The cast saturates.
        (index as f64 * self.ns_per_arrival) as u64
    }

    /// Number of this shard's arrivals that are scheduled at or before `now_ns`.
    pub(crate) fn count_until(&self, now_ns: u64) -> u64 {
        // Scheduled times are rounded down, so count all arrivals before the next nanosecond.
        let estimate = ((now_ns as f64 + 1.0) / self.ns_per_arrival) as u64;
        let mut count = estimate.min(MAX_ARRIVALS);
        // These loops correct only rounding errors: one or two steps, and about a thousand near `MAX_ARRIVALS`.
        while count > 0 && self.phase_scheduled_ns(count - 1) > now_ns {
            count -= 1;
        }
        while count < MAX_ARRIVALS && self.phase_scheduled_ns(count) <= now_ns {
            count += 1;
        }
        self.share.count_in(count)
    }
}

#[derive(Debug)]
pub(crate) enum Arrivals {
    Rate(ConstantRate),
    Variable(VariableRate),
    Replay(Replay),
}

/// Arrival times that the source provides in batches.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    /// Index of the first arrival in `times_ns`.
    base: u64,
    times_ns: VecDeque<u64>,
    /// True if the source has no more times.
    ended: bool,
}

impl Replay {
    /// Appends arrival times. Returns false if they are not in ascending order.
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

    pub(crate) fn scheduled_ns(&self, index: u64) -> Option<u64> {
        self.stored_ns(usize::try_from(index.checked_sub(self.base)?).ok()?)
    }

    /// The arrival time at `position` among the stored times.
    pub(crate) fn stored_ns(&self, position: usize) -> Option<u64> {
        self.times_ns.get(position).copied()
    }

    fn count_until(&self, now_ns: u64) -> u64 {
        self.base + self.times_ns.partition_point(|&time| time <= now_ns) as u64
    }

    fn prune_before(&mut self, index: u64) {
        while self.base < index && self.times_ns.pop_front().is_some() {
            self.base += 1;
        }
    }
}

impl Arrivals {
    /// The scheduled time of an arrival; `None` if it is not known yet.
    pub(crate) fn scheduled_ns(&self, index: u64) -> Option<u64> {
        match self {
            Self::Rate(rate) => Some(rate.scheduled_ns(index)),
            Self::Variable(rate) => Some(rate.scheduled_ns(index)),
            Self::Replay(replay) => replay.scheduled_ns(index),
        }
    }

    /// Number of arrivals that are scheduled at or before `now_ns`.
    pub(crate) fn count_until(&self, now_ns: u64) -> u64 {
        match self {
            Self::Rate(rate) => rate.count_until(now_ns),
            Self::Variable(rate) => rate.count_until(now_ns),
            Self::Replay(replay) => replay.count_until(now_ns),
        }
    }

    /// Frees the times of the arrivals before `index`.
    pub(crate) fn prune_before(&mut self, index: u64) {
        if let Self::Replay(replay) = self {
            replay.prune_before(index);
        }
    }
}

#[cfg(test)]
mod tests;
