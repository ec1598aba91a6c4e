//! When the objects of a measurement arrive, and to which class each belongs.

use std::{fmt, time::Duration};

use kperf_formats::stages::{Stage, Stages};
use kperf_sdk::benchmark::prelude::*;

use crate::{
    file::{Arrivals, Clients, DEFAULT_COUNT, DEFAULT_RATE, MAX_OBJECTS, MAX_RATE, OperatorFile},
    mode::Mode,
};

/// The concurrency without a rate limit.
pub(crate) const UNPACED_IN_FLIGHT: u32 = 50;
/// With a rate, the concurrency limit is that of this many seconds, within these bounds.
const IN_FLIGHT_SECONDS: f64 = 0.5;
const IN_FLIGHT_BOUNDS: (f64, f64) = (200.0, 5000.0);

#[derive(Clone, Debug)]
pub(crate) enum Pace {
    /// A closed loop.
    Unlimited,
    Constant(f64),
    Staged(Stages),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Length {
    Count(u64),
    Nanos(u64),
}

/// The arrivals of one measurement.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) pace: Pace,
    pub(crate) length: Length,
    pub(crate) is_poisson: bool,
    pub(crate) clients: Option<u32>,
    pub(crate) warm_up_ns: u64,
}

impl Plan {
    pub(crate) fn from_file(file: &OperatorFile) -> Result<Self, Failure> {
        let invalid = |key, message| Err(Failure::invalid_config(key, message));
        let has_no_default_rate = file.stages.is_some() || file.client.is_some();
        let rate = file.rate.unwrap_or(if has_no_default_rate {
            0.0
        } else {
            DEFAULT_RATE
        });
        check_rate("rate", rate)?;
        let constant = if rate > 0.0 {
            Pace::Constant(rate)
        } else {
            Pace::Unlimited
        };
        let (pace, length) = match (&file.stages, &file.duration, file.count) {
            (Some(_), Some(_), _) => {
                return invalid(
                    "duration",
                    "cannot be combined with `stages`, which determine the duration; remove one of them",
                );
            }
            (Some(_), _, Some(_)) | (_, Some(_), Some(_)) => {
                return invalid(
                    "count",
                    "cannot be combined with `duration` or `stages`, which determine the number of objects; remove it, or pass `--set count=null`",
                );
            }
            (None, Some(duration), None) => (
                constant,
                Length::Nanos(duration.to_positive_ns("duration")?),
            ),
            (None, None, count) => (constant, Length::Count(count.unwrap_or(DEFAULT_COUNT))),
            (Some(written), None, None) => {
                let mut stages = vec![Stage {
                    duration: Duration::ZERO,
                    rate_per_sec: rate,
                }];
                for (index, stage) in written.iter().enumerate() {
                    let ns = stage.duration.to_ns(&format!("stages[{index}].duration"))?;
                    check_rate(&format!("stages[{index}].rate"), stage.rate)?;
                    stages.push(Stage {
                        duration: Duration::from_nanos(ns),
                        rate_per_sec: stage.rate,
                    });
                }
                let stages = Stages::new(stages);
                // The first object arrives when the integral of the rate reaches 0.5.
                if stages.count_by(stages.duration()) <= 0.5 {
                    return invalid(
                        "stages",
                        "no object would be created; raise the `rate` or the `duration` of a stage",
                    );
                }
                let Ok(ns) = u64::try_from(stages.duration().as_nanos()) else {
                    return invalid("stages", "the stages last for centuries; shorten them");
                };
                let length = Length::Nanos(ns);
                (Pace::Staged(stages), length)
            }
        };
        Ok(Self {
            pace,
            length,
            is_poisson: file.arrivals == Some(Arrivals::Poisson),
            clients: match file.client {
                Some(Clients::Count(count @ 1..)) => Some(count),
                _ => None,
            },
            warm_up_ns: file
                .warm_up
                .as_ref()
                .map_or(Ok(0), |duration| duration.to_ns("warmUp"))?,
        })
    }

    /// Makes the checks that a search does not need, because it sets the rate and the length itself.
    pub(crate) fn check(&self, mode: Mode) -> Result<(), Failure> {
        if self.is_poisson && matches!(self.pace, Pace::Unlimited) {
            return Err(Failure::invalid_config(
                "arrivals",
                "requires a `rate` above 0, or `stages`",
            ));
        }
        let key = if matches!(self.pace, Pace::Staged(_)) {
            "stages"
        } else {
            "duration"
        };
        for (key, length) in [
            (key, self.length),
            ("warmUp", Length::Nanos(self.warm_up_ns)),
        ] {
            if self.expected_count(length) > mode.max_arrivals() {
                let message = format!(
                    "a batch has at most {MAX_OBJECTS} objects; create fewer, or set `lifetime`"
                );
                return Err(Failure::invalid_config(key, message));
            }
        }
        Ok(())
    }

