//! Client timers, for request deadlines, the end of a held watch and retries. Each client has one timer.

use std::{collections::BTreeSet, time::Instant};

/// The client timers of a phase.
///
/// Nearly all timers are deadlines that never expire, so the queue is updated lazily: setting a later time leaves the
/// client at its position, and the client is requeued only when the old time is reached. Most requests therefore cause
/// no queue operation.
#[derive(Debug)]
pub(crate) struct Alarms {
    queue: BTreeSet<(Instant, u32)>,
    clients: Vec<Alarm>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Alarm {
    due: Option<Instant>,
    /// The client's time in the queue; never later than `expires_at`.
    queued: Option<Instant>,
}

impl Alarms {
    pub(crate) fn new(clients: usize) -> Self {
        Self {
            queue: BTreeSet::new(),
            clients: vec![Alarm::default(); clients],
        }
    }

    /// Sets or clears a client's timer. Returns true if this timer is now the earliest.
    pub(crate) fn set(&mut self, client: u32, due: Option<Instant>) -> bool {
        let Some(alarm) = self.clients.get_mut(client as usize) else {
            return false;
        };
        alarm.due = due;
        let Some(due) = due.filter(|due| alarm.queued.is_none_or(|queued| *due < queued)) else {
            return false;
        };
        if let Some(queued) = alarm.queued.replace(due) {
            self.queue.remove(&(queued, client));
        }
        self.queue.insert((due, client));
        self.queue.first() == Some(&(due, client))
    }

    /// When [`Self::pop_expired`] should be called next.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Returns a client whose timer has expired, and clears the timer.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<u32> {
        while self.next().is_some_and(|at| at <= now) {
            let (_, client) = self.queue.pop_first()?;
            let alarm = self.clients.get_mut(client as usize)?;
            alarm.queued = None;
            if alarm.due.is_some_and(|due| due <= now) {
                alarm.due = None;
                return Some(client);
            }
            let due = alarm.due;
            self.set(client, due);
        }
        None
    }
}

#[cfg(test)]
mod tests;
