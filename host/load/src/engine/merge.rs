//! Merges the measurements of all shards. An interval is merged as soon as the last shard has delivered it, and the result of
//! the phase is the sum of its intervals. Runs on the caller's thread, never on a shard's.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::{Arc, mpsc},
    time::{Duration, SystemTime},
};

use crate::{
    histogram::TimeHistogram,
    measure::{
        delivery::Deliveries,
        recorder::{Recorder, ShardCounters},
    },
    plan::{EngineConfig, PhasePlan},
    request::SourceError,
    result::{Counters, Ended, Interval, PhaseResult, Samples, Series, ShardReport, counter},
    shard::{intervals::Piece, run::ShardMessage},
};

/// Accumulates the result of a phase while its shards deliver intervals.
pub(crate) struct Merge {
    name: String,
    rate_per_sec: f64,
    duration: Option<Duration>,
    shards: u32,
    start: SystemTime,
    series: Vec<Series>,
    by_name: BTreeMap<Arc<str>, u32>,
    parts: BTreeMap<u32, Part>,
    pending: BTreeMap<u32, Pending>,
    next_index: u32,
    last_end_ns: u64,
    counters: ShardCounters,
    reports: Vec<ShardReport>,
    done: BTreeSet<u32>,
    length_ns: u64,
    is_replay: bool,
    raw: Option<Samples>,
    deliveries: Deliveries,
    ended: Ended,
}

/// State of one shard.
struct Part {
    /// Maps each series index of the shard to its index in `Merger::series`.
    series: Vec<u32>,
    recycle: mpsc::Sender<Box<Recorder>>,
    /// Number of intervals delivered so far.
    delivered: u32,
    send_lag: TimeHistogram,
}

/// An interval that some shards have not delivered yet.
#[derive(Default)]
struct Pending {
    series: BTreeMap<u32, Series>,
    counters: ShardCounters,
    in_flight: u64,
    end_ns: u64,
}

impl Merge {
    pub(crate) fn new(plan: &PhasePlan, config: &EngineConfig, shards: u32) -> Self {
        Self {
            name: plan.name.clone(),
            rate_per_sec: plan.pace.rate_per_sec(),
            duration: plan.duration,
            shards,
            start: SystemTime::now(),
            series: Vec::new(),
            by_name: BTreeMap::new(),
            parts: BTreeMap::new(),
            pending: BTreeMap::new(),
            next_index: 0,
            last_end_ns: 0,
            counters: ShardCounters::default(),
            reports: Vec::new(),
            done: BTreeSet::new(),
            length_ns: 0,
            is_replay: false,
            raw: (config.raw || config.failures).then(Samples::default),
            deliveries: Deliveries::default(),
            ended: Ended::Completed,
        }
    }

    /// Marks the phase as failed. The first error wins.
    pub(crate) fn fail(&mut self, error: SourceError) {
        if !self.has_failed() {
            self.ended = Ended::Failed(error);
        }
    }

    /// Marks a shard whose thread has died as finished, and fails the phase.
    pub(crate) fn lose(&mut self, shard: u32, error: SourceError) {
        if self.done.insert(shard) {
            self.fail(error);
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.ended, Ended::Failed(_))
    }

    pub(crate) fn started(&mut self, start: SystemTime) {
        self.start = start;
    }

    /// Series are merged by name, in the order of the templates of the first shard.
    pub(crate) fn add_shard(
        &mut self,
        shard: u32,
        names: &[Arc<str>],
        recycle: mpsc::Sender<Box<Recorder>>,
    ) {
        let mut series = Vec::with_capacity(names.len());
        for name in names {
            let next = self.series.len() as u32;
            let index = *self.by_name.entry(Arc::clone(name)).or_insert(next);
            if index == next {
                self.series.push(Series::empty(name));
            }
            series.push(index);
        }
        self.parts.insert(
            shard,
            Part {
                series,
                recycle,
                delivered: 0,
                send_lag: TimeHistogram::default(),
            },
        );
    }

    pub(crate) fn is_done(&self, shard: u32) -> bool {
        self.done.contains(&shard)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.done.len() >= self.shards as usize
    }

    pub(crate) fn hear(&mut self, message: ShardMessage, on_interval: &mut dyn FnMut(Interval)) {
        match message {
            ShardMessage::Ready { .. } => {}
            ShardMessage::Interval { shard, piece } => self.add(shard, piece),
            ShardMessage::Done {
                shard,
                piece,
                mut report,
                ended,
                length_ns,
                is_replay,
            } => {
                self.add(shard, piece);
                if let Some(part) = self.parts.get_mut(&shard) {
                    report.send_lag = mem::take(&mut part.send_lag);
                }
                self.reports.push(*report);
                self.done.insert(shard);
                self.length_ns = self.length_ns.max(length_ns);
                self.is_replay |= is_replay;
                match ended {
                    Ended::Completed => {}
                    Ended::Failed(error) => self.fail(error),
                    early if !self.has_failed() => self.ended = early,
                    Ended::Interrupted | Ended::Away(_) => {}
                }
            }
        }
        self.emit(on_interval);
    }

