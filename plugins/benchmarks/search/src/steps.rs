//! What a search requires of its workload: to run one step at a given rate or count.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    bottleneck::Evidence, controller_steps::ControllerSteps, replicas::ConnectionCheck,
    sustained_rate::FinishedStep, throughput::Throughput,
};

/// The step that a search runs next.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct NextStep {
    /// The rate or, with `grow`, the count.
    pub(crate) rate: f64,
    /// For a long step, the duration of the arrivals that outlasts a burst.
    pub(crate) long_seconds: Option<f64>,
}

impl NextStep {
    /// A step of the usual length.
    pub(crate) fn usual(rate: f64) -> Self {
        Self {
            rate,
            long_seconds: None,
        }
    }
}

pub(crate) trait Steps {
    /// Returns how long the step takes if the system keeps up, in seconds.
    fn expected_seconds(&self, step: NextStep) -> f64;

    fn run(&self, step: NextStep, name: &str) -> Result<StepResult, Failure>;

    /// Returns the reason and the remedy if a long step cannot have its length.
    fn length_limit(&self, _step: NextStep) -> Option<&'static str> {
        None
    }

    /// Explains why a pass at this rate is unreliable.
    fn short_step_warning(&self, _rate: f64) -> Option<String> {
        None
    }

    /// `None` unless the steps measure the controller of an operator file.
    fn controller_steps(&self) -> Option<&ControllerSteps> {
        None
    }

    /// `None` if the steps send no load.
    fn connection_check(&self) -> Option<&ConnectionCheck> {
        None
    }
}

/// The result of one step.
#[derive(Clone, Debug)]
pub(crate) struct StepResult {
    /// The reasons why the step failed. Empty if it passed.
    pub(crate) failures: Vec<String>,
    /// The reasons in `failures` that are only inconclusive thresholds.
    pub(crate) inconclusive: Vec<String>,
    /// Whether objects are missing, which makes a retry expensive.
    pub(crate) is_incomplete: bool,
    /// Whether the step was extended so far that its failure needs no retry.
    pub(crate) is_extended: bool,
    /// By how much the step extended itself. Negative if it ended early.
    pub(crate) added_seconds: f64,
    /// `None` if too little work finished, and in a search for a count.
    pub(crate) throughput: Option<Throughput>,
    pub(crate) evidence: Evidence,
}

impl StepResult {
    /// Returns true if the step did not pass, although nothing in it failed.
    pub(crate) fn is_inconclusive(&self) -> bool {
        !self.failures.is_empty() && self.failures == self.inconclusive
    }

    pub(crate) fn finished(&self, step: NextStep, expected_seconds: f64) -> FinishedStep {
        let is_conclusive = !self.is_inconclusive();
        FinishedStep {
            rate: step.rate,
            is_long: step.long_seconds.is_some(),
            seconds: expected_seconds + self.added_seconds,
            passed: self.failures.is_empty(),
            is_final: self.is_extended && is_conclusive,
            is_incomplete: self.is_incomplete,
            throughput: self.throughput.filter(|_| is_conclusive),
        }
    }
}
