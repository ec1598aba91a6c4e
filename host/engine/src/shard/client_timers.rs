//! Client timers, for request deadlines, the end of a held watch and retries. Each client has one timer.

use std::{collections::BTreeSet, time::Instant};

/// The timer for the end of the drain period. No client has this index.
pub(crate) const DRAIN_TIMER: u32 = u32::MAX;

/// The client timers of a phase.
///
/// Nearly all timers are deadlines that never expire, so the queue is updated lazily: setting a later time leaves the
/// client at its position, and the client is requeued only when the old time is reached. Most requests therefore cause
/// no queue operation.
#[derive(Debug)]
pub(crate) struct ClientTimers {
    queue: BTreeSet<(Instant, u32)>,
    /// Indexed by [`slot`]. Grows when a client is added.
    clients: Vec<ClientTimer>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ClientTimer {
    expires_at: Option<Instant>,
    /// The client's time in the queue; never later than `expires_at`.
    queued_at: Option<Instant>,
}

impl ClientTimers {
    pub(crate) fn new(clients: usize) -> Self {
        Self {
            queue: BTreeSet::new(),
            clients: vec![ClientTimer::default(); clients + 1],
        }
    }

    /// Sets or clears a client's timer. Returns true if this timer is now the earliest.
    pub(crate) fn set(&mut self, client: u32, expires_at: Option<Instant>) -> bool {
        if slot(client) >= self.clients.len() {
            self.clients
                .resize(slot(client) + 1, ClientTimer::default());
        }
        let Some(timer) = self.clients.get_mut(slot(client)) else {
            return false;
        };
        timer.expires_at = expires_at;
        let Some(expires_at) = expires_at.filter(|expires_at| {
            timer
                .queued_at
                .is_none_or(|queued_at| *expires_at < queued_at)
        }) else {
            return false;
        };
        if let Some(queued_at) = timer.queued_at.replace(expires_at) {
            self.queue.remove(&(queued_at, client));
        }
        self.queue.insert((expires_at, client));
        self.queue.first() == Some(&(expires_at, client))
    }

    /// When [`Self::pop_expired`] should be called next.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.queue.first().map(|(instant, _)| *instant)
    }

    /// Returns a client whose timer has expired, and clears the timer.
    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<u32> {
        while self.next_expiry().is_some_and(|instant| instant <= now) {
            let (_, client) = self.queue.pop_first()?;
            let timer = self.clients.get_mut(slot(client))?;
            timer.queued_at = None;
            if timer.expires_at.is_some_and(|expires_at| expires_at <= now) {
                timer.expires_at = None;
                return Some(client);
            }
            let expires_at = timer.expires_at;
            self.set(client, expires_at);
        }
        None
    }
}

/// The position of a timer: [`DRAIN_TIMER`] is first, followed by the clients.
fn slot(client: u32) -> usize {
    client.wrapping_add(1) as usize
}

#[cfg(test)]
mod tests;
