//! `incrementalLoad`: runs a job in steps with an increasing number of iterations.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{duration::Duration, job_summary::omit_empty};

/// More steps than this indicate an error in the file.
const MAX_STEPS: usize = 10_000;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct IncrementalLoad {
    /// Iterations of the first step; 0 = the job's `jobIterations`.
    start_iterations: u64,
    /// Iterations of the last step.
    total_iterations: u64,
    pub(crate) step_delay: Duration,
    pattern: Pattern,
    /// A script with its arguments, run after each step.
    pub(crate) health_check_script: String,
    /// Has no effect, because Prometheus is queried after the last job.
    pub(crate) scrape_metrics_per_step: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct Pattern {
    /// `exponential`; anything else is `linear`.
    #[serde(rename = "type")]
    kind: String,
    linear: Linear,
    exponential: Exponential,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct Linear {
    /// Minimum number of steps. A `stepSize` that would give fewer steps is reduced.
    min_steps: u64,
    /// Iterations added by each step; 0 = derived from `minSteps`, or else 1.
    step_size: u64,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct Exponential {
    /// Growth factor; 0 = 2.
    base: f64,
    /// Maximum number of iterations added by a step; 0 = unlimited.
    max_increase: u64,
    /// Number of initial steps that each add the iteration count of the first step.
    warmup_steps: u64,
}

impl IncrementalLoad {
    /// Returns the number of iterations of each step.
    pub fn iterations(&self, job_iterations: u64) -> Vec<u64> {
        let start = match self.start_iterations {
            0 => job_iterations.max(1),
            start => start,
        };
        let total = self.total_iterations.max(start);
        let mut steps = vec![start];
        let mut current = start;
        while current < total && steps.len() < MAX_STEPS {
            let increase = if self.pattern.kind == "exponential" {
                self.pattern
                    .exponential
                    .increase(start, steps.len() as u64 + 1)
            } else {
                self.pattern.linear.increase(total - start)
            };
            current = current.saturating_add(increase.max(1)).min(total);
            steps.push(current);
        }
        steps
    }

    /// Returns the settings as kube-burner writes them in `jobSummary`.
    pub(crate) fn to_document(&self) -> Value {
        let Pattern {
            kind,
            linear,
            exponential,
        } = &self.pattern;
        let linear = json!({"minSteps": linear.min_steps, "stepSize": linear.step_size});
        let exponential = json!({
            "base": exponential.base, "maxIncrease": exponential.max_increase, "warmupSteps": exponential.warmup_steps,
        });
        omit_empty(json!({
            "startIterations": self.start_iterations,
            "totalIterations": self.total_iterations,
            "stepDelay": self.step_delay.ns,
            "pattern": omit_empty(json!({"type": kind, "linear": omit_empty(linear), "exponential": omit_empty(exponential)})),
            "healthCheckScript": self.health_check_script,
        }))
    }
}

impl Linear {
    fn increase(&self, remaining: u64) -> u64 {
        let steps = match self.step_size {
            0 => 0,
            size => remaining.div_ceil(size),
        };
        if steps < self.min_steps {
            remaining.div_ceil(self.min_steps)
        } else {
            self.step_size
        }
    }
}

impl Exponential {
    /// `step` is 1-based.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the value is positive, and saturation is intended"
    )]
    fn increase(&self, start: u64, step: u64) -> u64 {
        if step <= self.warmup_steps {
            return start;
        }
        let base = if self.base > 0.0 { self.base } else { 2.0 };
        let power = i32::try_from(step - self.warmup_steps).unwrap_or(i32::MAX);
        let grown = (base.powi(power) as u64).saturating_mul(start);
        match self.max_increase {
            0 => grown,
            max_increase => grown.min(max_increase),
        }
    }
}

#[cfg(test)]
mod tests;
