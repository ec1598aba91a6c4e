//! Runs the steps of a workflow: decides after each response which request follows.
//!
//! An iteration is one execution of all steps. Its tag identifies it in the outcomes that the host reports.
//! A captured variable holds a value from the response to an earlier step of a workflow. Its slot is its index among the
//! captured variables.

mod step;

use std::{collections::BTreeMap, time::Duration};

use kperf_sdk::generator::prelude::*;

use crate::{
    config::{StepConfig, invalid, nest, validate_name},
    json_slices::children,
    pattern::{CaptureError, Iteration, Seeds},
    request::{Buffers, Request},
    scope::Scope,
};
use step::{Step, parse_duration};

/// The host's limit of templates per generator.
const MAX_REQUESTS: usize = 12_500;

pub(crate) struct Workflow {
    /// The requests. The index of a step is also the index of its template.
    steps: Vec<Step>,
    /// The names of the captured variables, by slot.
    variable_names: Vec<String>,
    /// The iterations that have received a response and have not ended, by tag.
    running: BTreeMap<u64, State>,
    /// The states of ended iterations, whose allocations are reused.
    spare: Vec<State>,
}

struct State {
    /// See [`Iteration::captured`].
    captured: Vec<Vec<u8>>,
    /// See [`Iteration::created`].
    created: Vec<bool>,
    /// The number of retries of each step.
    retries: Vec<u32>,
}

impl Workflow {
    pub(crate) fn compile(
        name: Option<String>,
        configs: &[StepConfig],
        scope: &mut Scope,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let name =
            name.ok_or_else(|| invalid("steps", "a workflow needs a `name`, next to `steps`"))?;
        validate_name(&name)?;
        let requests = configs.iter().filter(|step| step.think.is_none()).count();
        if requests > MAX_REQUESTS {
            let message = format!(
                "a workflow can have at most {MAX_REQUESTS} requests, but this one has {requests}"
            );
            return Err(invalid("steps", message));
        }
        let mut steps: Vec<Step> = Vec::new();
        for (index, config) in configs.iter().enumerate() {
            let locate = |failure| nest(&format!("steps[{index}]"), &failure);
            let Some(think) = &config.think else {
                let step = Step::compile(&name, config, &steps, scope, templates);
                steps.push(step.map_err(locate)?);
                continue;
            };
            let error = |message: &str| locate(invalid("think", message));
            let only_think = StepConfig {
                think: Some(think.clone()),
                ..StepConfig::default()
            };
            if *config != only_think {
                return Err(error(
                    "a pause is a step of its own, without other keys: `- think: 100ms`",
                ));
            }
            let precedes_request = steps.len() < requests;
            let Some(previous) = steps.last_mut().filter(|_| precedes_request) else {
                return Err(error(
                    "a pause must be between two requests; to pace the iterations, set `rate`",
                ));
            };
            previous.think += parse_duration("think", think).map_err(locate)?;
        }
        if steps.is_empty() {
            return Err(invalid("steps", "must contain at least one request"));
        }
        Ok(Self {
            steps,
            variable_names: scope
                .captured
                .iter()
                .map(|variable| variable.name.clone())
                .collect(),
            running: BTreeMap::new(),
            spare: Vec::new(),
        })
    }

    pub(crate) fn first_request(&self) -> Result<&Request, Failure> {
        let first = self.steps.first().ok_or("the workflow has no steps")?;
        Ok(&first.request)
    }

