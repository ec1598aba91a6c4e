//! At low rates the thread sleeps from one arrival to the next, and reads the answer afterwards: waking up for the answer would
//! cost more CPU time than the whole request.
//!
//! The kernel notes when the last bytes of a socket were received. That is the exact end of an answer which is alone on its
//! connection, fits into the socket's buffer, and needs no reaction. The thread dozes only while all requests are such.

use std::time::{Duration, Instant};

use super::{Client, Phase, Request};
use crate::{
    net::{exchange::Completion, socket::has_kernel_times},
    request::ExchangeKind,
};

/// The longest sleep. Signals, timers and the server's frames wait for its end.
const LONGEST: Duration = Duration::from_millis(5);
/// A body of this size fits into the first window of HTTP/2, and into any socket's receive buffer.
const SMALL_BYTES: u64 = 16 << 10;

/// How long the answer to a request can be left unread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Patience {
    /// The exchange needs reactions, or has times between its beginning and its end.
    None,
    /// As long as the socket's buffer has room.
    Short,
    /// Until the next arrival, as all answers to its template have been small.
    Long,
}

impl Request {
    pub(super) fn judge_patience(&self) -> Patience {
        let template = &self.template;
        let body = self.fetched.overrides.body.as_ref();
        let is_plain = template.kind == ExchangeKind::Request
            && template.bytes_per_second.is_none()
            && body.unwrap_or(&template.body).len() as u64 <= SMALL_BYTES;
        match template.largest_answer.get() {
            _ if !is_plain => Patience::None,
            Some(..=SMALL_BYTES) => Patience::Long,
            _ => Patience::Short,
        }
    }

    /// A refusal is small, and says nothing about the size of a success.
    pub(super) fn note_size(&self, answer: &Completion) {
        if (200..300).contains(&answer.status) {
            let largest = &self.template.largest_answer;
            largest.set(largest.get().max(Some(answer.bytes)));
        }
    }
}

impl Phase {
    /// True if each busy client waits for an answer of its own connection, with at least this patience.
    pub(super) fn all_can_wait(&self, least: Patience) -> bool {
        self.settings.may_read_late
            && has_kernel_times()
            && self.clients.all_can_wait(least)
            && !self.feed.wants_outcomes()
    }

    /// True if nothing needs the thread before the arrival that is due at `next`.
    pub(in crate::shard) fn may_doze(&self, next: Instant) -> bool {
        let next_client = self.clients.peek_idle().and_then(|me| self.clients.get(me));
        // After a GOAWAY that is heard late, a request would have to wait for the new connection.
        let is_steady =
            |client: &Client| client.connection.is_free() && !client.connection.has_seen_losses();
        self.all_can_wait(Patience::Long)
            && next_client.is_some_and(is_steady)
            && self.alarms.next().is_none_or(|alarm| alarm > next)
            && next <= Instant::now() + LONGEST
    }

    /// Assigns due arrivals to free clients whose connections have no unread answer: a second answer would take its timestamp.
    pub(in crate::shard) fn release_after_doze(&mut self) {
        while let Some(me) = self.clients.peek_idle()
            && let Some(client) = self.clients.get(me)
            && client.connection.in_flight.get() == 0
            && let Some(claimed) = self.claim(me)
        {
            self.clients.pop_idle();
            self.start(me, claimed);
        }
    }
}
