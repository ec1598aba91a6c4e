//! A number of objects over time, such as the backlog.

use run_result::time_series::{Point, TimeSeries};

/// The initial resolution of the history, in seconds.
const MIN_POINT_SECONDS: f64 = 0.05;

/// Times are seconds since the start of the run.
#[derive(Default)]
pub(crate) struct Gauge {
    pub(crate) value: u64,
    pub(crate) peak: u64,
    history: TimeSeries,
    current: Option<OpenPoint>,
}

/// The period since the last point of the history.
struct OpenPoint {
    start: f64,
    end: f64,
    integral: f64,
}

impl OpenPoint {
    fn new(now: f64) -> Self {
        Self {
            start: now,
            end: now,
            integral: 0.0,
        }
    }
}

impl Gauge {
    /// Records that the value has held since the previous call.
    pub(crate) fn advance(&mut self, now: f64) {
        self.peak = self.peak.max(self.value);
        let point = self.current.get_or_insert(OpenPoint::new(now));
        point.integral += self.value as f64 * (now - point.end);
        point.end = now;
        if now - point.start >= MIN_POINT_SECONDS {
            self.history.push(Point::new(
                point.start,
                now,
                point.integral / (now - point.start),
            ));
            *point = OpenPoint::new(now);
        }
    }

    pub(crate) fn mean(&self, start: f64, end: f64) -> f64 {
        let (mut integral, mut seconds) = (0.0, 0.0);
        for point in &self.history.points {
            let overlap = (point.end.min(end) - point.start.max(start)).max(0.0);
            integral += point.mean * overlap;
            seconds += overlap;
        }
        if seconds > 0.0 {
            integral / seconds
        } else {
            self.value as f64
        }
    }

    /// Returns the change per second from the third to the last quarter of a period. The first half lets the value settle.
    pub(crate) fn growth(&self, start: f64, end: f64) -> f64 {
        let quarter = (end - start) / 4.0;
        let change = self.mean(end - quarter, end) - self.mean(end - 2.0 * quarter, end - quarter);
        if quarter > 0.0 { change / quarter } else { 0.0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_ignores_a_value_that_has_settled() {
        for (limit, expected) in [(40, 0.0), (u64::MAX, 1.0)] {
            let mut gauge = Gauge::default();
            for tick in 0..=10_000 {
                gauge.value = limit.min(tick / 100);
                gauge.advance(tick as f64 / 100.0);
            }
            assert!(
                (gauge.growth(0.0, 100.0) - expected).abs() < 0.01,
                "{}",
                gauge.growth(0.0, 100.0)
            );
        }
    }
}
