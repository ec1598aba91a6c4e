//! Workflows. An arrival starts an iteration, and the same client then sends each further step as soon as the previous
//! step has finished and any think time has passed.

use std::{
    rc::Rc,
    time::{Duration, Instant},
};

use super::{ActiveRequest, ClientState, Phase};
use crate::{
    net::in_flight_request::{Completion, ExchangeEnd},
    rate_limiter::clock::as_ns,
    shard::request_prefetch::{Continuation, FetchedRequest},
};

/// Maximum number of steps of an iteration. Without a limit, a source could keep a phase from ending.
const MAX_STEPS: u32 = 100_000;

/// How long workflows may continue after the duration of a phase, like `gracefulStop` in k6. A longer drain timeout
/// extends this time.
const GRACE_NS: u64 = 30_000_000_000;

/// One run through the steps of a workflow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Iteration {
    /// Index of the workflow's measurements in `recorder.series`.
    record: usize,
    /// The start of the response time.
    scheduled_ns: u64,
    /// The start of the service time: when a client started the first step, plus the gaps between the steps so far.
    started_ns: u64,
    /// Number of steps so far, including the current step.
    pub(super) steps: u32,
}

impl Phase {
    pub(super) fn start_iteration(
        &mut self,
        record: usize,
        scheduled_ns: u64,
        now: Instant,
    ) -> Iteration {
        if let Some(workflow) = self.recorder.series.get_mut(record) {
            workflow.sent += 1;
        }
        Iteration {
            record,
            scheduled_ns,
            started_ns: self.clock.to_ns(now),
            steps: 1,
        }
    }

    /// Sends the next step, or ends the iteration and claims the next arrival. `completion` and the duration `step_ns`
    /// are those of the previous step.
    pub(super) fn continue_iteration(
        &mut self,
        client_id: u32,
        iteration: Iteration,
        continuation: Continuation,
        completion: &Completion,
        step_ns: u64,
    ) {
        let is_cancelled = matches!(
            completion.end,
            ExchangeEnd::Abandoned | ExchangeEnd::Aborted
        );
        let result = match continuation {
            // An iteration that an interruption cuts short has neither succeeded nor failed.
            _ if is_cancelled && self.lifecycle.is_stopped() => return self.send_next(client_id),
            Continuation::Send { .. } if is_cancelled => return self.send_next(client_id),
            Continuation::Send { request, delay } if iteration.steps < MAX_STEPS => {
                return self.start_step(client_id, iteration, request, delay, completion.ended_at);
            }
            Continuation::Send { .. } => Err(format!("more than {MAX_STEPS} steps")),
            Continuation::Succeed => Ok(()),
            Continuation::Fail(reason) => Err(reason),
        };
        let ended_ns = self.clock.to_ns(completion.ended_at);
        let response_ns = ended_ns.saturating_sub(iteration.scheduled_ns);
        let service_ns = Some(ended_ns.saturating_sub(iteration.started_ns));
        if let Some(workflow) = self.recorder.series.get_mut(iteration.record) {
            match result {
                Ok(()) => workflow.record_success(response_ns, service_ns),
                Err(reason) => {
                    workflow.record_failure(reason);
                    // As for requests: without the timeouts, a stalled server would show good percentiles.
                    if completion.is_timeout() || completion.is_slow_failure(step_ns) {
                        workflow.record_latency(response_ns, service_ns);
                    }
                }
            }
        }
        self.send_next(client_id);
    }

    fn start_step(
        &mut self,
        client_id: u32,
        iteration: Iteration,
        fetched: FetchedRequest,
        delay: Duration,
        previous_end: Instant,
    ) {
        let now = Instant::now();
        let now_ns = self.clock.to_ns(now);
        let is_too_late = self.lifecycle.is_stopped()
            || self.lifecycle.drain.end().is_some_and(|end| end <= now)
            || self.is_after_grace(now_ns);
        let template = self.templates.get(fetched.template);
        let Some((template, series)) = template.filter(|_| !is_too_late) else {
            return self.send_next(client_id);
        };
        let (template, deadline) = (Rc::clone(template), self.settings.deadline);
        let mut request = ActiveRequest::new(fetched, template, series, deadline, now_ns);
        // The gap between two steps is the load generator's own delay. As for requests, it counts towards the response
        // time of an open loop, but never towards the service time.
        let gap_ns = as_ns(now.saturating_duration_since(previous_end));
        let unscheduled_ns = if self.settings.is_open_loop {
            0
        } else {
            gap_ns
        };
        request.iteration = Some(Iteration {
            scheduled_ns: iteration.scheduled_ns + unscheduled_ns,
            started_ns: iteration.started_ns + gap_ns,
            steps: iteration.steps + 1,
            ..iteration
        });
        self.clients.assign(client_id, request);
        if delay.is_zero() {
            self.recorder.send_lag.record(gap_ns);
            self.send(client_id, now);
        } else {
            // A client whose step will not be sent still pauses until the end of the phase. Otherwise, a closed loop would
            // repeat the earlier steps without any think time.
            let sends_step = !self.is_after_grace(now_ns.saturating_add(as_ns(delay)));
            let until_end = Duration::from_nanos(self.settings.duration_ns.saturating_sub(now_ns));
            self.transition(client_id, ClientState::Thinking { sends_step });
            self.set_timer(
                client_id,
                now.checked_add(if sends_step { delay } else { until_end }),
            );
        }
    }

    fn is_after_grace(&self, at_ns: u64) -> bool {
        let drain_ns = self.lifecycle.drain.timeout().map_or(0, as_ns);
        at_ns.saturating_sub(self.settings.duration_ns) > GRACE_NS.max(drain_ns)
    }

    /// Cuts an iteration short during a think time. The iteration has neither succeeded nor failed.
    pub(super) fn skip_step(&mut self, client_id: u32) {
        self.clients.take_request(client_id);
        self.send_next(client_id);
    }
}
