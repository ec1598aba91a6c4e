//! Plans and schedules the actions of a step with phases. Planning does not access the cluster, so a dry run uses the
//! same plan.
//!
//! A *step* of the test has concurrent *phases*. An *action* creates, patches or deletes one *bundle*: the objects that a phase
//! treats as one replica. A phase's *tuning set* paces its actions.

use std::collections::BTreeMap;

use kperf_sdk::random::Random;

use crate::test_config::reconcile_replicas::{BundleAction, MAX_ACTIONS, Reconciler, Verb};
use crate::test_config::resolved::TestPhase;
use crate::test_config::tuning_sets::{TokenBucket, Tuning, schedule};

/// Plans steps, keeping object counts and rate limiter state between them.
#[derive(Clone, Debug)]
pub struct Planner {
    /// Tracks the number of existing objects.
    pub reconciler: Reconciler,
    buckets: BTreeMap<String, TokenBucket>,
    random: Random,
    /// Emulates the rate limiter of ClusterLoader2's clients. `None` means unlimited.
    client_limiter: Option<TokenBucket>,
}

/// An action with its start time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduledAction {
    /// Nanoseconds from the start of the step.
    pub at_ns: u64,
    /// Index of the phase in the step.
    pub phase: u32,
    /// Index of the action in the phase.
    pub action: u32,
}

#[derive(Clone, Debug, Default)]
pub struct StepPlan {
    /// The actions of each phase.
    pub phase_actions: Vec<Vec<BundleAction>>,
    /// The actions of all paced phases, sorted by start time.
    pub paced: Vec<ScheduledAction>,
    /// The parallelism-limited phases, which are not paced.
    pub closed_loop: Vec<ClosedLoopPhase>,
    /// Minimum duration of the step.
    pub end_ns: u64,
}

/// A closed-loop phase: each worker starts its next action when the previous action finishes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClosedLoopPhase {
    /// Index of the phase in the step.
    pub phase: u32,
    pub workers: u32,
    /// Earliest start of each action, in nanoseconds from the start of the step.
    pub earliest_ns: Vec<u64>,
}

impl Planner {
    /// Creates a planner that assumes no objects exist. `seed` makes random schedules reproducible. `client_rate` is
    /// the client rate limit in req/s, with a burst of twice that rate.
    pub fn new(seed: u64, client_rate: f64) -> Self {
        Self {
            reconciler: Reconciler::default(),
            buckets: BTreeMap::new(),
            random: Random::of(&[seed, kperf_sdk::random::digest(b"tuning sets")]),
            client_limiter: client_rate
                .is_finite()
                .then(|| TokenBucket::new(client_rate, (2.0 * client_rate) as u32)),
        }
    }

    /// Plans the phases of a step that starts at `now_ns`.
    pub fn plan_step(&mut self, phases: &[TestPhase], now_ns: u64) -> Result<StepPlan, String> {
        let mut plan = StepPlan::default();
        let mut phases_by_bucket: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for (phase_index, phase) in phases.iter().enumerate() {
            let phase_index = phase_index as u32;
            let actions = self.reconciler.plan(
                &phase.namespaces,
                &phase.object_set_keys(),
                phase.replicas_per_namespace,
            )?;
            match &phase.tuning {
                Tuning::ParallelismLimited { limit } => plan.closed_loop.push(ClosedLoopPhase {
                    phase: phase_index,
                    workers: *limit,
                    earliest_ns: vec![0; actions.len()],
                }),
                Tuning::GlobalQps { qps, burst } => {
                    self.buckets
                        .entry(phase.tuning_set.clone())
                        .or_insert_with(|| TokenBucket::new(*qps, *burst));
                    phases_by_bucket
                        .entry(&phase.tuning_set)
                        .or_default()
                        .push(phase_index);
                }
                tuning => {
                    let times = schedule(tuning, actions.len(), &mut self.random);
                    if let Some(last_ns) = times.last() {
                        let end_ns =
                            last_ns.saturating_add(tuning.trailing_delay_ns(actions.len()));
                        plan.end_ns = plan.end_ns.max(end_ns);
                    }
                    plan.paced
                        .extend((0..).zip(times).map(|(action, at_ns)| ScheduledAction {
                            at_ns,
                            phase: phase_index,
                            action,
                        }));
                }
            }
            plan.phase_actions.push(actions);
        }
        if plan.phase_actions.iter().map(Vec::len).sum::<usize>() as u64 > MAX_ACTIONS {
            return Err(format!(
                "the step exceeds the limit of {MAX_ACTIONS} actions"
            ));
        }
        for (tuning_set, phase_indices) in phases_by_bucket {
            let interleaved = interleave(&plan.phase_actions, &phase_indices);
            if let Some(bucket) = self.buckets.get_mut(tuning_set) {
                plan.paced.extend(
                    interleaved
                        .into_iter()
                        .map(|(phase, action)| ScheduledAction {
                            at_ns: bucket.reserve(1, now_ns),
                            phase,
                            action,
                        }),
                );
            }
        }
        plan.paced.sort_unstable();
        self.apply_client_rate_limit(&mut plan, phases, now_ns);
        plan.end_ns = plan.end_ns.max(plan.last_start_ns());
        Ok(plan)
    }

