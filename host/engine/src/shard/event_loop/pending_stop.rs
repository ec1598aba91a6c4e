//! A stop waits for the backlog to be sent, for at most the same grace period as the planned end.

use std::time::Instant;

use crate::shard::phase::Phase;

pub(super) struct PendingStop {
    pub(super) deadline: Instant,
    pub(super) is_interrupt: bool,
}

impl PendingStop {
    pub(super) fn is_due(&self, phase: &Phase) -> bool {
        phase.is_closed() || self.deadline <= Instant::now()
    }

    pub(super) fn apply(self, phase: &mut Phase) {
        phase.release_overdue();
        if self.is_interrupt {
            phase.interrupt();
        } else {
            phase.stop();
        }
    }
}
