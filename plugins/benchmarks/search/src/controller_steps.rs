//! Selects the steps of a search that explain why a controller is slow.

use std::cell::RefCell;

use kperf_sdk::benchmark::run;
use operator_workload::bottleneck::{ControllerResults, Diagnosis, diagnose};

/// A step is lighter than the capacity if its rate is at most this share of the lowest failing rate.
const MAX_LIGHTER_RATIO: f64 = 0.8;

/// The steps that passed, or that failed because their objects waited too long.
#[derive(Default)]
pub(crate) struct ControllerSteps(RefCell<Vec<ControllerStep>>);

struct ControllerStep {
    rate: f64,
    passed: bool,
    period: Option<ControllerResults>,
}

impl ControllerSteps {
    pub(crate) fn add(&self, rate: f64, passed: bool, period: Option<ControllerResults>) {
        let mut steps = self.0.borrow_mut();
        // The last attempt at a rate comes first, because the table of the queues shows that attempt.
        steps.insert(
            0,
            ControllerStep {
                rate,
                passed,
                period,
            },
        );
        steps.sort_by(|a, b| a.rate.total_cmp(&b.rate));
    }

    /// True if only a step with a lower rate can decide between the causes.
    pub(crate) fn need_lighter_step(&self, lowest_failed: f64) -> bool {
        lighter(&self.0.borrow(), lowest_failed).is_none()
            && (self.diagnose(lowest_failed))
                .is_some_and(|diagnosis| diagnosis.needs_lighter_period())
    }

    /// Reports the cause, and puts it into the diagnosis of the step's requests. Candidates yield to a cause that the requests have.
    /// `step` is the last attempt at `lowest_failed`, which the table of the queues shows.
    pub(crate) fn explain(&self, lowest_failed: f64, step: &str, requests: &mut run::Diagnosis) {
        let is_explained = requests.cause.is_some() || requests.is_generator_limited;
        let lacks_metrics = self.0.borrow().iter().all(|step| step.period.is_none());
        let diagnosis = self.diagnose(lowest_failed);
        match diagnosis.map(|diagnosis| diagnosis.in_context_of(step)) {
            Some(diagnosis) if !is_explained => {
                diagnosis.report();
                requests.explanation = diagnosis.to_string();
            }
            Some(diagnosis) if diagnosis.is_decided() => {
                diagnosis.report();
                requests.explanation =
                    format!("{diagnosis}. For the creates: {}", requests.explanation);
            }
            None if lacks_metrics && !is_explained && requests.components.is_empty() => {
                let hint = ". To find the cause, set `metrics` to an endpoint with the controller's work queues";
                requests.explanation.push_str(hint);
            }
            _ => {}
        }
    }

    /// The steps far above the capacity show the cause more clearly than the lowest failing step.
    fn diagnose(&self, lowest_failed: f64) -> Option<Diagnosis> {
        let steps = self.0.borrow();
        let failed = (steps.iter()).filter(|step| !step.passed && step.rate >= lowest_failed);
        // A search that ends for another reason, such as the controller's memory, has no slow step at its upper bound.
        failed
            .clone()
            .next()
            .filter(|step| step.rate <= lowest_failed)?;
        let slow = Vec::from_iter(failed.filter_map(|step| step.period.as_ref()));
        diagnose(&slow, lighter(&steps, lowest_failed))
    }
}

/// Returns the lightest step that the machine has not slowed down.
fn lighter(steps: &[ControllerStep], lowest_failed: f64) -> Option<&ControllerResults> {
    let is_lighter =
        |step: &&ControllerStep| step.passed && step.rate <= MAX_LIGHTER_RATIO * lowest_failed;
    let mut periods = steps
        .iter()
        .filter(is_lighter)
        .filter_map(|step| step.period.as_ref());
    periods.find(|period| !period.is_starved())
}
