//! Idle sleep: at low rates, the thread sleeps from one arrival to the next and reads the response afterwards. Waking
//! up for the response would cost more CPU time than the whole request.
//!
//! The kernel records when a socket last received bytes. That timestamp is the exact end of a response that is alone on
//! its connection, fits into the socket's buffer, and needs no action from the client. The thread sleeps only while all
//! requests meet these conditions.

use std::time::{Duration, Instant};

use super::{Client, Phase, Request};
use crate::{
    net::{exchange::Completion, socket::has_kernel_times},
    request::ExchangeKind,
};

/// Maximum idle sleep. Signals, timers and the server's frames are not handled until it ends.
const LONGEST: Duration = Duration::from_millis(5);
/// A body of this size fits into HTTP/2's initial window, and into any socket's receive buffer.
const SMALL_BYTES: u64 = 16 << 10;

/// How long the response to a request may stay unread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Patience {
    /// The exchange needs action from the client, or timestamps between its start and its end.
    None,
    /// As long as the socket's buffer has space.
    Short,
    /// Until the next arrival, because all responses to the template have been small.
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

    /// Ignores error responses, which are small and do not predict the size of a successful response.
    pub(super) fn note_size(&self, answer: &Completion) {
        if (200..300).contains(&answer.status) {
            let largest = &self.template.largest_answer;
            largest.set(largest.get().max(Some(answer.bytes)));
        }
    }
}

impl Phase {
    /// True if each busy client is alone on its connection, and its response tolerates a read delay of at least
    /// `min_delay`.
    pub(super) fn all_can_wait(&self, least: Patience) -> bool {
        self.settings.may_read_late
            && has_kernel_times()
            && self.clients.all_can_wait(least)
            && !self.feed.wants_outcomes()
    }

    /// True if nothing needs the thread before the arrival that is scheduled at `next`.
    pub(in crate::shard) fn may_doze(&self, next: Instant) -> bool {
        let next_client = self.clients.peek_idle().and_then(|me| self.clients.get(me));
        // If a GOAWAY is read late, a request would have to wait for the new connection.
        let is_steady =
            |client: &Client| client.connection.is_free() && !client.connection.has_seen_losses();
        self.all_can_wait(Patience::Long)
            && next_client.is_some_and(is_steady)
            && self.alarms.next().is_none_or(|alarm| alarm > next)
            && next <= Instant::now() + LONGEST
    }

    /// Assigns ready arrivals to idle clients whose connections have no unread response. A second response would
    /// overwrite the first response's timestamp.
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
