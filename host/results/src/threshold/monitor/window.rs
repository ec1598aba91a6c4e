//! A sliding window over the measurements of one target, in bounded memory.

use std::{collections::VecDeque, time::Duration};

use kperf_engine::phase_result::{Counters, Series};

/// A window that has more intervals than this stores them merged, and slides by that fraction of its length.
const MAX_SLICES: u32 = 60;

/// The measurements of consecutive intervals.
#[derive(Clone, Debug)]
pub(super) struct Slice {
    pub(super) start: Duration,
    pub(super) end: Duration,
    /// The part of the time from `start` to `end` that a rate refers to.
    pub(super) length: Duration,
    /// The part that counts towards the length of a window; see [`IntervalTiming::span`](super::timeline::IntervalTiming::span).
    pub(super) span: Duration,
    /// The number of phases that start in the slice.
    pub(super) phase_starts: u32,
    /// The longest delay of the load generator.
    pub(super) pause: Duration,
    /// True if the slice ended during such a delay.
    pub(super) ends_in_pause: bool,
    /// The requests or bytes that are missing only because of the ramp-up of a workflow.
    pub(super) not_yet_due: f64,
    /// True if more may be missing, because the phase ended before the workflow showed its full rate.
    pub(super) lacks_reference: bool,
    /// See [`IntervalTiming::follows_backlog`](super::timeline::IntervalTiming::follows_backlog).
    pub(super) follows_backlog: bool,
    /// True if requests of the target were in flight at the end.
    pub(super) ends_with_requests: bool,
    pub(super) series: Series,
    /// The counters of the whole load.
    pub(super) counters: Counters,
}

impl Slice {
    pub(super) fn includes_ramp_up(&self) -> bool {
        self.not_yet_due > 0.0 || self.lacks_reference
    }

    pub(super) fn append(&mut self, next: &Self) {
        self.end = next.end;
        self.length = self.length.saturating_add(next.length);
        self.span = self.span.saturating_add(next.span);
        self.phase_starts += next.phase_starts;
        self.pause = self.pause.max(next.pause);
        self.ends_in_pause = next.ends_in_pause;
        self.ends_with_requests = next.ends_with_requests;
        self.not_yet_due += next.not_yet_due;
        self.lacks_reference |= next.lacks_reference;
        self.series.merge(&next.series);
        for (name, count) in &next.counters {
            let sum = self.counters.entry(name).or_default();
            *sum = sum.saturating_add(*count);
        }
    }
}

/// How a window is cut if whole slices do not add up to its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rounding {
    /// The window may be shorter than its length.
    Down,
    /// The window may be longer than its length.
    Up,
}

#[derive(Clone, Debug)]
pub(super) struct Window {
    /// `None` for a window that holds the whole run.
    length: Option<Duration>,
    rounding: Rounding,
    slices: VecDeque<Slice>,
    is_full: bool,
}

impl Window {
    pub(super) fn new(length: Option<Duration>, rounding: Rounding) -> Self {
        Self {
            length,
            rounding,
            slices: VecDeque::new(),
            is_full: false,
        }
    }

    /// Adds a slice, and drops the expired ones. Lengths within `tolerance` count as equal.
    pub(super) fn push(&mut self, slice: Slice, tolerance: Duration) {
        let min_slice = self
            .length
            .map_or(Duration::MAX, |length| length / MAX_SLICES);
        let is_too_short = |last: &Slice| last.span < min_slice.saturating_sub(tolerance);
        let adds_no_time = slice.span <= tolerance;
        match self.slices.back_mut() {
            Some(last) if is_too_short(last) || adds_no_time => {
                last.append(&slice);
            }
            _ => self.slices.push_back(slice),
        }
        let Some(length) = self.length else {
            return;
        };
        let spans = self.slices.iter().map(|slice| slice.span);
        let mut total = spans.fold(Duration::ZERO, Duration::saturating_add);
        let min_total = length.saturating_sub(tolerance);
        self.is_full |= total >= min_total;
        while let Some(oldest) = self.slices.front().filter(|_| self.slices.len() > 1) {
            let rest = total.saturating_sub(oldest.span);
            let has_expired = match self.rounding {
                Rounding::Down => total > length.saturating_add(tolerance),
                Rounding::Up => rest >= min_total,
            };
            if !has_expired {
                break;
            }
            total = rest;
            self.slices.pop_front();
        }
    }

    pub(super) fn clear_pauses(&mut self) {
        for slice in &mut self.slices {
            slice.pause = Duration::ZERO;
        }
    }

    /// True once the window has reached its length.
    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    pub(super) fn sum(&self) -> Option<Slice> {
        let mut slices = self.slices.iter();
        let mut sum = slices.next()?.clone();
        slices.for_each(|slice| sum.append(slice));
        Some(sum)
    }

    #[cfg(test)]
    pub(super) fn slice_count(&self) -> usize {
        self.slices.len()
    }
}
