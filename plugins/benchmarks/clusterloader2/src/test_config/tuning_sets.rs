//! Tuning sets, which determine when each action of a phase starts.
//!
//! Start times are offsets from the start of the step. They are computed from the action's index, so the rate does not
//! drift. (ClusterLoader2 sleeps between actions and falls behind its rate.)

use kperf_sdk::Failure;
use kperf_sdk::random::Random;
use serde_json::Value;

use super::decode::{Fields, UnknownKeys, invalid};

/// The pacing of a tuning set. Rates are in actions per second.
#[derive(Clone, Debug, PartialEq)]
pub enum Tuning {
    Qps {
        qps: f64,
    },
    /// Random intervals, uniformly distributed between 0 and twice the mean.
    Randomized {
        average_qps: f64,
    },
    /// Bursts at regular intervals.
    Stepped {
        burst_size: u32,
        /// Time from the start of one burst to the start of the next.
        step_delay_ns: u64,
    },
    /// Evenly spaced within a time limit.
    TimeLimited {
        /// All actions start within this duration.
        time_limit_ns: u64,
    },
    /// Each action starts at a random time within a time limit.
    RandomizedTimeLimited {
        /// All actions start within this duration.
        time_limit_ns: u64,
    },
    /// Closed loop with a fixed number of workers.
    ParallelismLimited {
        limit: u32,
    },
    /// A token bucket that all phases with this tuning set share.
    GlobalQps {
        qps: f64,
        /// Maximum number of tokens in the bucket.
        burst: u32,
    },
    /// Exponentially distributed random intervals.
    Poisson {
        expected_per_second: f64,
    },
}

const NS_PER_SEC: f64 = 1e9;

const LOAD_KINDS: [&str; 8] = [
    "qpsLoad",
    "randomizedLoad",
    "steppedLoad",
    "timeLimitedLoad",
    "randomizedTimeLimitedLoad",
    "parallelismLimitedLoad",
    "globalQPSLoad",
    "poissonLoad",
];

/// Decodes a tuning set, which has a name and exactly one `…Load` field.
pub(super) fn read(
    value: &Value,
    path: &str,
    unknown: &mut UnknownKeys,
    notes: &mut Vec<String>,
) -> Result<(String, Tuning), Failure> {
    let mut fields = Fields::new(value, path)?;
    let name = fields.required_string("name")?;
    if fields.duration_ns("initialDelay")?.unwrap_or(0) > 0 {
        notes.push(format!(
            "{path}.initialDelay is ignored, as in ClusterLoader2"
        ));
    }
    let mut tunings = Vec::new();
    for kind in LOAD_KINDS {
        if let Some(value) = fields.take(kind) {
            let mut fields = Fields::new(value, fields.field_path(kind))?;
            tunings.push(Tuning::read(kind, &mut fields, notes)?);
            fields.finish(unknown);
        }
    }
    fields.finish(unknown);
    match (tunings.pop(), tunings.pop()) {
        (Some(tuning), None) => Ok((name, tuning)),
        _ => {
            let message = format!(
                "exactly one of these keys must be set: {}",
                LOAD_KINDS.join(", ")
            );
            Err(invalid(path, message))
        }
    }
}

impl Tuning {
    /// Returns the rate in actions per second for a phase with `actions` actions. An unpaced tuning has an infinite
    /// rate.
    pub fn rate(&self, actions: f64) -> f64 {
        match *self {
            Self::Qps { qps } | Self::GlobalQps { qps, .. } => qps,
            Self::Randomized { average_qps } => average_qps,
            Self::Poisson {
                expected_per_second,
            } => expected_per_second,
            Self::Stepped {
                burst_size,
                step_delay_ns,
            } => f64::from(burst_size) * NS_PER_SEC / step_delay_ns as f64,
            Self::TimeLimited { time_limit_ns } | Self::RandomizedTimeLimited { time_limit_ns } => {
                actions * NS_PER_SEC / time_limit_ns as f64
            }
            Self::ParallelismLimited { .. } => f64::INFINITY,
        }
    }

    /// Returns how long ClusterLoader2 sleeps after starting the last of `actions` actions. The next step waits for
    /// this delay.
    pub fn trailing_delay_ns(&self, actions: usize) -> u64 {
        match *self {
            Self::Qps { qps } | Self::Randomized { average_qps: qps } => (NS_PER_SEC / qps) as u64,
            Self::TimeLimited { time_limit_ns } => time_limit_ns / actions.max(1) as u64,
            Self::Stepped {
                burst_size,
                step_delay_ns,
            } if actions.is_multiple_of(burst_size as usize) => step_delay_ns,
            _ => 0,
        }
    }

