//! Splits the measurements of a phase into intervals. At the end of each interval, the recorder is swapped for an empty
//! recorder.

use std::sync::mpsc;

use super::phase::Phase;
use crate::{
    measure::recorder::{RawMode, Recorder, ShardCounters},
    net::connection::ConnectionCounters,
    phase_result::{LoadState, ServerMessages},
};

/// One shard's measurements of an interval.
pub(crate) struct ShardInterval {
    pub(crate) index: u32,
    pub(crate) recorder: Box<Recorder>,
    pub(crate) generator_counters: Vec<(String, u64)>,
    /// Includes the messages of earlier intervals.
    pub(crate) server_messages: ServerMessages,
    pub(crate) in_flight: u64,
    /// Has no workflows, because their state depends on all shards.
    pub(crate) state: LoadState,
    /// Relative to the start of the phase.
    pub(crate) end_ns: u64,
    /// The start of the drain period, if it has started.
    pub(crate) closed_ns: Option<u64>,
}

pub(super) struct IntervalSplitter {
    index: u32,
    recycled: mpsc::Receiver<Box<Recorder>>,
    /// The cumulative counters at the end of the previous interval.
    previous: ShardCounters,
    raw_mode: RawMode,
}

impl IntervalSplitter {
    pub(super) fn new(
        counters: &ConnectionCounters,
        recycled: mpsc::Receiver<Box<Recorder>>,
        raw_mode: RawMode,
    ) -> Self {
        Self {
            index: 0,
            recycled,
            previous: ShardCounters {
                goaways: counters.goaways.get(),
                redials: counters.redials.get(),
                ..ShardCounters::default()
            },
            raw_mode,
        }
    }

    /// Ends the current interval and returns its measurements.
    pub(super) fn end_interval(
        &mut self,
        phase: &mut Phase,
        counters: &ConnectionCounters,
    ) -> ShardInterval {
        let fresh = self.recycled.try_recv();
        let fresh = fresh
            .unwrap_or_else(|_| Box::new(Recorder::new(phase.templates.keys.len(), self.raw_mode)));
        phase.templates.record_watches(&mut phase.recorder);
        let mut recorder = std::mem::replace(&mut phase.recorder, fresh);
        let (scheduled, dropped) = phase.rate_limiter.counts();
        let current = ShardCounters {
            scheduled,
            dropped,
            goaways: counters.goaways.get(),
            redials: counters.redials.get(),
            ..ShardCounters::default()
        };
        let previous = std::mem::replace(&mut self.previous, current);
        recorder.counters = ShardCounters {
            scheduled: current.scheduled.saturating_sub(previous.scheduled),
            dropped: current.dropped.saturating_sub(previous.dropped),
            goaways: current.goaways.saturating_sub(previous.goaways),
            redials: current.redials.saturating_sub(previous.redials),
            ..recorder.counters
        };
        self.index += 1;
        ShardInterval {
            index: self.index - 1,
            recorder,
            generator_counters: phase.feed.take_counters(),
            server_messages: phase.templates.server_messages.borrow().clone(),
            in_flight: u64::from(phase.busy_clients()),
            state: LoadState {
                is_open_loop: phase.rate_limiter.has_schedule(),
                is_sending: !phase.is_closed(),
                backlog: phase.backlog(),
                ..LoadState::default()
            },
            end_ns: phase.progress().at_ns,
            closed_ns: phase.progress_at_close().map(|progress| progress.at_ns),
        }
    }
}
