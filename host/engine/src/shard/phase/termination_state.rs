//! How far a phase has advanced towards its end. The transitions are in [`super::termination`].

use super::Progress;
use crate::{request::SourceError, shard::drain_period::DrainPeriod, stop_signal::StopSignal};

/// Whether a phase has been cut off. The value only advances, in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cutoff {
    /// Watches are held open and requests are retried.
    None,
    /// The planned duration has elapsed. Watches are closed; requests are still retried.
    DurationElapsed,
    /// The phase was stopped. Watches are closed and no request is retried.
    Stopped,
}

/// The state that decides when and how a phase ends.
pub(super) struct Lifecycle {
    /// The progress when the last request was handed to a client.
    pub(super) closed: Option<Progress>,
    cutoff: Cutoff,
    pub(super) drain: DrainPeriod,
    /// True if the watches that are held for the whole phase have been signalled to end.
    pub(super) has_ended_watches: bool,
    pub(super) has_published_writes: bool,
    pub(super) failure: Option<SourceError>,
    /// Stops the phase on all shards if this shard fails, because the other shards alone would send less than the
    /// configured load.
    pub(super) stop_all: StopSignal,
    pub(super) has_panicked: bool,
}

impl Lifecycle {
    pub(super) fn new(drain: DrainPeriod, stop_all: StopSignal) -> Self {
        Self {
            closed: None,
            cutoff: Cutoff::None,
            drain,
            has_ended_watches: false,
            has_published_writes: false,
            failure: None,
            stop_all,
            has_panicked: false,
        }
    }

    /// Advances to `cutoff`. A stopped phase stays stopped when its duration elapses.
    pub(super) fn cut_off(&mut self, cutoff: Cutoff) {
        self.cutoff = self.cutoff.max(cutoff);
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.cutoff != Cutoff::None
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.cutoff == Cutoff::Stopped
    }
}
