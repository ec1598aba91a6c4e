//! Runs steps with phases by submitting the planned actions to the host as bulk operations.
//!
//! An action creates, patches or deletes one replica of a phase's bundle, which is a list of object templates.

use std::iter::Peekable;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::ms;

use super::{StepError, StepRunner};
use crate::phase_plan::StepPlan;
use crate::test_config::object_templates::{manifest_kind, to_merge_patch};
use crate::test_config::reconcile_replicas::{BundleAction, Reconciler, Verb};
use crate::test_config::resolved::TestPhase;
use crate::{measurements::MeasurementState, names::code};

/// Maximum number of actions submitted to the host in one call.
const BATCH_SIZE: usize = 50;

/// Actions are submitted at most this long before their scheduled time, so that measurements can poll in the meantime.
const LOOKAHEAD_NS: u64 = 10_000_000_000;

/// Sleep interval while no action is within the lookahead.
const IDLE_SLEEP_MS: u64 = 200;

/// Sleep interval for unpaced bulk operations, where an action starts as soon as it is submitted.
const UNPACED_IDLE_SLEEP_MS: u64 = 20;

/// An action that has not been submitted yet.
struct PendingAction {
    phase_index: u32,
    action_index: u32,
    at_ns: u64,
}

/// A bulk operation and its unsubmitted actions.
struct BulkQueue<'a> {
    bulk: Bulk,
    pending: Peekable<Box<dyn Iterator<Item = PendingAction> + 'a>>,
    lookahead_ns: u64,
    idle_sleep_ms: u64,
}

impl<'a> BulkQueue<'a> {
    fn new(options: &BulkOptions, pending: impl Iterator<Item = PendingAction> + 'a) -> Self {
        let pending: Box<dyn Iterator<Item = _>> = Box::new(pending);
        let (lookahead_ns, idle_sleep_ms) = match options.scheduled {
            true => (LOOKAHEAD_NS, IDLE_SLEEP_MS),
            false => (0, UNPACED_IDLE_SLEEP_MS),
        };
        Self {
            bulk: Bulk::new(options),
            pending: pending.peekable(),
            lookahead_ns,
            idle_sleep_ms,
        }
    }
}

impl StepRunner<'_> {
    /// Creates, patches and deletes the objects of a step. All paced phases share one bulk operation, because only a
    /// common schedule starts every action on time. Each parallelism-limited phase has its own bulk operation.
    pub(super) fn run_phases(&mut self, name: &str, phases: &[TestPhase]) -> Result<(), StepError> {
        count_existing_objects(&mut self.plan.reconciler, phases)?;
        let plan = self
            .plan
            .plan_step(phases, run::now_ns())
            .map_err(StepError::Failed)?;
        let result = self.run_plan(name, phases, &plan);
        if !plan.only_creates() {
            self.shared.may_terminate.set(true);
            self.forget_planned_pods();
        }
        result
    }

    /// An owner that was rejected, changed or deleted need not create its pods.
    fn forget_planned_pods(&mut self) {
        for state in self.states.values_mut() {
            state.forget_planned_pods();
        }
    }

    fn run_plan(
        &mut self,
        name: &str,
        phases: &[TestPhase],
        plan: &StepPlan,
    ) -> Result<(), StepError> {
        let mut queues = Vec::new();
        if !plan.paced.is_empty() {
            let slots = plan.paced.iter();
            let options = BulkOptions::scheduled(name).in_flight(self.shared.config.in_flight);
            queues.push(BulkQueue::new(
                &options,
                slots.map(|slot| PendingAction {
                    phase_index: slot.phase,
                    action_index: slot.action,
                    at_ns: slot.at_ns,
                }),
            ));
        }
        for closed_loop in plan
            .closed_loop
            .iter()
            .filter(|phase| !phase.earliest_ns.is_empty())
        {
            let phase = closed_loop.phase;
            let name = format!("{name} [phase {phase}]");
            let actions = (0..).zip(&closed_loop.earliest_ns);
            queues.push(BulkQueue::new(
                &BulkOptions::unpaced(name, closed_loop.workers),
                actions.map(move |(action, at_ns)| PendingAction {
                    phase_index: phase,
                    action_index: action,
                    at_ns: *at_ns,
                }),
            ));
        }
        let pushed = self.push_all(name, phases, plan, &mut queues);
        // Only finished bulk operations appear in the report, so finish them even after an interruption.
        let outcomes: Vec<_> = queues.iter().map(|queue| queue.bulk.finish()).collect();
        pushed?;
        let mut problems = Vec::new();
        for outcome in outcomes {
            let outcome = outcome?;
            problems.extend(failure_message(&outcome));
            if outcome.failed > 0 {
                self.forget_planned_pods();
            }
            if outcome.late > 0 {
                findings::warning(
                    code::LATE_ACTIONS,
                    &format!(
                        "{name}: {} of {} actions started late because the inFlight limit was reached; \
                         the tuning set's rate was not achieved",
                        outcome.late, outcome.actions
                    ),
                );
            }
            kperf_sdk::info!(
                "{name}: {} in {}, {} operations/s",
                kperf_text::count(outcome.actions, "action"),
                go_duration::format(outcome.length_ns),
                outcome.achieved_rate
            );
        }
        if problems.is_empty() {
            Ok(())
        } else {
            Err(StepError::Failed(problems.join("; ")))
        }
    }

    /// Submits actions to all bulk operations round-robin, so that none waits for another to finish.
    fn push_all(
        &mut self,
        name: &str,
        phases: &[TestPhase],
        plan: &StepPlan,
        queues: &mut [BulkQueue<'_>],
    ) -> Result<(), Failure> {
        let total = plan.action_count() as u64;
        let mut pushed = 0;
        let start_ns = run::now_ns();
        // Scheduled times are relative to a bulk operation's first action, so submit one action to each immediately.
        let mut is_first_round = true;
        loop {
            let elapsed_ns = run::now_ns() - start_ns;
            let mut is_idle = true;
            for queue in &mut *queues {
                let mut actions = Vec::with_capacity(BATCH_SIZE);
                let (batch_size, until_ns) = match is_first_round {
                    true => (1, u64::MAX),
                    false => (BATCH_SIZE, elapsed_ns + queue.lookahead_ns),
                };
                let mut next_ready = || queue.pending.next_if(|action| action.at_ns <= until_ns);
                while actions.len() < batch_size
                    && let Some(PendingAction {
                        phase_index,
                        action_index,
                        at_ns,
                    }) = next_ready()
                {
                    let planned = phases.get(phase_index as usize).zip(
                        plan.phase_actions
                            .get(phase_index as usize)
                            .and_then(|phase_actions| phase_actions.get(action_index as usize)),
                    );
                    if let Some((phase, action)) = planned {
                        let operations = bundle_operations(phase, *action, |manifest| {
                            self.states
                                .values_mut()
                                .for_each(|state| state.on_create(manifest));
                        })?;
                        actions.push(Action::all(operations).at_ns(at_ns));
                    }
                }
                if actions.is_empty() {
                    continue;
                }
                is_idle = false;
                queue.bulk.push(&actions)?;
                pushed += actions.len() as u64;
                run::progress(name, pushed, total);
            }
            let sleep_ms = queues
                .iter_mut()
                .filter_map(|queue| queue.pending.peek().and(Some(queue.idle_sleep_ms)))
                .min();
            // After its last action, the step still lasts until its planned end.
            let remaining_ms = ms(plan.end_ns.saturating_sub(elapsed_ns));
            let sleep_ms =
                sleep_ms.or((remaining_ms > 0).then_some(remaining_ms.min(IDLE_SLEEP_MS)));
            let Some(sleep_ms) = sleep_ms else {
                return Ok(());
            };
            self.states.values_mut().for_each(MeasurementState::poll);
            if is_idle {
                run::sleep(sleep_ms)?;
            }
            is_first_round = false;
        }
    }
}

