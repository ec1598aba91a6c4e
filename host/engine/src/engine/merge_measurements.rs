//! Merges the measurements of all shards. An interval is merged as soon as the last shard has delivered it, and the result of
//! the phase is the sum of its intervals. Runs on the caller's thread, never on a shard's.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::{Arc, mpsc},
    time::{Duration, SystemTime},
};

use crate::{
    config::{ArrivalProcess, EngineConfig, Pacing, PhaseConfig},
    histogram::TimeHistogram,
    measure::{
        recorder::{RecordKey, Recorder, ShardCounters},
        watch_latency::DeliveryTracker,
    },
    phase_result::{
        Counters, EndReason, Interval, LoadState, PhaseResult, Samples, Series, ServerMessages,
        ShardReport, Waits, counter,
    },
    request::SourceError,
    shard::{event_loop::ShardMessage, measurement_intervals::ShardInterval},
};

/// Accumulates the result of a phase while its shards deliver intervals.
pub(crate) struct Merger {
    name: String,
    /// 0 unless all gaps between arrivals are equal.
    rate_per_sec: f64,
    duration: Option<Duration>,
    shards: u32,
    start: SystemTime,
    series: Vec<Series>,
    series_by_name: BTreeMap<Arc<str>, u32>,
    users: BTreeMap<Arc<str>, Series>,
    workflows: BTreeMap<String, Series>,
    generator_counters: BTreeMap<String, u64>,
    server_messages: ServerMessages,
    shard_states: BTreeMap<u32, ShardState>,
    pending_intervals: BTreeMap<u32, PendingInterval>,
    /// The index of the next interval to emit.
    next_index: u32,
    /// The end of the last emitted interval, since the start of the phase.
    last_end_ns: u64,
    counters: ShardCounters,
    reports: Vec<ShardReport>,
    finished_shards: BTreeSet<u32>,
    length_ns: u64,
    is_replay: bool,
    raw: Option<Samples>,
    deliveries: DeliveryTracker,
    end_reason: EndReason,
}

/// State of one shard.
struct ShardState {
    /// Maps the index of each record of requests to its index in `Merger::series`.
    /// The record of a workflow has no series, and maps to `u32::MAX`.
    series: Vec<u32>,
    keys: Vec<RecordKey>,
    /// Returns drained recorders to the shard, which reuses their memory.
    recycle: mpsc::Sender<Box<Recorder>>,
    /// Number of intervals delivered so far.
    delivered: u32,
    send_lag: TimeHistogram,
}

/// An interval that some shards have not delivered yet.
#[derive(Default)]
struct PendingInterval {
    series: BTreeMap<u32, Series>,
    workflows: BTreeMap<Arc<str>, Series>,
    counters: ShardCounters,
    in_flight: u64,
    state: LoadState,
    max_send_lag_ns: u64,
    sending_end_ns: u64,
    end_ns: u64,
}

impl Merger {
    pub(crate) fn new(phase: &PhaseConfig, config: &EngineConfig, shards: u32) -> Self {
        Self {
            name: phase.name.clone(),
            rate_per_sec: match (&phase.pacing, phase.arrivals) {
                (
                    Pacing::OpenLoop { rate_per_sec },
                    ArrivalProcess::Uniform | ArrivalProcess::Interleaved { .. },
                ) => *rate_per_sec,
                _ => 0.0,
            },
            duration: phase.duration,
            shards,
            start: SystemTime::now(),
            series: Vec::new(),
            series_by_name: BTreeMap::new(),
            users: BTreeMap::new(),
            workflows: BTreeMap::new(),
            generator_counters: BTreeMap::new(),
            server_messages: ServerMessages::default(),
            shard_states: BTreeMap::new(),
            pending_intervals: BTreeMap::new(),
            next_index: 0,
            last_end_ns: 0,
            counters: ShardCounters::default(),
            reports: Vec::new(),
            finished_shards: BTreeSet::new(),
            length_ns: 0,
            is_replay: false,
            raw: (config.raw || config.failures).then(Samples::default),
            deliveries: DeliveryTracker::default(),
            end_reason: EndReason::Completed,
        }
    }

    /// Marks the phase as failed. The first error wins.
    pub(crate) fn fail(&mut self, error: SourceError) {
        if !self.has_failed() {
            self.end_reason = EndReason::Failed(error);
        }
    }

    /// Marks a shard whose thread has died as finished, and fails the phase.
    pub(crate) fn on_shard_died(&mut self, shard: u32, error: SourceError) {
        if self.finished_shards.insert(shard) {
            self.fail(error);
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.end_reason, EndReason::Failed(_))
    }

    pub(crate) fn set_start(&mut self, start: SystemTime) {
        self.start = start;
    }

