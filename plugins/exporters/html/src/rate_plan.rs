//! The planned rate of a phase with stages, from the phase's settings.

use kperf_sdk::report::{Interval, Phase};

use crate::stalls::Span;

/// A rate that changes linearly in each segment. Times are seconds since the start of the phase.
pub(crate) struct RatePlan {
    start_unix_us: u64,
    segments: Vec<Segment>,
}

/// A stage that is not a jump. The rates are those of all runners together.
struct Segment {
    span: Span,
    start_rate: f64,
    end_rate: f64,
}

impl RatePlan {
    /// Parses the setting `stages`, such as `30s:500,120s:500`. Returns `None` if the phase has no valid stages.
    pub(crate) fn from_phase(phase: &Phase) -> Option<Self> {
        let parse = |text: &str| {
            text.parse()
                .ok()
                .filter(|number: &f64| number.is_finite() && *number >= 0.0)
        };
        let runners = phase.setting("runners").map_or(Some(1.0), parse)?;
        let (mut start, mut start_rate) = (0.0, 0.0);
        let mut segments = Vec::new();
        for stage in phase.setting("stages")?.split(',') {
            let (seconds, rate) = stage.split_once("s:")?;
            let (end, end_rate) = (start + parse(seconds)?, parse(rate)? * runners);
            if end > start {
                let span = Span { start, end };
                segments.push(Segment {
                    span,
                    start_rate,
                    end_rate,
                });
            }
            (start, start_rate) = (end, end_rate);
        }
        Some(Self {
            start_unix_us: phase.start_unix_us,
            segments,
        })
    }

    /// The time range of an interval of the phase.
    pub(crate) fn span_of(&self, interval: &Interval) -> Span {
        let start = interval.start_unix_us.saturating_sub(self.start_unix_us) as f64 / 1e6;
        let end = start + interval.length_ns as f64 / 1e9;
        Span { start, end }
    }

    /// The number of arrivals that are planned in `span`.
    pub(crate) fn count_in(&self, span: Span) -> f64 {
        let counts = self.segments.iter().map(|segment| {
            let overlap = Span {
                start: span.start.max(segment.span.start),
                end: span.end.min(segment.span.end),
            };
            let progress = (overlap.midpoint() - segment.span.start) / segment.span.seconds();
            let mean_rate = segment.start_rate + (segment.end_rate - segment.start_rate) * progress;
            mean_rate * overlap.seconds().max(0.0)
        });
        counts.sum()
    }

    pub(crate) fn seconds(&self) -> f64 {
        self.segments.last().map_or(0.0, |last| last.span.end)
    }

    /// The highest rate, and the last time at which it is planned.
    pub(crate) fn peak(&self) -> (f64, f64) {
        let corners = self.segments.iter().flat_map(|segment| {
            [
                (segment.start_rate, segment.span.start),
                (segment.end_rate, segment.span.end),
            ]
        });
        corners
            .max_by(|(a, _), (b, _)| a.total_cmp(b))
            .unwrap_or_default()
    }
}