    /// Adds a shard's interval to the phase.
    fn add(&mut self, shard: u32, piece: Piece) {
        let Some(part) = self.parts.get_mut(&shard) else {
            return;
        };
        part.delivered = piece.index + 1;
        let mut recorder = piece.recorder;
        let pending = self.pending.entry(piece.index).or_default();
        for (number, record) in recorder.touched() {
            let Some(&index) = part.series.get(number) else {
                continue;
            };
            let Some(whole) = self.series.get(index as usize) else {
                continue;
            };
            let series = pending
                .series
                .entry(index)
                .or_insert_with(|| Series::empty(&whole.name));
            record.move_to(series);
        }
        recorder.send_lag.move_to(&mut part.send_lag);
        add_counters(&mut pending.counters, recorder.counters);
        pending.in_flight += piece.in_flight;
        pending.end_ns = pending.end_ns.max(piece.end_ns);
        if let (Some(samples), Some(raw)) = (&mut self.raw, &recorder.raw) {
            raw.append_to(samples, &part.series, self.start);
        }
        self.deliveries.add(&mut recorder.versions);
        recorder.clear();
        // Sending fails if the shard has finished the phase and needs no more recorders.
        let _ = part.recycle.send(recorder);
    }

    /// Emits the intervals that all shards have delivered.
    fn emit(&mut self, on_interval: &mut dyn FnMut(Interval)) {
        loop {
            let index = self.next_index;
            let is_whole = self
                .parts
                .iter()
                .all(|(shard, part)| part.delivered > index || self.done.contains(shard));
            if !is_whole {
                return;
            }
            let Some(pending) = self.pending.remove(&index) else {
                return;
            };
            for (&number, series) in &pending.series {
                if let Some(whole) = self.series.get_mut(number as usize) {
                    whole.merge(series);
                }
            }
            add_counters(&mut self.counters, pending.counters);
            self.deliveries.compare();
            let series: Vec<Series> = pending.series.into_values().collect();
            let begin_ns = std::mem::replace(&mut self.last_end_ns, pending.end_ns);
            self.next_index += 1;
            on_interval(Interval {
                phase: self.name.clone(),
                index,
                start: self.start + Duration::from_nanos(begin_ns),
                length: Duration::from_nanos(pending.end_ns.saturating_sub(begin_ns)),
                counters: counters(pending.counters, &series),
                series,
                in_flight: pending.in_flight,
            });
        }
    }

    /// Duration of the phase. In an open loop it is at least arrivals / rate, capped at the configured duration.
    /// Otherwise the gap between the last arrival and the next scheduled arrival would be missing, and the rate would
    /// be overstated.
    fn length(&self) -> Duration {
        let length = Duration::from_nanos(self.length_ns);
        let scheduled = if self.rate_per_sec > 0.0 && !self.is_replay {
            self.counters.intended as f64 / self.rate_per_sec
        } else {
            0.0
        };
        let scheduled = Duration::try_from_secs_f64(scheduled).unwrap_or(length);
        length.max(scheduled.min(self.duration.unwrap_or(scheduled)))
    }

    pub(crate) fn finish(mut self) -> PhaseResult {
        // If a shard has died, the intervals of the other shards still count.
        self.done.extend(0..self.shards);
        self.emit(&mut |_| {});
        self.reports.sort_by_key(|report| report.shard);
        let length = self.length();
        PhaseResult {
            name: self.name,
            start: self.start,
            length,
            counters: counters(self.counters, &self.series),
            series: self.series,
            shards: self.reports,
            raw: self.raw,
            watch_delivery: self.deliveries.times,
            is_replay: self.is_replay,
            ended: self.ended,
        }
    }
}

fn add_counters(into: &mut ShardCounters, from: ShardCounters) {
    into.intended += from.intended;
    into.dropped += from.dropped;
    into.goaways += from.goaways;
    into.redials += from.redials;
    into.resent += from.resent;
    into.feed_starved += from.feed_starved;
    into.unanswered += from.unanswered;
    into.unanswered_halfway += from.unanswered_halfway;
    into.given_up += from.given_up;
}

/// Builds the counters of a phase, including the sums over its series. Zero counters are included.
fn counters(shards: ShardCounters, series: &[Series]) -> Counters {
    let sum = |name| {
        series
            .iter()
            .map(|series| series.counters.get(name).copied().unwrap_or_default())
            .sum()
    };
    BTreeMap::from([
        (counter::INTENDED, shards.intended),
        (counter::SENT, series.iter().map(|series| series.sent).sum()),
        (counter::LATE, sum(counter::LATE)),
        (counter::DROPPED, shards.dropped),
        (counter::RETRIES, sum(counter::RETRIES)),
        (counter::STREAM_WAITS, sum(counter::STREAM_WAITS)),
        (counter::GOAWAYS, shards.goaways),
        (counter::REDIALS, shards.redials),
        (counter::RESENT, shards.resent),
        (counter::FEED_STARVED, shards.feed_starved),
        (counter::UNANSWERED, shards.unanswered),
        (counter::UNANSWERED_HALFWAY, shards.unanswered_halfway),
        (counter::GIVEN_UP, shards.given_up),
    ])
}