    /// Series are merged by name, in the order of the templates of the first shard.
    pub(crate) fn add_shard(
        &mut self,
        shard: u32,
        keys: Vec<RecordKey>,
        recycle: mpsc::Sender<Box<Recorder>>,
    ) {
        let mut series = Vec::with_capacity(keys.len());
        for key in &keys {
            let name = match key {
                RecordKey::Requests { series, .. } => series,
                RecordKey::Workflow(name) => {
                    self.workflows.insert(name.to_string(), Series::empty(name));
                    series.push(u32::MAX);
                    continue;
                }
            };
            let next = self.series.len() as u32;
            let index = *self.series_by_name.entry(Arc::clone(name)).or_insert(next);
            if index == next {
                self.series.push(Series::empty(name));
            }
            series.push(index);
        }
        self.shard_states.insert(
            shard,
            ShardState {
                series,
                keys,
                recycle,
                delivered: 0,
                send_lag: TimeHistogram::default(),
            },
        );
    }

    pub(crate) fn is_done(&self, shard: u32) -> bool {
        self.finished_shards.contains(&shard)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.finished_shards.len() >= self.shards as usize
    }

    pub(crate) fn on_message(
        &mut self,
        message: ShardMessage,
        on_interval: &mut dyn FnMut(Interval),
    ) {
        match message {
            ShardMessage::Ready { .. } => {}
            ShardMessage::Interval { shard, interval } => self.add_interval(shard, interval),
            ShardMessage::Done {
                shard,
                interval,
                mut report,
                end_reason,
                length_ns,
                is_replay,
            } => {
                self.add_interval(shard, interval);
                if let Some(state) = self.shard_states.get_mut(&shard) {
                    report.send_lag = mem::take(&mut state.send_lag);
                }
                self.reports.push(*report);
                self.finished_shards.insert(shard);
                self.length_ns = self.length_ns.max(length_ns);
                self.is_replay |= is_replay;
                match end_reason {
                    EndReason::Completed => {}
                    EndReason::Failed(error) => self.fail(error),
                    early_end if !self.has_failed() => self.end_reason = early_end,
                    EndReason::Interrupted | EndReason::Unreachable(_) => {}
                }
            }
        }
        self.emit(on_interval);
    }

    /// Adds a shard's interval to the phase.
    fn add_interval(&mut self, shard: u32, interval: ShardInterval) {
        let Some(state) = self.shard_states.get_mut(&shard) else {
            return;
        };
        state.delivered = interval.index + 1;
        let mut recorder = interval.recorder;
        let pending = self.pending_intervals.entry(interval.index).or_default();
        for (shard_series_index, record) in recorder.active_series() {
            let user = match state.keys.get(shard_series_index) {
                Some(RecordKey::Requests { user, .. }) => user,
                Some(RecordKey::Workflow(name)) => {
                    let workflow = pending.workflows.entry(Arc::clone(name));
                    record.drain_into(workflow.or_insert_with(|| Series::empty(name)));
                    continue;
                }
                None => continue,
            };
            let Some(&index) = state.series.get(shard_series_index) else {
                continue;
            };
            let Some(total) = self.series.get(index as usize) else {
                continue;
            };
            let series = pending
                .series
                .entry(index)
                .or_insert_with(|| Series::empty(&total.name));
            let Some(user) = user else {
                record.drain_into(series);
                continue;
            };
            let mut measured = Series::empty(user);
            record.drain_into(&mut measured);
            series.merge(&measured);
            self.users
                .entry(Arc::clone(user))
                .and_modify(|sum| sum.merge(&measured))
                .or_insert(measured);
        }
        for (name, value) in interval.generator_counters {
            let sum = self.generator_counters.entry(name).or_default();
            *sum = sum.saturating_add(value);
        }
        self.server_messages.merge(interval.server_messages);
        let mut send_lag = TimeHistogram::default();
        recorder.send_lag.drain_into(&mut send_lag);
        let max_delay_ns = send_lag
            .max()
            .max(mem::take(&mut recorder.max_credential_wait_ns));
        pending.max_send_lag_ns = pending.max_send_lag_ns.max(max_delay_ns);
        state.send_lag.add(&send_lag);
        add_counters(&mut pending.counters, recorder.counters);
        pending.in_flight += interval.in_flight;
        pending.state.add_concurrent(&interval.state);
        pending.end_ns = pending.end_ns.max(interval.end_ns);
        let sending_end_ns = interval.closed_ns.unwrap_or(interval.end_ns);
        pending.sending_end_ns = pending.sending_end_ns.max(sending_end_ns);
        if let (Some(samples), Some(raw)) = (&mut self.raw, &recorder.raw) {
            raw.append_to(samples, &state.series, self.start);
        }
        self.deliveries.add(&mut recorder.versions);
        recorder.clear();
        // Sending fails if the shard has finished the phase and needs no more recorders.
        let _ = state.recycle.send(recorder);
    }

