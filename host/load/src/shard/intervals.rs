//! Splits the measurements of a phase into intervals. At the end of each interval, the recorder is swapped for an empty
//! recorder.

use std::sync::mpsc;

use super::phase::Phase;
use crate::{
    measure::recorder::{KeptExchanges, Recorder, ShardCounters},
    net::connection::ConnectionCounts,
};

/// One shard's measurements of an interval.
pub(crate) struct Piece {
    pub(crate) index: u32,
    pub(crate) recorder: Box<Recorder>,
    pub(crate) in_flight: u64,
    /// Relative to the start of the phase.
    pub(crate) end_ns: u64,
}

pub(super) struct Intervals {
    index: u32,
    recycled: mpsc::Receiver<Box<Recorder>>,
    /// The cumulative counters at the end of the previous interval.
    before: ShardCounters,
    kept: KeptExchanges,
}

impl Intervals {
    pub(super) fn new(
        counts: &ConnectionCounts,
        recycled: mpsc::Receiver<Box<Recorder>>,
        kept: KeptExchanges,
    ) -> Self {
        Self {
            index: 0,
            recycled,
            before: ShardCounters {
                goaways: counts.goaways.get(),
                redials: counts.redials.get(),
                ..ShardCounters::default()
            },
            kept,
        }
    }

    /// Ends the current interval and returns its measurements.
    pub(super) fn take(&mut self, phase: &mut Phase, counts: &ConnectionCounts) -> Piece {
        let fresh = self.recycled.try_recv();
        let fresh = fresh
            .unwrap_or_else(|_| Box::new(Recorder::new(phase.templates.names.len(), self.kept)));
        phase.templates.record_watches(&mut phase.recorder);
        let mut recorder = std::mem::replace(&mut phase.recorder, fresh);
        let (intended, dropped) = phase.dispatch.counts();
        let now = ShardCounters {
            intended,
            dropped,
            goaways: counts.goaways.get(),
            redials: counts.redials.get(),
            ..ShardCounters::default()
        };
        let before = std::mem::replace(&mut self.before, now);
        recorder.counters = ShardCounters {
            intended: now.intended.saturating_sub(before.intended),
            dropped: now.dropped.saturating_sub(before.dropped),
            goaways: now.goaways.saturating_sub(before.goaways),
            redials: now.redials.saturating_sub(before.redials),
            ..recorder.counters
        };
        self.index += 1;
        Piece {
            index: self.index - 1,
            recorder,
            in_flight: u64::from(phase.busy_clients()),
            end_ns: phase.progress().at_ns,
        }
    }
}