    /// Returns the mean number of arrivals, or 0 if it depends on the server.
    pub(crate) fn expected_count(&self, length: Length) -> u64 {
        match (length, &self.pace) {
            (Length::Count(count), _) => count,
            (Length::Nanos(_), Pace::Unlimited) => 0,
            // Subtracting 1e-6 keeps a floating-point error from adding an object.
            (Length::Nanos(ns), Pace::Constant(rate)) => {
                (rate * ns as f64 / 1e9 - 1e-6).ceil() as u64
            }
            // Objects arrive when the integral of the rate reaches 0.5, 1.5 and so on.
            (Length::Nanos(ns), Pace::Staged(stages)) => {
                (stages.count_by(Duration::from_nanos(ns)) - 0.5).ceil() as u64
            }
        }
    }

    /// Estimates the highest number of arrivals within any period of this length. Returns 0 if the plan has no duration.
    pub(crate) fn peak_count(&self, period_ns: u64) -> u64 {
        const SAMPLES: u64 = 1000;
        let Length::Nanos(duration_ns) = self.length else {
            return 0;
        };
        let count_by = |ns| self.expected_count(Length::Nanos(ns));
        (1..=SAMPLES)
            .map(|sample| duration_ns / SAMPLES * sample)
            .map(|end_ns| {
                count_by(end_ns).saturating_sub(count_by(end_ns.saturating_sub(period_ns)))
            })
            .fold(0, u64::max)
    }

    /// The rate of the updates and deletes of a batch; 0 for no limit.
    pub(crate) fn peak_rate(&self) -> f64 {
        match &self.pace {
            Pace::Unlimited => 0.0,
            Pace::Constant(rate) => *rate,
            Pace::Staged(stages) => stages.peak_rate(),
        }
    }

    /// The rate, if the creates are evenly spaced.
    pub(crate) fn uniform_rate(&self) -> Option<f64> {
        match self.pace {
            Pace::Constant(rate) if !self.is_poisson => Some(rate),
            _ => None,
        }
    }

    /// The limit on concurrent requests that suits the rate.
    pub(crate) fn default_in_flight(&self) -> u32 {
        let (min, max) = IN_FLIGHT_BOUNDS;
        match self.pace {
            Pace::Unlimited => UNPACED_IN_FLIGHT,
            _ => (self.peak_rate() * IN_FLIGHT_SECONDS).clamp(min, max) as u32,
        }
    }

    pub(crate) fn clients(&self) -> u32 {
        self.clients.unwrap_or_else(|| self.default_in_flight())
    }
}

fn check_rate(key: &str, rate: f64) -> Result<(), Failure> {
    if rate > MAX_RATE {
        let message = format!(
            "exceeds the limit of {MAX_RATE} objects per second; for no rate limit, set `rate: 0`"
        );
        return Err(Failure::invalid_config(key, message));
    }
    Ok(())
}

/// For example `100 objects at 10 per second`.
impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.length {
            Length::Count(count) => write!(f, "{}", kperf_text::count(count, "object")),
            Length::Nanos(ns) => write!(f, "objects for {}", kperf_text::time(ns)),
        }?;
        match (&self.pace, self.clients) {
            (Pace::Unlimited, None) => write!(f, " without a rate limit"),
            (Pace::Unlimited, Some(clients)) => write!(f, ", {clients} at once"),
            (Pace::Constant(rate), _) => write!(f, " at {rate} per second"),
            (Pace::Staged(stages), _) => write!(f, " at up to {} per second", stages.peak_rate()),
        }?;
        if self.is_poisson {
            write!(f, " with Poisson arrivals")?;
        }
        if self.warm_up_ns > 0 {
            write!(
                f,
                " after a warm-up of {}",
                kperf_text::time(self.warm_up_ns)
            )?;
        }
        Ok(())
    }
}

/// The progress through a [`Plan`], or through its warm-up. Times are relative to its start.
pub(crate) struct Schedule {
    pub(crate) plan: Plan,
    pub(crate) length: Length,
    seed: u64,
    /// The number of arrivals so far.
    pub(crate) count: u64,
    /// The next arrival is due when the integral of the rate reaches this value.
    position: f64,
}

impl Schedule {
    pub(crate) fn new(plan: &Plan, length: Length, seed: u64) -> Self {
        let mut schedule = Self {
            plan: plan.clone(),
            length,
            seed,
            count: 0,
            position: 0.0,
        };
        schedule.position = match plan.pace {
            _ if plan.is_poisson => schedule.gap(),
            // As in a load, the number of arrivals up to any time is the rounded integral.
            Pace::Staged(_) => 0.5,
            _ => 0.0,
        };
        schedule
    }

    /// The distance in `position` to the next arrival: 1, or for Poisson arrivals exponentially distributed with a mean of 1.
    fn gap(&self) -> f64 {
        const RANGE: u64 = 1 << 53;
        if !self.plan.is_poisson {
            return 1.0;
        }
        let uniform =
            kperf_variables::random(self.seed, self.count, 0, RANGE) as f64 / RANGE as f64;
        -(1.0 - uniform).ln()
    }