    fn read(kind: &str, fields: &mut Fields<'_>, notes: &mut Vec<String>) -> Result<Self, Failure> {
        Ok(match kind {
            "qpsLoad" => Self::Qps {
                qps: fields.rate("qps")?,
            },
            "randomizedLoad" => Self::Randomized {
                average_qps: fields.rate("averageQps")?,
            },
            "poissonLoad" => Self::Poisson {
                expected_per_second: fields.rate("expectedActionsPerSecond")?,
            },
            "globalQPSLoad" => Self::GlobalQps {
                qps: fields.rate("qps")?,
                burst: fields.required_positive("burst", Fields::count)?,
            },
            "steppedLoad" => Self::Stepped {
                burst_size: fields.required_positive("burstSize", Fields::count)?,
                step_delay_ns: fields.required_positive("stepDelay", Fields::duration_ns)?,
            },
            "parallelismLimitedLoad" => Self::ParallelismLimited {
                limit: fields.required_positive("parallelismLimit", Fields::count)?,
            },
            _ => {
                let time_limit_ns = fields.required("timeLimit", Fields::duration_ns)?;
                // ClusterLoader2 rejects a time limit of 0, although its own tests compute 0 for small clusters.
                if time_limit_ns == 0 {
                    let path = fields.field_path("timeLimit");
                    notes.push(format!("{path} is 0, so all actions start immediately"));
                }
                match kind {
                    "timeLimitedLoad" => Self::TimeLimited { time_limit_ns },
                    _ => Self::RandomizedTimeLimited { time_limit_ns },
                }
            }
        })
    }
}

/// Returns the start time of each action, in nanoseconds from the start of the step. The times are ascending except for
/// [`Tuning::RandomizedTimeLimited`].
///
/// The result is empty for the two tunings without a schedule: [`Tuning::ParallelismLimited`], and
/// [`Tuning::GlobalQps`], which is paced by a [`TokenBucket`].
pub fn schedule(tuning: &Tuning, actions: usize, random: &mut Random) -> Vec<u64> {
    let mut accumulate_gaps = |mut next_gap: Box<dyn FnMut(&mut Random) -> f64>| {
        let mut offset_sec = 0.0;
        let mut times = Vec::with_capacity(actions);
        for _ in 0..actions {
            times.push((offset_sec * NS_PER_SEC) as u64);
            offset_sec += next_gap(random);
        }
        times
    };
    match *tuning {
        Tuning::Qps { qps } => (0..actions)
            .map(|index| (index as f64 / qps * NS_PER_SEC) as u64)
            .collect(),
        Tuning::Randomized { average_qps } => {
            accumulate_gaps(Box::new(move |random| 2.0 * random.unit() / average_qps))
        }
        Tuning::Poisson {
            expected_per_second,
        } => accumulate_gaps(Box::new(move |random| {
            -(1.0 - random.unit()).ln() / expected_per_second
        })),
        Tuning::Stepped {
            burst_size,
            step_delay_ns,
        } => (0..actions as u64)
            .map(|index| (index / u64::from(burst_size.max(1))).saturating_mul(step_delay_ns))
            .collect(),
        Tuning::TimeLimited { time_limit_ns } => (0..actions as u128)
            .map(|index| (index * u128::from(time_limit_ns) / actions as u128) as u64)
            .collect(),
        Tuning::RandomizedTimeLimited { time_limit_ns } => {
            let mut random_offset_ns = || match time_limit_ns {
                0 => 0,
                limit_ns => random.below(limit_ns),
            };
            (0..actions).map(|_| random_offset_ns()).collect()
        }
        Tuning::ParallelismLimited { .. } | Tuning::GlobalQps { .. } => Vec::new(),
    }
}

/// A token bucket rate limiter. As in ClusterLoader2, the bucket of a [`Tuning::GlobalQps`] persists across phases and
/// steps.
#[derive(Clone, Debug, PartialEq)]
pub struct TokenBucket {
    qps: f64,
    burst: f64,
    /// Negative if tokens were reserved in advance.
    tokens: f64,
    last_refill_ns: u64,
}

impl TokenBucket {
    pub fn new(qps: f64, burst: u32) -> Self {
        let burst = f64::from(burst.max(1));
        Self {
            qps,
            burst,
            tokens: burst,
            last_refill_ns: 0,
        }
    }

    /// Reserves `tokens` tokens for an action scheduled at `now_ns`. Returns the delay until the first token is
    /// available, which is when the action starts.
    pub fn reserve(&mut self, tokens: usize, now_ns: u64) -> u64 {
        let elapsed_sec = now_ns.saturating_sub(self.last_refill_ns) as f64 / NS_PER_SEC;
        self.tokens = (self.tokens + elapsed_sec * self.qps).min(self.burst);
        self.last_refill_ns = now_ns;
        let deficit = (1.0 - self.tokens).max(0.0);
        self.tokens -= tokens as f64;
        (deficit / self.qps * NS_PER_SEC) as u64
    }
}

#[cfg(test)]
mod tests;
