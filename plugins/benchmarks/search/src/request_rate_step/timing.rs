//! Decides how long a step at a given rate lasts, and whether it is repeated.
//!
//! 1. A step lasts until its thresholds have enough samples, and for a multiple of the highest latency that they allow.
//! 2. The time limit of the search caps that duration, and the configured step length is its minimum.
//! 3. If the time limit allows it, a step with Poisson arrivals is extended, and repeated with uniform arrivals.

use thresholds::{is_on_components, is_on_ratio, parse_bound, quantile};

use super::profile::WARM_UP_SECONDS;
use crate::Config;

/// The minimum number of samples above a percentile. With fewer, the percentile is mostly noise.
const MIN_TAIL_SAMPLES: f64 = 10.0;
/// The minimum number of errors that an error ratio threshold must allow, so that a single error never fails a step.
const MIN_ALLOWED_ERRORS: f64 = 2.0;
/// The maximum duration of a step, even if its thresholds need more samples.
const MAX_STEP_SECONDS: f64 = 60.0;
/// The minimum number of steps that must fit into the user's time limit.
const MIN_STEPS: f64 = 8.0;
/// A step lasts this multiple of the highest latency that the thresholds allow. In a shorter step, more requests are in
/// flight at the end than at the midpoint even if the server keeps up.
const STEP_LATENCY_FACTOR: f64 = 2.0;
/// With this many Poisson arrivals, two standard deviations of a step's load are 5%.
const MIN_POISSON_REQUESTS: f64 = 1600.0;
/// A step with Poisson arrivals is extended and repeated only if this many such steps fit into the user's time limit.
const MIN_REPEATED_STEPS: u64 = 24;

/// The arrivals of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrivals {
    Uniform,
    /// A passing step is repeated with uniform arrivals. Whether a server keeps up depends only on the mean rate, but the
    /// queues of random arrivals can both hide and mimic an overload of several per cent.
    PoissonThenUniform,
    /// The time limit allows no repetition.
    PoissonOnly,
}

/// The step at one rate.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepPlan {
    pub(super) rate: f64,
    /// The duration of the load, and also of its repetition.
    pub(super) seconds: u64,
    pub(super) arrivals: Arrivals,
}

impl StepPlan {
    pub(super) fn requests(self) -> f64 {
        self.rate * self.seconds as f64
    }
}

/// The requirements and the limits that determine the [`StepPlan`] at each rate.
pub(super) struct StepTiming {
    /// The number of requests that the thresholds need as samples.
    min_requests: f64,
    /// The duration that the highest allowed latency needs.
    latency_seconds: f64,
    /// The configured step length, which takes precedence over `max_seconds`.
    min_seconds: u64,
    max_seconds: f64,
    is_poisson: bool,
    /// The maximum duration of a step that the time limit allows to repeat.
    max_repeated_seconds: u64,
}

impl StepTiming {
    /// `max_iteration_seconds` is the duration of an iteration at the highest latency that the thresholds allow.
    pub(super) fn new(
        config: &Config,
        thresholds: &[String],
        max_iteration_seconds: f64,
        is_poisson: bool,
    ) -> Self {
        Self {
            min_requests: min_requests(thresholds),
            latency_seconds: max_iteration_seconds * STEP_LATENCY_FACTOR,
            min_seconds: config.step_seconds,
            max_seconds: config.timeout_seconds.map_or(MAX_STEP_SECONDS, |seconds| {
                (seconds as f64 / MIN_STEPS).min(MAX_STEP_SECONDS)
            }),
            is_poisson,
            max_repeated_seconds: config.timeout_seconds.map_or(u64::MAX, |seconds| {
                // A repeated step has two loads, each with a warm-up.
                (seconds / MIN_REPEATED_STEPS / 2).saturating_sub(WARM_UP_SECONDS)
            }),
        }
    }

    pub(super) fn plan(&self, rate: f64) -> StepPlan {
        let mut seconds = self.duration(self.min_requests / rate, self.max_seconds);
        let arrivals = self.arrivals(seconds);
        if arrivals == Arrivals::PoissonThenUniform {
            let extended = self.duration(MIN_POISSON_REQUESTS / rate, self.max_seconds);
            seconds = extended.clamp(seconds, self.max_repeated_seconds);
        }
        StepPlan {
            rate,
            seconds,
            arrivals,
        }
    }

    /// Returns the duration of a step that needs `sampling_seconds` to send enough requests.
    fn duration(&self, sampling_seconds: f64, max_seconds: f64) -> u64 {
        let needed = sampling_seconds.max(self.latency_seconds);
        (needed.min(max_seconds).ceil() as u64).max(self.min_seconds)
    }

