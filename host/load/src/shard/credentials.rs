//! Adds the target's credentials to the request headers, and updates them when they are renewed during a phase.

use std::time::{Duration, Instant};

use http::HeaderMap;

use super::{phase::Phase, templates::Templates};
use crate::net::pool::Pool;

/// How often to poll for renewed credentials.
const PAUSE: Duration = Duration::from_secs(1);
/// The poll interval after a 401. It is shorter, because every request fails until the credentials are renewed.
const SHORT_PAUSE: Duration = Duration::from_millis(100);

/// The credentials that requests are sent with.
pub(super) struct Credentials<'a> {
    pool: &'a Pool,
    /// The headers of every request, excluding credentials.
    base: HeaderMap,
    sent: HeaderMap,
    looked: Instant,
}

impl<'a> Credentials<'a> {
    /// Reads the current credentials; [`Self::prepare`] adds them to the templates.
    pub(super) fn new(pool: &'a Pool, base: HeaderMap, now: Instant) -> Self {
        Self {
            pool,
            base,
            sent: pool.target().headers.headers(),
            looked: now,
        }
    }

    pub(super) fn prepare(&self, templates: &mut Templates) {
        templates.prepare(self.pool.origin(), &self.base, &self.sent);
    }

    pub(super) fn next_look(&self, phase: &Phase) -> Instant {
        self.looked + if phase.is_refused { SHORT_PAUSE } else { PAUSE }
    }

    /// Switches to renewed credentials, if any. Otherwise, if the server rejects the active credentials, requests a
    /// renewal.
    pub(super) fn look(&mut self, phase: &mut Phase, now: Instant) {
        self.looked = now;
        let headers = &self.pool.target().headers;
        let current = headers.headers();
        if current != self.sent {
            self.sent = current;
            self.prepare(&mut phase.templates);
        } else if phase.is_refused {
            headers.refused(&self.sent);
        }
        phase.is_refused = false;
    }
}
