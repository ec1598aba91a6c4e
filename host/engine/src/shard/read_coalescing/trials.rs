//! Decides whether the thread pauses, from the measured effect of the pause.
//!
//! The effect cannot be predicted. A pause saves CPU time only if it replaces several wake-ups. In a closed loop, it lowers
//! the throughput if the server has spare capacity, and can raise it if requests queue at the server. So the thread runs
//! trials: it measures one period with its current choice, and the next period with the opposite choice. Trials become
//! rare while they confirm the choice.

use std::{mem, time::Duration};

/// The length of a stage is counted in rounds. A round ends after one response for each request in flight, but at least
/// this many.
const MIN_ROUND_RESPONSES: u64 = 16;
/// A round also ends after this many waits, because a large response needs many reads.
const MAX_ROUND_WAITS: u64 = 64;
const MEASURED_ROUNDS: u64 = 6;
/// Batches need time to form or to disperse after a change.
const SETTLING_ROUNDS: u64 = 2;
/// The range of the time between a trial that confirms the choice and the next trial.
const MIN_GAP_ROUNDS: u64 = 256;
const MAX_GAP_ROUNDS: u64 = 2048;
/// The estimated effect is the mean of about this many recent trials.
const SMOOTHING: u32 = 6;
/// Limits the weight of a trial during which the server stalled.
const MAX_CHANGE: f64 = 0.3;
/// The mean size of the responses may differ by this fraction between the periods of a trial.
const MAX_SIZE_DIFFERENCE: f64 = 0.1;
const MAX_THROUGHPUT_LOSS: f64 = 0.02;
/// If each wait collects at most 1/20 of the requests in flight, it lasts at most 1/20 of their latency (Little's law). A
/// response stays unread for half that time on average, so any loss of throughput above 2.5% is noise.
const SMALL_BATCH_DIVISOR: u64 = 20;

/// Readings of the monotonic clock and of the thread's CPU time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clocks {
    pub(super) wall: Duration,
    pub(super) cpu: Duration,
}

/// The work and the time of one stage. Costs are compared per byte, because a response can outlast a period.
#[derive(Clone, Copy, Debug, Default)]
struct Period {
    responses: u64,
    bytes: u64,
    waits: u64,
    /// The waits during which the next request depended on a response.
    closed_loop_waits: u64,
    wall: Duration,
    cpu: Duration,
}

impl Period {
    /// False if the mix of small and large responses differs. A few responses have no meaningful mean size.
    fn is_comparable_with(self, other: Self) -> bool {
        let size = |period: Self| period.bytes as f64 / period.responses as f64;
        self.responses.min(other.responses) < MEASURED_ROUNDS * MIN_ROUND_RESPONSES
            || (size(self) / size(other) - 1.0).abs() <= MAX_SIZE_DIFFERENCE
    }
}

/// The changes that pausing causes, as logarithms of ratios.
#[derive(Clone, Copy, Debug, Default)]
struct Effect {
    cpu: f64,
    throughput: f64,
}

impl Effect {
    fn measure(paused: Period, unpaused: Period, in_flight: u64) -> Self {
        let change_per_byte = |time: fn(Period) -> Duration| {
            let cost = |period| time(period).as_nanos().max(1) as f64 / period.bytes.max(1) as f64;
            let ratio = cost(paused) / cost(unpaused);
            ratio.ln().clamp(-MAX_CHANGE, MAX_CHANGE)
        };
        let can_lose_throughput = paused.closed_loop_waits > 0
            && paused.responses * SMALL_BATCH_DIVISOR > paused.waits * in_flight;
        Self {
            cpu: change_per_byte(|period| period.cpu),
            throughput: match can_lose_throughput {
                true => -change_per_byte(|period| period.wall),
                false => 0.0,
            },
        }
    }

    fn favours_pause(self) -> bool {
        self.cpu <= 0.0 && self.throughput >= -MAX_THROUGHPUT_LOSS
    }
}

/// The stages of one trial, in order. The last two use the opposite choice, and hold the period of the current choice.
#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    Gap,
    Current,
    Settling(Period),
    Opposite(Period),
}

/// Starts with pauses, which suit most loads.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Trials {
    stage: Stage,
    period: Period,
    period_start: Option<Clocks>,
    /// The length of the gap before the next trial.
    gap_rounds: u64,
    /// The mean effect of recent trials. It determines the current choice.
    estimate: Effect,
    /// Number of trials in `estimate`, at most `SMOOTHING`.
    count: u32,
}

impl Trials {
    pub(super) fn on_response(&mut self) {
        self.period.responses += 1;
    }

    pub(super) fn on_read(&mut self, bytes: u64) {
        self.period.bytes += bytes;
    }

    /// Called before each wait that may have a pause. `read_clocks` makes a system call, so it is called only between stages.
    pub(super) fn should_pause(
        &mut self,
        in_flight: u64,
        is_closed_loop: bool,
        read_clocks: impl FnOnce() -> Clocks,
    ) -> bool {
        let rounds = match self.stage {
            Stage::Gap => SETTLING_ROUNDS + self.gap_rounds,
            Stage::Settling(_) => SETTLING_ROUNDS,
            Stage::Current | Stage::Opposite(_) => MEASURED_ROUNDS,
        };
        if self.period.responses >= rounds * in_flight.max(MIN_ROUND_RESPONSES)
            || self.period.waits >= rounds * MAX_ROUND_WAITS
        {
            self.end_stage(read_clocks(), in_flight);
        }
        self.period.waits += 1;
        self.period.closed_loop_waits += u64::from(is_closed_loop);
        match self.stage {
            Stage::Gap | Stage::Current => self.estimate.favours_pause(),
            Stage::Settling(_) | Stage::Opposite(_) => !self.estimate.favours_pause(),
        }
    }

    #[cold]
    fn end_stage(&mut self, now: Clocks, in_flight: u64) {
        let start = self.period_start.replace(now).unwrap_or(now);
        let period = Period {
            wall: now.wall.saturating_sub(start.wall),
            cpu: now.cpu.saturating_sub(start.cpu),
            ..mem::take(&mut self.period)
        };
        self.stage = match self.stage {
            Stage::Gap => Stage::Current,
            Stage::Current => Stage::Settling(period),
            Stage::Settling(current) => Stage::Opposite(current),
            Stage::Opposite(current) if !current.is_comparable_with(period) => {
                self.gap_rounds = MIN_GAP_ROUNDS;
                Stage::Gap
            }
            Stage::Opposite(current) => {
                self.add_trial(match self.estimate.favours_pause() {
                    true => Effect::measure(current, period, in_flight),
                    false => Effect::measure(period, current, in_flight),
                });
                Stage::Gap
            }
        };
    }

    fn add_trial(&mut self, effect: Effect) {
        self.gap_rounds = match effect.favours_pause() == self.estimate.favours_pause() {
            true => (self.gap_rounds * 8).clamp(MIN_GAP_ROUNDS, MAX_GAP_ROUNDS),
            false => 0,
        };
        self.count = SMOOTHING.min(self.count + 1);
        let (estimate, weight) = (&mut self.estimate, f64::from(self.count).recip());
        estimate.cpu += (effect.cpu - estimate.cpu) * weight;
        estimate.throughput += (effect.throughput - estimate.throughput) * weight;
    }
}

#[cfg(test)]
mod tests;