    /// Emits the intervals that all shards have delivered.
    fn emit(&mut self, on_interval: &mut dyn FnMut(Interval)) {
        loop {
            let index = self.next_index;
            let is_complete = self.shard_states.iter().all(|(shard, state)| {
                state.delivered > index || self.finished_shards.contains(shard)
            });
            if !is_complete {
                return;
            }
            let Some(mut pending) = self.pending_intervals.remove(&index) else {
                return;
            };
            for (&series_index, series) in &pending.series {
                if let Some(total) = self.series.get_mut(series_index as usize) {
                    total.merge(series);
                }
            }
            for (name, total) in &mut self.workflows {
                let had_no_success = total.succeeded == 0;
                if let Some(workflow) = pending.workflows.get(name.as_str()) {
                    total.merge(workflow);
                }
                if total.sent > 0 {
                    pending
                        .state
                        .first_iterations
                        .insert(name.clone(), had_no_success);
                }
            }
            add_counters(&mut self.counters, pending.counters);
            self.deliveries.match_events();
            self.deliveries.count_missing();
            let series: Vec<Series> = pending.series.into_values().collect();
            let start_ns = std::mem::replace(&mut self.last_end_ns, pending.end_ns);
            let sending_end = Duration::from_nanos(pending.sending_end_ns)
                .min(self.duration.unwrap_or(Duration::MAX));
            self.next_index += 1;
            on_interval(Interval {
                phase: self.name.clone(),
                index,
                start: self.start + Duration::from_nanos(start_ns),
                length: Duration::from_nanos(pending.end_ns.saturating_sub(start_ns)),
                sending: Some(sending_end.saturating_sub(Duration::from_nanos(start_ns))),
                counters: phase_counters(pending.counters, &series),
                series,
                workflows: pending.workflows.into_values().collect(),
                in_flight: pending.in_flight,
                max_send_lag: Duration::from_nanos(pending.max_send_lag_ns),
                state: Some(pending.state),
            });
        }
    }

    /// Duration of the phase. In an open loop it is at least arrivals / rate, capped at the configured duration.
    /// Otherwise the gap between the last arrival and the next scheduled arrival would be missing, and the rate would
    /// be overstated.
    fn elapsed(&self) -> Duration {
        let measured = Duration::from_nanos(self.length_ns);
        let scheduled = if self.rate_per_sec > 0.0 && !self.is_replay {
            self.counters.scheduled as f64 / self.rate_per_sec
        } else {
            0.0
        };
        let scheduled = Duration::try_from_secs_f64(scheduled).unwrap_or(measured);
        measured.max(scheduled.min(self.duration.unwrap_or(scheduled)))
    }

    pub(crate) fn finish(mut self) -> PhaseResult {
        // If a shard has died, the intervals of the other shards still count.
        self.finished_shards.extend(0..self.shards);
        self.emit(&mut |_| {});
        self.reports.sort_unstable_by_key(|report| report.shard);
        let elapsed = self.elapsed();
        let credential_waits = self.reports.iter().map(|report| report.credential_waits);
        PhaseResult {
            credential_waits: credential_waits.fold(Waits::default(), Waits::merged),
            name: self.name,
            start: self.start,
            length: elapsed,
            counters: phase_counters(self.counters, &self.series),
            series: self.series,
            users: self.users.into_values().collect(),
            workflows: self.workflows.into_values().collect(),
            generator_counters: self.generator_counters,
            server_messages: self.server_messages,
            shards: self.reports,
            raw: self.raw,
            watch_delivery: self.deliveries.latencies,
            missing_watch_events: self.deliveries.missing,
            is_replay: self.is_replay,
            end_reason: self.end_reason,
        }
    }
}

fn add_counters(into: &mut ShardCounters, from: ShardCounters) {
    into.scheduled += from.scheduled;
    into.dropped += from.dropped;
    into.goaways += from.goaways;
    into.redials += from.redials;
    into.resent += from.resent;
    into.feed_starved += from.feed_starved;
    into.in_flight_at_end += from.in_flight_at_end;
    into.in_flight_halfway += from.in_flight_halfway;
    into.abandoned += from.abandoned;
}

/// Builds the counters of a phase, including the sums over its series. Zero counters are included, except for that of workflows.
fn phase_counters(shards: ShardCounters, series: &[Series]) -> Counters {
    let sum = |name| {
        series
            .iter()
            .map(|series| series.counters.get(name).copied().unwrap_or_default())
            .sum()
    };
    let mut counters = BTreeMap::from([
        (counter::SCHEDULED, shards.scheduled),
        (counter::SENT, series.iter().map(|series| series.sent).sum()),
        (counter::LATE, sum(counter::LATE)),
        (counter::DROPPED, shards.dropped),
        (counter::RETRIES, sum(counter::RETRIES)),
        (counter::STREAM_WAITS, sum(counter::STREAM_WAITS)),
        (counter::GOAWAYS, shards.goaways),
        (counter::REDIALS, shards.redials),
        (counter::RESENT, shards.resent),
        (counter::FEED_STARVED, shards.feed_starved),
        (counter::IN_FLIGHT_AT_END, shards.in_flight_at_end),
        (counter::IN_FLIGHT_HALFWAY, shards.in_flight_halfway),
        (counter::ABANDONED, shards.abandoned),
    ]);
    let follow_up_steps = sum(counter::FOLLOW_UP_STEPS);
    if follow_up_steps > 0 {
        counters.insert(counter::FOLLOW_UP_STEPS, follow_up_steps);
    }
    counters
}