    /// Delays actions until ClusterLoader2's client rate limiter would allow them.
    fn apply_client_rate_limit(&mut self, plan: &mut StepPlan, phases: &[TestPhase], now_ns: u64) {
        let Some(limiter) = &mut self.client_limiter else {
            return;
        };
        let StepPlan {
            phase_actions,
            paced,
            closed_loop,
            ..
        } = plan;
        // Closed-loop phases rarely share a step with paced phases. If they do, they are rate-limited separately.
        let mut closed_loop_limiter = limiter.clone();
        for scheduled in &mut *paced {
            let requests = request_count(phases, phase_actions, scheduled.phase, scheduled.action);
            scheduled.at_ns += limiter.reserve(requests, now_ns + scheduled.at_ns);
        }
        let phase_indices: Vec<u32> = closed_loop.iter().map(|entry| entry.phase).collect();
        for (phase, action) in interleave(phase_actions, &phase_indices) {
            let wait_ns = closed_loop_limiter
                .reserve(request_count(phases, phase_actions, phase, action), now_ns);
            let closed_loop_phase = closed_loop.iter_mut().find(|entry| entry.phase == phase);
            if let Some(earliest_ns) =
                closed_loop_phase.and_then(|entry| entry.earliest_ns.get_mut(action as usize))
            {
                *earliest_ns = wait_ns;
            }
        }
        // Later steps continue with the limiter that this step has used.
        if paced.is_empty() {
            *limiter = closed_loop_limiter;
        }
    }
}

/// Returns the number of requests for an action. A patch takes two, because the object is read first.
fn request_count(
    phases: &[TestPhase],
    phase_actions: &[Vec<BundleAction>],
    phase: u32,
    action: u32,
) -> usize {
    let phase = phase as usize;
    let members = phases.get(phase).map_or(1, |phase| phase.bundle.len());
    let action = phase_actions
        .get(phase)
        .and_then(|actions| actions.get(action as usize));
    match action.map(|action| action.verb) {
        Some(Verb::Patch) => 2 * members,
        _ => members,
    }
}

/// Interleaves the actions of phases that share a token bucket, round-robin. Returns pairs of phase and action index.
fn interleave(phase_actions: &[Vec<BundleAction>], phases: &[u32]) -> Vec<(u32, u32)> {
    let action_count = |phase: u32| phase_actions.get(phase as usize).map_or(0, Vec::len) as u32;
    let max_count = phases
        .iter()
        .map(|&phase| action_count(phase))
        .max()
        .unwrap_or(0);
    (0..max_count)
        .flat_map(|action| phases.iter().map(move |&phase| (phase, action)))
        .filter(|&(phase, action)| action < action_count(phase))
        .collect()
}

impl StepPlan {
    pub fn action_count(&self) -> usize {
        self.phase_actions.iter().map(Vec::len).sum()
    }

    /// Returns the start time of the last action, relative to the start of the step.
    pub fn last_start_ns(&self) -> u64 {
        let paced = self.paced.last().map(|scheduled| scheduled.at_ns);
        let closed_loop = self
            .closed_loop
            .iter()
            .filter_map(|phase| phase.earliest_ns.last().copied());
        closed_loop.chain(paced).max().unwrap_or(0)
    }

    pub fn only_creates(&self) -> bool {
        self.phase_actions
            .iter()
            .flatten()
            .all(|action| action.verb == Verb::Create)
    }

    /// Returns the number of objects by verb, kind and namespace.
    pub fn object_counts(
        &self,
        phases: &[TestPhase],
    ) -> BTreeMap<(&'static str, String, String), u64> {
        let mut objects = BTreeMap::new();
        for (phase, actions) in phases.iter().zip(&self.phase_actions) {
            for action in actions {
                let namespace = phase.namespaces.get(action.namespace as usize);
                for kind in phase
                    .bundle
                    .iter()
                    .flat_map(|(template, _)| template.kinds())
                {
                    let key = (
                        action.verb.name(),
                        kind.kind.clone(),
                        namespace.cloned().unwrap_or_default(),
                    );
                    *objects.entry(key).or_insert(0) += 1;
                }
            }
        }
        objects
    }
}

#[cfg(test)]
mod tests;
