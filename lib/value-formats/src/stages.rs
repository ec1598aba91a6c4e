//! A rate that changes linearly over time. The integral of the rate is the number of planned arrivals, and the inverse
//! of the integral gives their times. Both have a closed form within a stage.

use std::{fmt, sync::Arc, time::Duration};

/// A linear ramp from the previous stage's rate, or from 0, to `rate_per_sec`. A stage without a duration is a jump.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Stage {
    pub duration: Duration,
    /// Arrivals per second over all shards at the end of the stage; finite and not negative.
    pub rate_per_sec: f64,
}

/// The stages of a phase. The rate is 0 after the last stage.
#[derive(Clone, Debug, PartialEq)]
pub struct Stages {
    segments: Arc<[Segment]>,
}

/// A stage with its position in the phase.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Segment {
    stage: Stage,
    start_ns: u64,
    end_ns: u64,
    start_rate: f64,
    /// The integral of the rate up to `start_ns`.
    start_count: f64,
    /// The integral of the rate up to `end_ns`.
    end_count: f64,
}

impl Segment {
    /// The change of the rate per second. Not defined for a jump.
    fn slope(&self) -> f64 {
        (self.stage.rate_per_sec - self.start_rate) / self.stage.duration.as_secs_f64()
    }
}

impl Stages {
    #[must_use]
    pub fn new(stages: impl IntoIterator<Item = Stage>) -> Self {
        let (mut start_ns, mut start_rate, mut start_count) = (0_u64, 0.0, 0.0);
        let segments = stages.into_iter().map(|stage| {
            let mean_rate = f64::midpoint(start_rate, stage.rate_per_sec);
            let segment = Segment {
                stage,
                start_ns,
                end_ns: start_ns.saturating_add(as_ns(stage.duration)),
                start_rate,
                start_count,
                end_count: start_count + mean_rate * stage.duration.as_secs_f64(),
            };
            (start_ns, start_rate, start_count) =
                (segment.end_ns, stage.rate_per_sec, segment.end_count);
            segment
        });
        Self {
            segments: segments.collect(),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Stage> + '_ {
        self.segments.iter().map(|segment| segment.stage)
    }

    #[must_use]
    pub fn duration(&self) -> Duration {
        Duration::from_nanos(self.segments.last().map_or(0, |last| last.end_ns))
    }

    /// The highest rate at any time.
    #[must_use]
    pub fn peak_rate(&self) -> f64 {
        self.segments
            .iter()
            .filter(|segment| !segment.stage.duration.is_zero())
            .map(|segment| segment.start_rate.max(segment.stage.rate_per_sec))
            .fold(0.0, f64::max)
    }

    /// The integral of the rate over the first `elapsed` of the phase.
    #[must_use]
    pub fn count_by(&self, elapsed: Duration) -> f64 {
        let elapsed_ns = as_ns(elapsed);
        let index = self
            .segments
            .partition_point(|segment| segment.end_ns <= elapsed_ns);
        let Some(segment) = self.segments.get(index) else {
            return self.segments.last().map_or(0.0, |last| last.end_count);
        };
        let seconds = (elapsed_ns - segment.start_ns) as f64 / 1e9;
        segment.start_count + (segment.start_rate + segment.slope() * seconds / 2.0) * seconds
    }

    /// The time at which the integral of the rate exceeds `count`, or `None` if the stages end before.
    pub fn time_of_ns(&self, count: f64) -> Option<u64> {
        // This skips jumps and pauses, in which the integral does not grow.
        let index = self
            .segments
            .partition_point(|segment| segment.end_count <= count);
        let segment = self.segments.get(index)?;
        let (count, rate) = (count - segment.start_count, segment.start_rate);
        // Solves rate * t + slope * t² / 2 = count. This form of the quadratic formula also holds for a slope of 0.
        let reached_rate = (rate * rate + 2.0 * segment.slope() * count)
            .max(0.0)
            .sqrt();
        let seconds = if count > 0.0 {
            2.0 * count / (rate + reached_rate)
        } else {
            0.0
        };
        let time_ns = segment.start_ns.saturating_add((seconds * 1e9) as u64);
        Some(time_ns.min(segment.end_ns.saturating_sub(1)))
    }
}

fn as_ns(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Formats the stages as `DURATION:RATE` pairs with the duration in seconds, such as `30s:500,120s:500`.
impl fmt::Display for Stages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, stage) in self.iter().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            let seconds = stage.duration.as_secs_f64();
            write!(f, "{separator}{seconds}s:{}", stage.rate_per_sec)?;
        }
        Ok(())
    }
}
