//! Decides when a scheduled request is handed to the host.
//!
//! Plugins have no clock, so time only advances with responses, and requests must be handed over ahead of time. Send
//! times must ascend, so a request that a response causes is sent after those that were already handed over. The queue
//! therefore hands over as few requests as it can.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
};

use crate::{
    LEASE_RENEW_INTERVAL_NS, SECOND_NS,
    request_tag::{Action, Step},
};

/// How far beyond the latest response requests are handed over. This must reach past the next lease renewal.
const LOOKAHEAD_NS: u64 = 11 * SECOND_NS;
/// The lookahead while a kubelet waits for a response to continue its start-up. Its next request must not be sent
/// after the lease requests of the next ten seconds.
const STARTUP_LOOKAHEAD_NS: u64 = SECOND_NS / 4;
const MAX_SPACING_NS: u64 = SECOND_NS / 100;
/// Number of send times that are handed over ahead of their requests: one batch of a reactive generator.
const MAX_SEND_TIMES: usize = 16;

#[derive(Default)]
pub(crate) struct RequestQueue {
    /// All kubelets start before this time, whether or not the server responds.
    startup_ns: u64,
    /// Minimum time between requests. Otherwise all requests that were held back would be sent in one burst.
    spacing_ns: u64,
    scheduled: BinaryHeap<Reverse<Step>>,
    /// Send times and requests that the host has not fetched yet.
    send_times_ns: VecDeque<u64>,
    requests: VecDeque<Step>,
    /// Scheduled time of the last request handed to the host.
    last_queued_ns: u64,
    /// Time of the latest known response.
    now_ns: u64,
    /// Number of requests that were handed over, and whose responses continue a start-up.
    awaited_responses: u32,
}

impl RequestQueue {
    pub(crate) fn new(startup_ns: u64, startup_requests: u64) -> Self {
        // The spacing allows twice the rate of the start-up, and many times the rate of lease renewals.
        let spacing_ns = startup_ns.min(LEASE_RENEW_INTERVAL_NS) / (2 * startup_requests).max(1);
        Self {
            startup_ns,
            spacing_ns: spacing_ns.min(MAX_SPACING_NS),
            ..Self::default()
        }
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.now_ns
    }

    pub(crate) fn push(&mut self, scheduled_ns: u64, node: u32, action: Action) {
        self.scheduled.push(Reverse(Step {
            scheduled_ns,
            node,
            action,
        }));
    }

    pub(crate) fn on_response(&mut self, step: Step, end_ns: u64) {
        self.now_ns = self.now_ns.max(end_ns);
        if self.continues_startup(step) {
            self.awaited_responses = self.awaited_responses.saturating_sub(1);
        }
    }

    pub(crate) fn pop_request(&mut self) -> Option<Step> {
        if self.requests.is_empty() {
            self.queue_next();
        }
        self.requests.pop_front()
    }

    pub(crate) fn pop_send_times(&mut self, limit: usize) -> Vec<u64> {
        while self.send_times_ns.len() < limit.min(MAX_SEND_TIMES) && self.queue_next() {}
        let count = self.send_times_ns.len().min(limit);
        self.send_times_ns.drain(..count).collect()
    }

    /// Returns true if a starting kubelet waits for the response to this request.
    ///
    /// The step of a response has its time rounded by the request's tag. The bound is in whole seconds, so the result is the
    /// same for the request and for its response.
    fn continues_startup(&self, step: Step) -> bool {
        matches!(step.action, Action::Register | Action::List(_))
            && step.scheduled_ns < self.startup_ns + LOOKAHEAD_NS
    }

    /// Queues the next scheduled request for the host. Returns false if none is scheduled within the lookahead.
    fn queue_next(&mut self) -> bool {
        let lookahead_ns = match self.awaited_responses {
            0 => LOOKAHEAD_NS,
            _ => STARTUP_LOOKAHEAD_NS,
        };
        let horizon_ns = self.startup_ns.max(self.now_ns + lookahead_ns);
        let next = self.scheduled.peek();
        if next.is_none_or(|Reverse(step)| step.scheduled_ns > horizon_ns) {
            return false;
        }
        let Some(Reverse(mut step)) = self.scheduled.pop() else {
            return false;
        };
        step.scheduled_ns = step.scheduled_ns.max(self.last_queued_ns + self.spacing_ns);
        self.last_queued_ns = step.scheduled_ns;
        self.awaited_responses += u32::from(self.continues_startup(step));
        self.send_times_ns.push_back(step.scheduled_ns);
        self.requests.push_back(step);
        true
    }
}
