//! Adds the target's credentials to the requests, and switches to renewed credentials during a phase.
//!
//! As in client-go, requests wait while credentials are being renewed. A 401 starts the renewal, because not all
//! credentials state their expiry. The server has not executed a rejected request, so the request is sent again.

use std::{
    mem,
    rc::Rc,
    sync::Arc,
    time::{Duration, Instant},
};

use http::{HeaderMap, StatusCode};

use super::{ClientState, MAX_RESENDS, Phase};
use crate::{
    config::HeaderProvider,
    net::{connection_pool::ConnectionPool, http2::Origin, in_flight_request::Wait},
    shard::request_templates::Templates,
};

/// How often to poll for renewed credentials.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The poll interval while requests wait for a renewal.
const RENEWAL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The credentials that requests are sent with.
pub(super) struct Credentials {
    provider: Arc<dyn HeaderProvider>,
    origin: Origin,
    /// The headers of every request, excluding credentials.
    base: HeaderMap,
    active: HeaderMap,
    certificate_version: u64,
    last_poll: Instant,
    pub(super) is_renewing: bool,
    /// The clients that have waited since the renewal began. Some may have reached their deadline.
    waiting: Vec<u32>,
}

impl Credentials {
    /// Reads the current credentials; [`Self::prepare`] adds them to the templates.
    pub(super) fn new(pool: &ConnectionPool, base: HeaderMap, now: Instant) -> Self {
        let provider = Arc::clone(&pool.target().headers);
        Self {
            origin: pool.origin().clone(),
            base,
            is_renewing: provider.is_renewing(),
            active: provider.headers(),
            certificate_version: provider.certificate_version(),
            provider,
            last_poll: now,
            waiting: Vec::new(),
        }
    }

    pub(super) fn prepare(&self, templates: &mut Templates) {
        templates.prepare(&self.origin, &self.base, &self.active);
    }
}

impl Phase {
    pub(in crate::shard) fn next_credentials_poll(&self) -> Instant {
        self.credentials.last_poll
            + if self.credentials.is_renewing {
                RENEWAL_POLL_INTERVAL
            } else {
                POLL_INTERVAL
            }
    }

    /// Switches to renewed credentials, if any, and sends the waiting requests once the renewal has ended.
    pub(in crate::shard) fn poll_credentials(&mut self) {
        let now = Instant::now();
        self.credentials.last_poll = now;
        self.credentials.is_renewing = self.credentials.provider.is_renewing();
        self.update_credentials();
        if self.credentials.is_renewing {
            return;
        }
        for client_id in mem::take(&mut self.credentials.waiting) {
            let client = self.clients.get_mut(client_id);
            if let Some(request) = client.and_then(|client| client.request.as_mut())
                && matches!(request.wait, Some((Wait::Credentials, _)))
            {
                request.end_wait(now);
                self.update_template(client_id);
                self.send(client_id, now);
            }
        }
    }

    fn update_credentials(&mut self) {
        let credentials = &mut self.credentials;
        let headers = credentials.provider.headers();
        let version = credentials.provider.certificate_version();
        if headers != credentials.active || version != credentials.certificate_version {
            (credentials.active, credentials.certificate_version) = (headers, version);
            credentials.prepare(&mut self.templates);
            self.clients.replace_outdated_connections();
        }
    }

    /// Gives a client's request the active credentials. Returns false if the request already had them.
    fn update_template(&mut self, client_id: u32) -> bool {
        let client = self.clients.get_mut(client_id);
        let Some(request) = client.and_then(|client| client.request.as_mut()) else {
            return false;
        };
        let Some((template, _)) = self.templates.get(request.fetched.template) else {
            return false;
        };
        let previous = mem::replace(&mut request.template, Rc::clone(template));
        !Rc::ptr_eq(&previous, template)
    }

    /// Handles a 401. Returns true if the request should be sent again, because there are newer credentials or a renewal
    /// has begun.
    #[cold]
    pub(super) fn on_unauthorized(&mut self, client_id: u32) -> bool {
        let client = self.clients.get(client_id);
        let Some(request) = client.and_then(|client| client.request.as_ref()) else {
            return false;
        };
        let expect = request.template.expect.as_ref();
        if request.resends >= MAX_RESENDS
            || expect.is_some_and(|expected| expected.contains(StatusCode::UNAUTHORIZED.as_u16()))
        {
            return false;
        }
        // The request may have been sent before the last switch of credentials.
        if self.update_template(client_id) {
            return true;
        }
        let credentials = &mut self.credentials;
        if credentials.provider.on_unauthorized(&credentials.active) {
            credentials.is_renewing = true;
            self.signals.runner.notify_one();
            return true;
        }
        // No renewal has begun, but one may have finished since the last poll.
        self.update_credentials();
        self.update_template(client_id)
    }

    /// Holds a client's request until the renewal ends, or until its deadline.
    #[cold]
    pub(super) fn await_credentials(&mut self, client_id: u32, now: Instant) {
        let client = self.clients.get_mut(client_id);
        if let Some(request) = client.and_then(|client| client.request.as_mut()) {
            request.wait = Some((Wait::Credentials, now));
        }
        self.credentials.waiting.push(client_id);
        self.transition(client_id, ClientState::Queued);
        self.start_deadline(client_id, now);
    }
}