/// Counts existing objects for bundles with `listUnknownObjectOptions` that the test has not handled yet.
pub(crate) fn count_existing_objects(
    reconciler: &mut Reconciler,
    phases: &[TestPhase],
) -> Result<(), Failure> {
    for phase in phases {
        let members = phase.bundle.iter().zip(phase.object_set_keys());
        for ((template, selector), key) in members {
            let (Some(selector), Some(kind)) = (selector, template.kinds().first()) else {
                continue;
            };
            for namespace in &phase.namespaces {
                if reconciler.count(namespace, &key).is_none() {
                    let scope = Scope::namespace(namespace).labels(selector);
                    let existing = match cluster::list(kind, &scope) {
                        Err(failure) if failure.code == "no-such-kind" => 0,
                        objects => objects?.len(),
                    };
                    reconciler.set_count(namespace, &key, existing as u32);
                }
            }
        }
    }
    Ok(())
}

/// Returns the API operations for one bundle action.
fn bundle_operations(
    phase: &TestPhase,
    action: BundleAction,
    mut on_create: impl FnMut(&Value),
) -> Result<Vec<Operation>, Failure> {
    let namespace = phase
        .namespaces
        .get(action.namespace as usize)
        .map_or("", String::as_str);
    let mut operations = Vec::new();
    if action.verb == Verb::Delete {
        for (template, _) in phase.bundle.iter().rev() {
            for kind in template.kinds() {
                let name = template.name(action.index);
                operations.push(Operation::delete(kind.clone(), namespace, name));
            }
        }
        return Ok(operations);
    }
    for (template, _) in &phase.bundle {
        // Missing values were reported when the test was loaded.
        for manifest in template.manifests(namespace, action.index, &mut Vec::new())? {
            if action.verb == Verb::Create {
                on_create(&manifest);
                operations.push(Operation::create(&manifest));
                continue;
            }
            // ClusterLoader2 gets the object first to compute its patch.
            let (kind, name) = (manifest_kind(&manifest), template.name(action.index));
            operations.push(Operation::get(kind.clone(), namespace, &name));
            let patch = to_merge_patch(&manifest);
            operations.push(Operation::merge_patch(kind, namespace, name, &patch));
        }
    }
    Ok(operations)
}

/// Returns an error message if operations failed. As in ClusterLoader2, `AlreadyExists` on create is not an error,
/// because a retried request may have created the object.
fn failure_message(outcome: &BulkOutcome) -> Option<String> {
    let existing = workload::bulk_operations::error_count(outcome, "already-exists");
    let failed = outcome.failed.saturating_sub(existing);
    if failed == 0 {
        return None;
    }
    // The `AlreadyExists` messages come last.
    let messages: Vec<_> = outcome
        .messages
        .iter()
        .take(failed as usize)
        .cloned()
        .collect();
    Some(format!(
        "{failed} of {} operations failed: {}",
        outcome.succeeded + outcome.failed,
        messages.join("; ")
    ))
}

#[cfg(test)]
mod tests;