    /// Handles the outcome of a step of the iteration `index`, and adds the following request to `next`.
    pub(crate) fn advance(
        &mut self,
        outcome: &Outcome<'_>,
        index: u64,
        seeds: Seeds,
        next: &mut Batch,
        buffers: &mut Buffers,
    ) -> Action {
        let state = self
            .running
            .remove(&outcome.tag)
            .or_else(|| self.spare.pop());
        let mut state = state.unwrap_or_else(|| State {
            captured: vec![Vec::new(); self.variable_names.len()],
            created: vec![false; self.steps.len()],
            retries: vec![0; self.steps.len()],
        });
        let action = match self.choose_next(outcome, index, seeds, &mut state, buffers) {
            Err(reason) => Action::Fail(reason),
            Ok(None) => Action::Succeed,
            Ok(Some((step, delay))) => {
                let iteration = Iteration {
                    index,
                    seeds,
                    captured: &state.captured,
                    created: &state.created,
                };
                match step.request.add_to(next, outcome.tag, &iteration, buffers) {
                    Ok(()) if delay.is_zero() => Action::Send,
                    Ok(()) => Action::SendAfter(delay),
                    Err(CaptureError::Missing(slot)) => Action::Fail(format!(
                        "{}: no value for ${}",
                        step.name,
                        self.variable_name(slot)
                    )),
                    Err(CaptureError::Invalid(slot)) => Action::Fail(format!(
                        "{}: invalid value of ${}",
                        step.name,
                        self.variable_name(slot)
                    )),
                }
            }
        };
        if matches!(action, Action::Send | Action::SendAfter(_)) {
            self.running.insert(outcome.tag, state);
        } else {
            state.captured.iter_mut().for_each(Vec::clear);
            state.created.fill(false);
            state.retries.fill(0);
            self.spare.push(state);
        }
        action
    }

    /// Returns the following step and the pause before it, `None` at the end, or the reason why the iteration fails.
    fn choose_next(
        &self,
        outcome: &Outcome<'_>,
        index: u64,
        seeds: Seeds,
        state: &mut State,
        buffers: &mut Buffers,
    ) -> Result<Option<(&Step, Duration)>, String> {
        let position = outcome.template.index() as usize;
        let step = self.steps.get(position).ok_or("unknown step")?;
        let name = &step.name;
        let status = match (outcome.failure, outcome.status) {
            // The failure class `http` is an unexpected status, which the step may retry.
            (None | Some("http"), Some(status)) => status,
            (class, _) => return Err(format!("{name}: {}", class.unwrap_or("no response"))),
        };
        // An expected 409 is a success, but the object is not the run's.
        if let Some(created) = state.created.get_mut(position) {
            *created |= status == 201;
        }
        // The status or a failed check selects the retry. Every other case returns.
        let configured = step.retry.as_ref();
        let retry = if let Some(retry) = configured.filter(|retry| retry.matches(status)) {
            retry
        } else if !outcome.is_success() {
            return Err(format!("{name}: HTTP {status}"));
        } else {
            state.store(&step.slots, outcome.captured);
            let iteration = Iteration {
                index,
                seeds,
                captured: &state.captured,
                created: &state.created,
            };
            let Some(failed) = step
                .checks
                .iter()
                .find(|check| !check.holds(&iteration, &mut buffers.text))
            else {
                return Ok(self.steps.get(position + 1).map(|next| (next, step.think)));
            };
            let reason = || format!("{name}: {}", failed.failure_reason(&iteration));
            configured
                .filter(|retry| retry.on_check)
                .ok_or_else(reason)?
        };
        match state.retries.get_mut(position) {
            Some(retries) if *retries < retry.max => *retries += 1,
            _ => {
                let retries = kperf_text::count_as(retry.max, "retry", "retries");
                return Err(format!("{name}: {retries} exhausted"));
            }
        }
        count("step_retries", 1);
        let retry_after = step.retry_after(outcome.captured).unwrap_or_default();
        let delay = retry.delay.max(retry_after);
        Ok(self.steps.get(retry.from).map(|from| (from, delay)))
    }

    fn variable_name(&self, slot: usize) -> &str {
        self.variable_names.get(slot).map_or("", String::as_str)
    }
}

impl State {
    /// Stores the elements of the JSON array `captured` in `slots`.
    fn store(&mut self, slots: &[usize], captured: &[u8]) {
        let mut values = children(captured);
        for &slot in slots {
            let value = values.next().filter(|value| *value != b"null");
            if let Some(stored) = self.captured.get_mut(slot) {
                stored.clear();
                stored.extend_from_slice(value.unwrap_or_default());
            }
        }
    }
}

#[cfg(test)]
mod tests;
