//! Runs steps with phases by submitting the planned actions to the host as bulk operations.

use std::iter::Peekable;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::ms;

use super::{Steps, Trouble};
use crate::cl2::objects::{kind_of, merge_patch_of};
use crate::cl2::reconcile::{Reconciler, Unit, Verb};
use crate::cl2::test::TestPhase;
use crate::measurements::Started;
use crate::plan::StepPlan;

/// Maximum number of actions submitted to the host in one call.
const CHUNK: usize = 50;

/// Actions are submitted at most this long before their scheduled time, so that measurements can poll in the meantime.
const AHEAD_NS: u64 = 10_000_000_000;

/// Sleep interval while no action is within the lookahead.
const PAUSE_MS: u64 = 200;

/// Sleep interval for unpaced bulk operations, where an action starts as soon as it is submitted.
const SHORT_PAUSE_MS: u64 = 20;

/// A bulk operation and its unsubmitted actions, each as (phase index, action index, scheduled time).
struct Stream<'a> {
    bulk: Bulk,
    left: Peekable<Box<dyn Iterator<Item = (u32, u32, u64)> + 'a>>,
    ahead_ns: u64,
    pause_ms: u64,
}

impl<'a> Stream<'a> {
    fn new(options: &BulkOptions, left: impl Iterator<Item = (u32, u32, u64)> + 'a) -> Self {
        let left: Box<dyn Iterator<Item = _>> = Box::new(left);
        let (ahead_ns, pause_ms) = match options.scheduled {
            true => (AHEAD_NS, PAUSE_MS),
            false => (0, SHORT_PAUSE_MS),
        };
        Self {
            bulk: Bulk::new(options),
            left: left.peekable(),
            ahead_ns,
            pause_ms,
        }
    }
}

