//! Records the measurements of each request, and reports its outcome to the source.

use std::time::Instant;

use super::{Phase, Request, streams::StreamRecorder};
use crate::{
    net::exchange::{Completion, End},
    pace::{clock::as_ns, dispatch::Arrival},
    plan::PhasePlan,
    shard::{feed::Outcome, park},
};

/// Measurements that cover the whole phase. The phase's recorder, in contrast, is replaced after each interval.
#[derive(Default)]
pub(in crate::shard) struct Totals {
    /// Number of requests passed to connections, counting every attempt and page.
    pub(in crate::shard) sends: u64,
    /// Number of finished requests.
    pub(super) answered: u64,
    pub(in crate::shard) last_answer_ns: u64,
    /// Maximum time that an arrival waited for an idle client.
    pub(in crate::shard) longest_wait_ns: u64,
    pub(in crate::shard) streams: StreamRecorder,
    /// Half of the planned duration; `None` once that time has passed.
    half_ns: Option<u64>,
}

impl Totals {
    pub(super) fn new(plan: &PhasePlan) -> Self {
        Self {
            half_ns: plan.duration.map(|duration| as_ns(duration) / 2),
            ..Self::default()
        }
    }

    pub(super) fn count_finished(&mut self, ended_ns: u64) {
        self.answered += 1;
        self.last_answer_ns = self.last_answer_ns.max(ended_ns);
    }
}

impl Phase {
    /// Records the send lag of an arrival that a client claimed at `claimed_at`. The first arrival in the second half
    /// of the phase also records the number of in-flight requests.
    pub(super) fn record_start(&mut self, arrival: &Arrival, at: Instant) {
        let lag_ns = self.clock.at_ns(at).saturating_sub(arrival.possible_ns);
        self.recorder.send_lag.record(lag_ns);
        let half_ns = &mut self.totals.half_ns;
        if half_ns.is_some_and(|half_ns| arrival.intended_ns >= half_ns) {
            *half_ns = None;
            self.recorder.counters.unanswered_halfway += u64::from(self.clients.busy());
        }
    }

    pub(super) fn note_sent(&mut self, series: usize, intended_ns: u64, now: Instant) {
        let behind_ns = self.clock.at_ns(now).saturating_sub(intended_ns);
        if let Some(series) = self.recorder.series.get_mut(series) {
            series.sent += 1;
            series.late += u64::from(behind_ns > self.settings.late_after_ns);
        }
    }

    /// Records the latencies and the result of a finished request.
    pub(super) fn record(&mut self, request: &Request, answer: &Completion, ended_ns: u64) {
        if request.sent.is_none() {
            // A request that got no connection or no stream in time still counts as sent.
            self.note_sent(request.series, request.intended_ns, answer.ended);
        }
        let sent = request.sent.unwrap_or(answer.ended);
        let service = answer.ended.saturating_duration_since(sent);
        let service_ns = as_ns(service.saturating_sub(request.paused));
        let mut service_ns = request.sent.is_some().then_some(service_ns);
        let mut response_ns = ended_ns.saturating_sub(request.intended_ns);
        if answer.has_reached_deadline() {
            let deadline_ns = request.deadline.map_or(0, as_ns);
            if !matches!(answer.end, End::NoStream) {
                service_ns = service_ns.map(|ns| ns.max(deadline_ns));
            }
            response_ns = response_ns.max(deadline_ns);
        }
        if let Some(service_ns) = service_ns.filter(|_| answer.status != 0) {
            park::note_answer(service_ns);
        }
        let (series, intended_ns) = (request.series, request.intended_ns);
        let (recorder, streams) = (&mut self.recorder, &mut self.totals.streams);
        streams.max_service_ns = streams.max_service_ns.max(service_ns.unwrap_or_default());
        if request.stream_wait_ns > 0
            && let Some(series) = recorder.series.get_mut(series)
        {
            series.stream_waits += 1;
            streams.waits.record(request.stream_wait_ns);
        }
        recorder.counters.given_up += u64::from(matches!(answer.end, End::GivenUp));
        let failure = recorder.record(series, intended_ns, response_ns, service_ns, answer);
        if !self.feed.wants_outcomes() {
            return;
        }
        let outcome = Outcome {
            tag: request.fetched.tag,
            template: request.fetched.template,
            status: u32::from(answer.status),
            failure,
            service_ns: service_ns.unwrap_or_default(),
            size: answer.bytes,
        };
        let was_dry = self.feed.is_dry();
        let body = answer.body.as_ref();
        let captured = |arena: &mut Vec<u8>| body.map_or(0, |body| body.write_captured(arena));
        self.feed.note(&outcome, captured);
        if was_dry || self.feed.is_full_of_outcomes() || self.dispatch.lacks_times() {
            self.signals.pacer.notify_one();
        }
    }
}
