//! Arrivals that are not at multiples of one gap: stages, Poisson arrivals and interleaved arrivals.
//!
//! Each arrival has a position that depends only on its index: `index + offset`, or a point of a Poisson process with rate 1.
//! The arrival is scheduled when the integral of the rate reaches that position.

use std::cell::Cell;

use super::{
    clock::as_ns,
    poisson::PoissonProcess,
    schedule::{MAX_ARRIVALS, ShardShare},
};
use crate::config::{ArrivalProcess, Pacing, PhaseConfig};

/// One shard's arrivals.
#[derive(Debug)]
pub(crate) struct VariableRate {
    pacing: Pacing,
    poisson: Option<PoissonProcess>,
    /// The position of an arrival within its gap. It is 0.5, so that the number of arrivals up to any time is the rounded
    /// integral. Interleaved engines divide the gap: two engines have the offsets 0.25 and 0.75.
    offset: f64,
    share: ShardShare,
    /// The previous phase-wide result of [`Self::count_until`], where the next search starts.
    last_count: Cell<u64>,
}

impl VariableRate {
    pub(crate) fn new(pacing: Pacing, arrivals: ArrivalProcess, share: ShardShare) -> Self {
        Self {
            pacing,
            poisson: match arrivals {
                ArrivalProcess::Uniform | ArrivalProcess::Interleaved { .. } => None,
                ArrivalProcess::Poisson { seed } => Some(PoissonProcess::new(seed)),
            },
            offset: match arrivals {
                ArrivalProcess::Interleaved { index, count } => {
                    (f64::from(index) + 0.5) / f64::from(count)
                }
                _ => 0.5,
            },
            share,
            last_count: Cell::new(0),
        }
    }

    /// The scheduled time of an arrival, by its shard-local index; `u64::MAX` after the last stage.
    pub(crate) fn scheduled_ns(&self, index: u64) -> u64 {
        self.phase_scheduled_ns(self.share.phase_index(index))
    }

    fn phase_scheduled_ns(&self, index: u64) -> u64 {
        let position = match &self.poisson {
            _ if index >= MAX_ARRIVALS => return u64::MAX,
            Some(poisson) => poisson.point(index),
            None => index as f64 + self.offset,
        };
        self.pacing.time_of_ns(position).unwrap_or(u64::MAX)
    }

    /// Number of this shard's arrivals that are scheduled at or before `now_ns`. An exponential search, which usually
    /// ends after one or two steps.
    pub(crate) fn count_until(&self, now_ns: u64) -> u64 {
        // The time `u64::MAX` means never, so such an arrival is never due.
        let is_due = |index| self.phase_scheduled_ns(index) <= now_ns.min(u64::MAX - 1);
        // All arrivals before `low` are due, and the arrival `high` is not.
        let mut low = self.last_count.get();
        if low > 0 && !is_due(low - 1) {
            low = 0;
        }
        let (mut high, mut step) = (low, 1);
        while is_due(high) {
            low = high + 1;
            high = (high + step).min(MAX_ARRIVALS);
            step *= 2;
        }
        while low < high {
            let middle = low.midpoint(high);
            if is_due(middle) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        self.last_count.set(low);
        self.share.count_in(low)
    }
}

/// The number of arrivals that the schedule of an open-loop phase has within the phase's duration, regardless of its total.
/// For Poisson arrivals, this is the number for the phase's seed.
pub(crate) fn planned_arrivals(phase: &PhaseConfig) -> Option<u64> {
    let end_ns = as_ns(phase.duration?).checked_sub(1)?;
    let all_shards = ShardShare::new(1, vec![0]);
    let schedule = VariableRate::new(phase.pacing.clone(), phase.arrivals, all_shards);
    phase
        .pacing
        .is_open_loop()
        .then(|| schedule.count_until(end_ns))
}

/// The time at which an open-loop phase schedules the arrival with this index; `u64::MAX` after the last stage.
pub(crate) fn planned_time_ns(phase: &PhaseConfig, index: u64) -> Option<u64> {
    let all_shards = ShardShare::new(1, vec![0]);
    let schedule = VariableRate::new(phase.pacing.clone(), phase.arrivals, all_shards);
    (phase.pacing.is_open_loop()).then(|| schedule.scheduled_ns(index))
}

#[cfg(test)]
mod tests;