impl Steps<'_> {
    /// Creates, patches and deletes the objects of a step. All paced phases share one bulk operation, because only a
    /// common schedule starts every action on time. Each parallelism-limited phase has its own bulk operation.
    pub(super) fn phases(&mut self, name: &str, phases: &[TestPhase]) -> Result<(), Trouble> {
        look_up_unknown(&mut self.plan.reconciler, phases)?;
        let plan = self
            .plan
            .step(phases, run::now_ns())
            .map_err(Trouble::Step)?;
        let result = self.run_plan(name, phases, &plan);
        if !plan.only_creates() {
            self.shared.may_terminate.set(true);
        }
        result
    }

    fn run_plan(
        &mut self,
        name: &str,
        phases: &[TestPhase],
        plan: &StepPlan,
    ) -> Result<(), Trouble> {
        let mut streams = Vec::new();
        if !plan.paced.is_empty() {
            let slots = plan.paced.iter();
            let options = BulkOptions::scheduled(name).in_flight(self.shared.config.in_flight);
            streams.push(Stream::new(
                &options,
                slots.map(|slot| (slot.phase, slot.unit, slot.at_ns)),
            ));
        }
        for closed in plan.closed.iter().filter(|one| !one.earliest_ns.is_empty()) {
            let phase = closed.phase;
            let name = format!("{name} [phase {phase}]");
            let units = (0..).zip(&closed.earliest_ns);
            streams.push(Stream::new(
                &BulkOptions::unpaced(name, closed.workers),
                units.map(move |(unit, at_ns)| (phase, unit, *at_ns)),
            ));
        }
        let pushed = self.push_all(name, phases, plan, &mut streams);
        // Only finished bulk operations appear in the report, so finish them even after an interruption.
        let outcomes: Vec<_> = streams.iter().map(|stream| stream.bulk.finish()).collect();
        pushed?;
        let mut problems = Vec::new();
        for outcome in outcomes {
            let outcome = outcome?;
            problems.extend(judge(&outcome));
            if outcome.late > 0 {
                findings::warning(
                    "late-actions",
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
                go_duration::text(outcome.length_ns),
                outcome.achieved_rate
            );
        }
        if problems.is_empty() {
            Ok(())
        } else {
            Err(Trouble::Step(problems.join("; ")))
        }
    }

    /// Submits actions to all bulk operations round-robin, so that none waits for another to finish.
    fn push_all(
        &mut self,
        name: &str,
        phases: &[TestPhase],
        plan: &StepPlan,
        streams: &mut [Stream<'_>],
    ) -> Result<(), Failure> {
        let total = plan.actions() as u64;
        let mut pushed = 0;
        let start_ns = run::now_ns();
        // Scheduled times are relative to a bulk operation's first action, so submit one action to each immediately.
        let mut most = 1;
        loop {
            let passed_ns = run::now_ns() - start_ns;
            let mut none_due = true;
            for stream in &mut *streams {
                let mut actions = Vec::with_capacity(CHUNK);
                let until_ns = match most {
                    1 => u64::MAX,
                    _ => passed_ns + stream.ahead_ns,
                };
                let mut due = || stream.left.next_if(|(.., at_ns)| *at_ns <= until_ns);
                while actions.len() < most
                    && let Some((phase, unit, at_ns)) = due()
                {
                    let found = phases.get(phase as usize).zip(
                        plan.units
                            .get(phase as usize)
                            .and_then(|units| units.get(unit as usize)),
                    );
                    if let Some((phase, unit)) = found {
                        actions.push(Action::all(operations(phase, *unit)?).at_ns(at_ns));
                    }
                }
                if actions.is_empty() {
                    continue;
                }
                none_due = false;
                stream.bulk.push(&actions)?;
                pushed += actions.len() as u64;
                run::progress(name, pushed, total);
            }
            let pause_ms = streams
                .iter_mut()
                .filter_map(|stream| stream.left.peek().and(Some(stream.pause_ms)))
                .min();
            let rest_ms = ms(plan.end_ns.saturating_sub(passed_ns));
            let pause_ms = pause_ms.or((rest_ms > 0).then_some(rest_ms.min(PAUSE_MS)));
            let Some(pause_ms) = pause_ms else {
                return Ok(());
            };
            self.started.values_mut().for_each(Started::look);
            if none_due {
                run::sleep(pause_ms)?;
            }
            most = CHUNK;
        }
    }
}

/// Counts existing objects for bundles with `listUnknownObjectOptions` that the test has not handled yet.
pub(crate) fn look_up_unknown(
    reconciler: &mut Reconciler,
    phases: &[TestPhase],
) -> Result<(), Failure> {
    for phase in phases {
        let members = phase.bundle.iter().zip(phase.identities());
        for ((template, selector), identity) in members {
            let (Some(selector), Some(kind)) = (selector, template.kinds().first()) else {
                continue;
            };
            for namespace in &phase.namespaces {
                if reconciler.known(namespace, &identity).is_none() {
                    let scope = Scope::namespace(namespace).labels(selector);
                    let there = match cluster::list(kind, &scope) {
                        Err(failure) if failure.code == "no-such-kind" => 0,
                        objects => objects?.len(),
                    };
                    reconciler.set(namespace, &identity, there as u32);
                }
            }
        }
    }
    Ok(())
}

/// Returns the API operations for one bundle action.
fn operations(phase: &TestPhase, unit: Unit) -> Result<Vec<Operation>, Failure> {
    let namespace = phase
        .namespaces
        .get(unit.namespace as usize)
        .map_or("", String::as_str);
    let mut operations = Vec::new();
    if unit.verb == Verb::Delete {
        for (template, _) in phase.bundle.iter().rev() {
            for kind in template.kinds() {
                let name = template.name(unit.index);
                operations.push(Operation::delete(kind.clone(), namespace, name));
            }
        }
        return Ok(operations);
    }
    for (template, _) in &phase.bundle {
        // Missing values were reported when the test was loaded.
        for manifest in template.manifests(namespace, unit.index, &mut Vec::new())? {
            if unit.verb == Verb::Create {
                operations.push(Operation::create(&manifest));
                continue;
            }
            // ClusterLoader2 gets the object first to compute its patch.
            let (kind, name) = (kind_of(&manifest), template.name(unit.index));
            operations.push(Operation::get(kind.clone(), namespace, &name));
            let patch = merge_patch_of(&manifest);
            operations.push(Operation::merge_patch(kind, namespace, name, &patch));
        }
    }
    Ok(operations)
}

/// Returns an error message if operations failed. As in ClusterLoader2, `AlreadyExists` on create is not an error,
/// because a retried request may have created the object.
fn judge(outcome: &BulkOutcome) -> Option<String> {
    let existing = workload::changes::errors_of(outcome, "already-exists");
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
