//! Records the measurements of each request, and reports its outcome to the source.

use std::time::{Duration, Instant};

use http::{Method, StatusCode};

use super::{
    ActiveRequest, Phase,
    request_state::Trigger,
    request_waits::{WaitRecorder, WaitTimes},
};
use crate::{
    config::PhaseConfig,
    measure::response_gaps::ResponseGaps,
    net::in_flight_request::{Completion, ExchangeEnd},
    phase_result::HeldWatchUsage,
    rate_limiter::{clock::as_ns, limiter::Arrival},
    request::{Creation, StepOutcome},
    shard::{read_coalescing, request_prefetch::Continuation},
};

/// Measurements that cover the whole phase. The phase's recorder, in contrast, is replaced after each interval.
#[derive(Default)]
pub(in crate::shard) struct Totals {
    /// Number of requests passed to connections, counting every attempt and page.
    pub(in crate::shard) sends: u64,
    /// Number of finished requests.
    pub(super) finished: u64,
    pub(in crate::shard) last_response_ns: u64,
    /// Maximum time that an arrival waited for an idle client.
    pub(in crate::shard) max_client_wait_ns: u64,
    pub(in crate::shard) waits: WaitRecorder,
    /// When the last request was first sent.
    pub(in crate::shard) last_send_ns: u64,
    /// Excludes reopened watches, as does `last_send_ns`.
    pub(in crate::shard) last_success_ns: u64,
    pub(in crate::shard) gaps: ResponseGaps,
    /// When the last watch with a planned end was closed.
    pub(in crate::shard) last_watch_end_ns: u64,
    pub(in crate::shard) held_watches: HeldWatchUsage,
    pub(in crate::shard) has_uncounted_drops: bool,
    /// Half of the planned duration; `None` once that time has passed.
    halfway_ns: Option<u64>,
}

impl Totals {
    pub(super) fn new(phase_config: &PhaseConfig) -> Self {
        let schedule_ns = || phase_config.pacing.time_of_ns(phase_config.total? as f64);
        let planned_ns = phase_config.duration.map(as_ns).or_else(schedule_ns);
        Self {
            halfway_ns: planned_ns.map(|ns| ns / 2),
            ..Self::default()
        }
    }

    pub(super) fn count_finished(&mut self, ended_ns: u64) {
        self.finished += 1;
        self.last_response_ns = self.last_response_ns.max(ended_ns);
    }

    fn count_success(&mut self, scheduled_ns: u64, ended_ns: u64, trigger: Trigger) {
        self.gaps.on_success(scheduled_ns, ended_ns);
        if trigger != Trigger::ClosedWatch {
            self.last_success_ns = self.last_success_ns.max(ended_ns);
        }
    }
}

impl ActiveRequest {
    pub(super) fn is_write(&self) -> bool {
        matches!(
            self.template.method,
            Method::POST | Method::PUT | Method::PATCH
        )
    }

    /// Returns the path and query, without the prefix of the server's URL.
    pub(super) fn api_path(&self) -> &str {
        let path = self.fetched.overrides.path.as_ref();
        let path = path.unwrap_or(&self.template.path).as_str();
        path.get(self.template.path_prefix_bytes..)
            .unwrap_or_default()
    }

    /// Returns `None` if the request was never sent.
    pub(super) fn service_ns(&self, completion: &Completion) -> Option<u64> {
        let service = completion
            .ended_at
            .saturating_duration_since(self.first_sent_at?);
        Some(as_ns(service.saturating_sub(self.excluded_time)))
    }
}

impl Phase {
    /// Records the send lag of an arrival that a client claimed at `claimed_at`. The first arrival in the second half
    /// of the phase also records the number of in-flight requests.
    pub(super) fn record_start(&mut self, arrival: &Arrival, claimed_at: Instant) {
        let lag_ns = self
            .clock
            .to_ns(claimed_at)
            .saturating_sub(arrival.earliest_send_ns);
        self.recorder.send_lag.record(lag_ns);
        let halfway_ns = &mut self.totals.halfway_ns;
        if halfway_ns.is_some_and(|halfway_ns| arrival.scheduled_ns >= halfway_ns) {
            *halfway_ns = None;
            self.recorder.counters.in_flight_halfway += u64::from(self.clients.busy());
        }
    }

    /// Records a pause of the process as send lag. If the server was paused too, as on the same machine, the pause delays
    /// the requests in flight but no send.
    pub(in crate::shard) fn record_pause(&mut self, pause: Duration) {
        // In an open loop, the arrivals that became due show how many requests the pause has delayed.
        let samples = if self.settings.is_open_loop {
            self.clients.in_flight().min(1)
        } else {
            self.clients.in_flight()
        };
        for _ in 0..samples {
            self.recorder.send_lag.record(as_ns(pause));
        }
    }

    pub(super) fn record_sent(
        &mut self,
        series: usize,
        scheduled_ns: u64,
        trigger: Trigger,
        now: Instant,
    ) {
        let now_ns = self.clock.to_ns(now);
        if trigger != Trigger::ClosedWatch {
            self.totals.last_send_ns = now_ns;
        }
        let delay_ns = now_ns.saturating_sub(scheduled_ns);
        if let Some(series) = self.recorder.series.get_mut(series) {
            series.sent += 1;
            series.follow_up_steps += u64::from(trigger != Trigger::Arrival);
            series.late += u64::from(delay_ns > self.settings.late_after_ns);
        }
    }