    /// Returns the arrivals of a step of this duration.
    fn arrivals(&self, seconds: u64) -> Arrivals {
        if !self.is_poisson {
            Arrivals::Uniform
        } else if seconds <= self.max_repeated_seconds {
            Arrivals::PoissonThenUniform
        } else {
            Arrivals::PoissonOnly
        }
    }

    /// The duration of a step whose rate is so high that the number of requests does not lengthen it.
    fn shortest_seconds(&self) -> u64 {
        self.duration(0.0, self.max_seconds)
    }

    fn repeats_any_step(&self) -> bool {
        self.arrivals(self.shortest_seconds()) == Arrivals::PoissonThenUniform
    }

    /// The number of requests that a step sends at least, if the limits on its duration allow.
    fn target_requests(&self) -> f64 {
        match self.repeats_any_step() {
            true => self.min_requests.max(MIN_POISSON_REQUESTS),
            false => self.min_requests,
        }
    }

    /// Returns an upper bound on the requests of any slower step, if that exceeds the requests of `step`. A slower step is
    /// extended by whole seconds to reach its target, so it can overshoot by the requests of one second.
    ///
    /// For example, with a target of 1,000 requests, a step at 200/s sends 1,000 in 5 s, but a step at 199/s sends 1,194 in 6 s.
    pub(super) fn max_requests_of_slower_step(&self, step: StepPlan) -> Option<f64> {
        let (target, seconds) = (self.target_requests(), step.seconds as f64);
        let max_slower_rate = (target / seconds).min(step.rate);
        let max_requests = target + max_slower_rate;
        (seconds < self.max_seconds && max_requests > step.requests()).then_some(max_requests)
    }

    /// Describes the steps for a dry run, for example `steps of 5 s each`.
    pub(super) fn describe(&self) -> String {
        let (min, max) = (self.shortest_seconds(), self.max_seconds.ceil() as u64);
        let length = if min < max {
            format!(
                "at least {min} s each, and of up to {max} s to reach {:.0} requests",
                self.target_requests()
            )
        } else {
            format!("{min} s each")
        };
        let repetition = match self.repeats_any_step() {
            true => ", and repeats passing steps with uniform arrivals",
            false => "",
        };
        format!("steps of {length}{repetition}")
    }

    /// Returns a warning if a step is too short for its thresholds, or for its Poisson arrivals.
    pub(super) fn warning(&self, step: StepPlan) -> Option<String> {
        let StepPlan { rate, seconds, .. } = step;
        if rate <= 0.0 {
            return None;
        }
        let needed = self.duration(self.min_requests / rate, MAX_STEP_SECONDS);
        if seconds < needed {
            return Some(format!(
                "--timeout shortens a step at {rate}/s from {needed} s to {seconds} s, which is too short for its \
                 thresholds, so a pass is unreliable; raise --timeout to {:.0}s",
                needed as f64 * MIN_STEPS
            ));
        }
        match step.arrivals {
            Arrivals::PoissonOnly => Some(format!(
                "--timeout leaves no time to repeat a step at {rate}/s with uniform arrivals, so Poisson arrivals may \
                 hide an overload; raise --timeout to {}s",
                (seconds + WARM_UP_SECONDS) * 2 * MIN_REPEATED_STEPS
            )),
            Arrivals::PoissonThenUniform if step.requests() < MIN_POISSON_REQUESTS => {
                Some(format!(
                    "with Poisson arrivals, the load of a step at {rate}/s varies by over 5%, which affects its latency; raise --step, and --timeout with it"
                ))
            }
            Arrivals::PoissonThenUniform | Arrivals::Uniform => None,
        }
    }
}

/// Returns the number of requests that a step needs so that no threshold is decided by noise.
///
/// For example, a p99 needs 10 / 0.01 = 1,000 requests, and an error ratio of 0.1% needs 2 / 0.001 = 2,000. A threshold
/// without a percentile counts as a p99.
pub(super) fn min_requests(thresholds: &[String]) -> f64 {
    let on_requests = thresholds.iter().filter(|text| !is_on_components(text));
    let needed = on_requests.map(|threshold| {
        let tail_ratio = quantile(threshold).map_or(0.01, |quantile| 1.0 - quantile);
        let error_ratio = Some(parse_bound(threshold))
            .filter(|bound| *bound > 0.0 && is_on_ratio(threshold))
            .unwrap_or(1.0);
        let samples_for = |min_count: f64, ratio: f64| min_count / ratio.clamp(0.000_1, 1.0);
        samples_for(MIN_TAIL_SAMPLES, tail_ratio).max(samples_for(MIN_ALLOWED_ERRORS, error_ratio))
    });
    needed.fold(0.0, f64::max)
}
