//! Adds the target's credentials to the request headers, and updates them when they are renewed during a phase.

use std::time::{Duration, Instant};

use http::HeaderMap;

use super::{phase::Phase, request_templates::Templates};
use crate::net::connection_pool::ConnectionPool;

/// How often to poll for renewed credentials.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The poll interval after a 401. It is shorter, because every request fails until the credentials are renewed.
const UNAUTHORIZED_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The credentials that requests are sent with.
pub(super) struct Credentials<'a> {
    pool: &'a ConnectionPool,
    /// The headers of every request, excluding credentials.
    base: HeaderMap,
    active: HeaderMap,
    last_poll: Instant,
}

impl<'a> Credentials<'a> {
    /// Reads the current credentials; [`Self::prepare`] adds them to the templates.
    pub(super) fn new(pool: &'a ConnectionPool, base: HeaderMap, now: Instant) -> Self {
        Self {
            pool,
            base,
            active: pool.target().headers.headers(),
            last_poll: now,
        }
    }

    pub(super) fn prepare(&self, templates: &mut Templates) {
        templates.prepare(self.pool.origin(), &self.base, &self.active);
    }

    pub(super) fn next_poll(&self, phase: &Phase) -> Instant {
        self.last_poll
            + if phase.is_unauthorized {
                UNAUTHORIZED_POLL_INTERVAL
            } else {
                POLL_INTERVAL
            }
    }

    /// Switches to renewed credentials, if any. Otherwise, if the server rejects the active credentials, requests a
    /// renewal.
    pub(super) fn poll(&mut self, phase: &mut Phase, now: Instant) {
        self.last_poll = now;
        let headers = &self.pool.target().headers;
        let current = headers.headers();
        if current != self.active {
            self.active = current;
            self.prepare(&mut phase.templates);
        } else if phase.is_unauthorized {
            headers.on_unauthorized(&self.active);
        }
        phase.is_unauthorized = false;
    }
}