    /// Extends the phase to the end of a watch that the server has accepted. Returns the current time.
    pub(super) fn record_watch_end(&mut self, request: &ActiveRequest, status: u16) -> u64 {
        let now_ns = self.clock.to_ns(Instant::now());
        // Without a planned end, a watch for the whole phase only waits for the last response of the other requests.
        let has_own_end = self.lifecycle.drain.has_planned_end() || !request.is_whole_phase_watch();
        if has_own_end && status == StatusCode::OK.as_u16() {
            self.totals.last_watch_end_ns = now_ns;
        }
        now_ns
    }

    /// Notifies the source if a finished request may have created an object, or was forbidden to.
    fn report_creation(&mut self, request: &ActiveRequest, status: u16) {
        if !request.is_write() || request.first_sent_at.is_none() {
            return;
        }
        let creation = match status {
            201 => Creation::Certain,
            // An earlier attempt may have been executed although it failed.
            _ if request.had_server_error => Creation::Possible,
            200..300 if request.template.method != Method::POST => return,
            403 => Creation::Forbidden,
            400..500 => return,
            _ => Creation::Possible,
        };
        self.feed
            .on_creation(request.fetched.template, request.api_path(), creation);
    }

    /// Records the latencies and the result of a finished request. For a step of a workflow, returns how the source
    /// continues the iteration, unless the source failed.
    pub(super) fn record(
        &mut self,
        request: &ActiveRequest,
        completion: &Completion,
        ended_ns: u64,
    ) -> Option<Continuation> {
        if request.first_sent_at.is_none() {
            // A request that got no connection or no stream in time still counts as sent.
            self.record_sent(
                request.series,
                request.scheduled_ns,
                request.trigger(),
                completion.ended_at,
            );
        }
        let mut service_ns = request.service_ns(completion);
        let mut response_ns = ended_ns.saturating_sub(request.scheduled_ns);
        // A timeout counts as at least the deadline. A timeout while waiting to be sent raises only the response time.
        if completion.has_reached_deadline() {
            let deadline_ns = request.deadline.map_or(0, as_ns);
            if !matches!(completion.end, ExchangeEnd::WaitTimeout(_)) {
                service_ns = service_ns.map(|ns| ns.max(deadline_ns));
            }
            response_ns = response_ns.max(deadline_ns);
        }
        if let Some(service_ns) = service_ns.filter(|_| completion.status != 0) {
            read_coalescing::on_response(service_ns);
        }
        let (series, scheduled_ns) = (request.series, request.scheduled_ns);
        let (recorder, waits) = (&mut self.recorder, &mut self.totals.waits);
        waits.max_service_ns = waits.max_service_ns.max(service_ns.unwrap_or_default());
        if request.waited != WaitTimes::default()
            && let Some(series) = recorder.series.get_mut(series)
        {
            waits.record(request.waited, series);
            recorder.max_credential_wait_ns = recorder
                .max_credential_wait_ns
                .max(request.waited.credentials_ns);
        }
        recorder.counters.abandoned += u64::from(matches!(completion.end, ExchangeEnd::Abandoned));
        let expect = request.template.expect.as_ref();
        let error_class = recorder.record(
            series,
            scheduled_ns,
            response_ns,
            service_ns,
            completion,
            expect,
        );
        let is_success = error_class.is_empty();
        if is_success {
            self.totals
                .count_success(scheduled_ns, ended_ns, request.trigger());
        } else if let Some(body) = &completion.body
            && let Some(message) = body.error_message()
        {
            let status = body.error_status().unwrap_or(completion.status);
            let template = &request.template;
            let path = request.fetched.overrides.path.as_ref();
            let path = path.unwrap_or(&template.path).as_str();
            template
                .messages
                .record(template.method.as_str(), path, status, &message);
        }
        self.report_creation(request, completion.status);
        if !self.feed.wants_outcomes() && request.iteration.is_none() {
            return None;
        }
        self.captured.clear();
        if let Some(body) = &completion.body {
            body.write_captured(&mut self.captured);
        }
        let outcome = StepOutcome {
            tag: request.fetched.tag,
            template: request.fetched.template,
            status: u32::from(completion.status),
            failure: error_class,
            service_ns: service_ns.unwrap_or_default(),
            size: completion.bytes,
            captured: &self.captured,
        };
        if self.feed.wants_outcomes() {
            let was_pending = self.feed.is_pending();
            self.feed.push_outcome(&outcome);
            // The source may be waiting for this outcome, or the buffer must be passed to the source.
            if was_pending
                || self.feed.is_outcome_buffer_full()
                || self.rate_limiter.needs_replay_times()
            {
                self.signals.pacer.notify_one();
            }
        }
        // Only the step of a workflow has a continuation.
        request.iteration?;
        self.feed
            .advance(&outcome)
            .map_err(|error| self.fail(error))
            .ok()
    }
}
