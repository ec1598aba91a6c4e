//! Finds the period in which the population of a flow is steady. Times are seconds since the Unix epoch.
//!
//! The *population* is the objects that were created and are not yet gone. It includes the objects that wait for the controller,
//! and those that the benchmark has given up on, because the controller holds them all.

use kperf_results::statistics::trend::Trend;
use run_result::time_series::{OBJECT_RATE, OBJECTS, Point, Timeline};

/// A figure per 1,000 objects would extrapolate too far from fewer objects.
const MIN_FINISHED: f64 = 200.0;
/// The period starts when the population has reached this share of its later size.
const SETTLED_SHARE: f64 = 0.98;
/// A population that is further from its usual size, in standard deviations of random arrivals, shows a stall.
const MAX_DEVIATIONS: f64 = 4.0;
/// The population must not drift significantly by more than this share of the finished objects.
const MAX_SIGNIFICANT_DRIFT: f64 = 0.01;
/// A noisy population, as with random arrivals, may drift by up to this share.
const MAX_DRIFT: f64 = 0.05;

#[derive(Clone, Copy, Debug)]
struct Totals {
    at: f64,
    /// Negative until as many objects have finished as existed after the warm-up.
    finished: f64,
    population: f64,
    /// A stall interrupts the period, but does not end it.
    is_usual: bool,
}

#[derive(Debug)]
pub(super) struct SteadyPeriod(Vec<Totals>);

impl SteadyPeriod {
    /// Returns `None` unless the timeline has exactly one flow, in which enough objects finish while the population is steady.
    pub(super) fn find(timeline: &Timeline) -> Option<Self> {
        // Batches have no series of the existing objects.
        let existing = points(timeline, OBJECTS, "existing")?;
        let rates = |state| points(timeline, OBJECT_RATE, state);
        Self::from_series(existing, rates("created")?, rates("gone")?)
    }

    /// The points of both rates cover the same times. The rates lack the objects of a warm-up, and `existing` lacks those that
    /// the benchmark has given up on.
    fn from_series(existing: &[Point], created: &[Point], gone: &[Point]) -> Option<Self> {
        // The arrivals end within the last point that has any.
        let end = created.iter().rposition(|point| point.mean > 0.0)?;
        let (mut arrived, mut remaining, mut totals) = (0.0, 0.0, Vec::new());
        for (created, gone) in created[..end].iter().zip(gone) {
            let seconds = gone.end - gone.start;
            arrived += created.mean * seconds;
            remaining += (created.mean - gone.mean) * seconds;
            let sampled = existing.iter().find(|point| point.end >= gone.end);
            let population = sampled.map_or(remaining, |point| point.mean.max(remaining));
            totals.push(Totals {
                at: gone.end,
                finished: arrived - population,
                population,
                is_usual: true,
            });
        }
        let later = totals[totals.len() / 2..].iter();
        let mut sizes = Vec::from_iter(later.map(|totals| totals.population));
        sizes.sort_by(f64::total_cmp);
        let median = *sizes.get(sizes.len() / 2)?;
        let max_deviation = MAX_DEVIATIONS * median.max(1.0).sqrt();
        for totals in &mut totals {
            totals.is_usual = (totals.population - median).abs() <= max_deviation;
        }
        let start =
            (totals.iter()).position(|totals| totals.population >= SETTLED_SHARE * median)?;
        let period = Self(totals.split_off(start));
        period.is_steady().then_some(period)
    }

    fn is_steady(&self) -> bool {
        let usual = self.0.iter().filter(|totals| totals.is_usual);
        let samples = Vec::from_iter(usual.map(|now| (now.finished, now.population)));
        let (Some(drift), [(first, _), .., (last, _)]) = (Trend::fit(&samples), &samples[..])
        else {
            return false;
        };
        last - first >= MIN_FINISHED
            && drift.slope.abs() <= MAX_DRIFT
            && drift.low <= MAX_SIGNIFICANT_DRIFT
            && drift.high >= -MAX_SIGNIFICANT_DRIFT
    }

    /// Returns the number of finished objects at a time, or `None` outside the period and during a stall.
    pub(super) fn finished_by(&self, at: f64) -> Option<f64> {
        let next = self.0.partition_point(|totals| totals.at < at);
        let (before, after) = (self.0.get(next.checked_sub(1)?)?, self.0.get(next)?);
        let share = (at - before.at) / (after.at - before.at);
        let finished = before.finished + share * (after.finished - before.finished);
        (before.is_usual && after.is_usual).then_some(finished)
    }
}

/// Returns `None` if several series match, as in a search.
fn points<'a>(timeline: &'a Timeline, name: &str, state: &str) -> Option<&'a [Point]> {
    let mut matches = timeline.series.iter().filter(|series| {
        series.name == name && series.labels.get("state").is_some_and(|own| own == state)
    });
    let first = matches.next()?;
    matches.next().is_none().then_some(first.points.as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Objects arrive at 20/s for `duration` seconds. From `lifetime` on, `capacity` objects finish per second.
    fn steady_seconds(duration: u32, lifetime: u32, capacity: f64) -> Option<(f64, f64)> {
        let points = |seconds: std::ops::Range<u32>, rate: f64| {
            Vec::from_iter((0..duration + lifetime).map(|second| {
                let value = if seconds.contains(&second) { rate } else { 0.0 };
                Point::new(f64::from(second), f64::from(second + 1), value)
            }))
        };
        let created = points(0..duration, 20.0);
        let period =
            SteadyPeriod::from_series(&[], &created, &points(lifetime..u32::MAX, capacity))?;
        Some((period.0.first()?.at, period.0.last()?.at))
    }

    #[test]
    fn period_excludes_the_ramp_up_and_the_drain() {
        assert_eq!(steady_seconds(120, 2, 20.0), Some((2.0, 119.0)));
        assert_eq!(steady_seconds(120, 60, 20.0), Some((59.0, 119.0)));
    }

    #[test]
    fn warm_up_makes_the_first_lifetime_steady() {
        let constant = |value| {
            let point = |second| Point::new(f64::from(second), f64::from(second + 1), value);
            Vec::from_iter((0..60).map(point))
        };
        let period = SteadyPeriod::from_series(&constant(1200.0), &constant(20.0), &constant(0.0));
        let finished = |at| period.as_ref().unwrap().finished_by(at).unwrap();
        assert_eq!((finished(52.0) - finished(2.0)).round() as u32, 1000);
    }

    #[test]
    fn stall_only_interrupts_the_period() {
        let points = |rate: fn(u32) -> f64| {
            let point = |second| Point::new(f64::from(second), f64::from(second + 1), rate(second));
            Vec::from_iter((0..20).map(point))
        };
        let gone = points(|second| match second {
            0 | 15 | 16 => 0.0,
            17 => 60.0,
            _ => 20.0,
        });
        let period = SteadyPeriod::from_series(&[], &points(|_| 20.0), &gone).unwrap();
        let finished = [10.0, 16.5, 18.5].map(|at| period.finished_by(at));
        assert_eq!(finished, [Some(180.0), None, Some(350.0)]);
    }

    #[test]
    fn short_or_overloaded_flow_has_no_steady_period() {
        for (duration, lifetime, capacity) in [
            (10, 2, 20.0),
            (120, 115, 20.0),
            (120, 200, 20.0),
            (120, 2, 19.5),
            (120, 2, 10.0),
        ] {
            let period = steady_seconds(duration, lifetime, capacity);
            assert_eq!(period, None, "{duration} s, {lifetime} s, {capacity}/s");
        }
    }
}