    /// Returns when the next object is due, or `None` after the last. In a closed loop, an object is due at once.
    pub(crate) fn next_ns(&self, elapsed_ns: u64) -> Option<u64> {
        let at_ns = match &self.plan.pace {
            Pace::Unlimited => elapsed_ns,
            Pace::Constant(rate) => (self.position * 1e9 / rate).round() as u64,
            Pace::Staged(stages) => stages.time_of_ns(self.position)?,
        };
        let is_planned = match self.length {
            Length::Count(count) => self.count < count,
            Length::Nanos(ns) => at_ns < ns,
        };
        is_planned.then_some(at_ns)
    }

    pub(crate) fn advance(&mut self) {
        self.count += 1;
        self.position += self.gap();
    }

    /// True once the duration has ended.
    pub(crate) fn is_over(&self, elapsed_ns: u64) -> bool {
        matches!(self.length, Length::Nanos(ns) if elapsed_ns >= ns)
    }

    /// Returns the number of arrivals from the next one on. For Poisson arrivals, it is the expected number.
    pub(crate) fn remaining(&self) -> u64 {
        let planned = self.plan.expected_count(self.length);
        planned.saturating_sub(self.position as u64).max(1)
    }

    /// The mean rate of the arrivals so far, which Poisson arrivals make differ from the planned rate.
    pub(crate) fn offered_rate(&self) -> f64 {
        self.plan.peak_rate() * self.count as f64 / self.position.max(1.0)
    }
}

/// Interleaves the classes by smooth weighted round robin, so every stretch of arrivals has nearly the planned mix.
pub(crate) struct Mix {
    shares: Vec<i64>,
    credits: Vec<i64>,
}

impl Mix {
    pub(crate) fn new(shares: impl IntoIterator<Item = u32>) -> Self {
        let shares = Vec::from_iter(shares.into_iter().map(i64::from));
        Self {
            credits: vec![0; shares.len()],
            shares,
        }
    }

    pub(crate) fn next_class(&mut self) -> usize {
        for (credit, shares) in self.credits.iter_mut().zip(&self.shares) {
            *credit += shares;
        }
        let selected = self
            .credits
            .iter()
            .enumerate()
            .min_by_key(|(_, credit)| -**credit);
        let class = selected.map_or(0, |(class, _)| class);
        self.credits[class] -= self.shares.iter().sum::<i64>();
        class
    }

    /// The fraction of the arrivals that belong to a class.
    pub(crate) fn ratio(&self, class: usize) -> f64 {
        self.shares[class] as f64 / self.shares.iter().sum::<i64>() as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrivals_ms(keys: &Value) -> Vec<u64> {
        let mut file = keys.clone();
        file["operator"] = json!("test");
        let plan = Plan::from_file(&serde_json::from_value(file).unwrap()).unwrap();
        let mut schedule = Schedule::new(&plan, plan.length, 1);
        let mut times = Vec::new();
        while let Some(ns) = schedule.next_ns(0) {
            times.push(ns / 1_000_000);
            schedule.advance();
        }
        assert!(
            plan.is_poisson || times.len() as u64 == plan.expected_count(plan.length),
            "{keys}"
        );
        times
    }

    #[test]
    fn arrivals_follow_the_rate_and_the_stages() {
        assert_eq!(arrivals_ms(&json!({"count": 3})), [0, 100, 200]);
        assert_eq!(
            arrivals_ms(&json!({"rate": 0.1, "duration": "30s"})),
            [0, 10_000, 20_000]
        );
        // The integral of the ramp is t².
        assert_eq!(
            arrivals_ms(&json!({"stages": [{"duration": 2, "rate": 4}]})),
            [707, 1224, 1581, 1870]
        );
    }

    #[test]
    fn poisson_gaps_are_exponential() {
        let times = arrivals_ms(&json!({"rate": 10, "duration": 1000, "arrivals": "poisson"}));
        assert!((9700..10_300).contains(&times.len()), "{}", times.len());
        // A fraction of 1/e exceeds the mean.
        let long_gaps = times
            .windows(2)
            .filter(|pair| pair[1] - pair[0] > 100)
            .count();
        assert!((3500..3850).contains(&long_gaps), "{long_gaps}");
    }

    #[test]
    fn classes_are_interleaved_by_their_shares() {
        let order = |shares: &[u32], count| {
            let mut mix = Mix::new(shares.iter().copied());
            Vec::from_iter((0..count).map(|_| mix.next_class()))
        };
        assert_eq!(order(&[1, 1], 4), [0, 1, 0, 1]);
        assert_eq!(order(&[7, 2, 1], 10), [0, 0, 1, 0, 0, 2, 0, 0, 1, 0]);
    }
}
