//! Plans and schedules the actions of a step with phases. Planning does not access the cluster, so a dry run uses the
//! same plan.

use std::collections::BTreeMap;

use kperf_sdk::random::Random;

use crate::cl2::reconcile::{MAX_ACTIONS, Reconciler, Unit, Verb};
use crate::cl2::test::TestPhase;
use crate::cl2::tuning::{TokenBucket, Tuning, schedule};

/// Plans steps, keeping object counts and rate limiter state between them.
#[derive(Clone, Debug)]
pub struct PlanState {
    /// Tracks the number of existing objects.
    pub reconciler: Reconciler,
    buckets: BTreeMap<String, TokenBucket>,
    random: Random,
    /// Emulates the rate limiter of ClusterLoader2's clients. `None` means unlimited.
    clients: Option<TokenBucket>,
}

/// An action with its start time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    /// Nanoseconds from the start of the step.
    pub at_ns: u64,
    /// Index of the phase in the step.
    pub phase: u32,
    /// Index of the action in the phase.
    pub unit: u32,
}

#[derive(Clone, Debug, Default)]
pub struct StepPlan {
    /// The actions of each phase.
    pub units: Vec<Vec<Unit>>,
    /// The actions of all paced phases, sorted by start time.
    pub paced: Vec<Slot>,
    /// The parallelism-limited phases, which are not paced.
    pub closed: Vec<Closed>,
    /// Minimum duration of the step.
    pub end_ns: u64,
}

/// A closed-loop phase: each worker starts its next action when the previous action finishes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Closed {
    /// Index of the phase in the step.
    pub phase: u32,
    pub workers: u32,
    /// Earliest start of each action, in nanoseconds from the start of the step.
    pub earliest_ns: Vec<u64>,
}

impl PlanState {
    /// Creates a planner that assumes no objects exist. `seed` makes random schedules reproducible. `client_rate` is
    /// the client rate limit in req/s, with a burst of twice that rate.
    pub fn new(seed: u64, client_rate: f64) -> Self {
        Self {
            reconciler: Reconciler::default(),
            buckets: BTreeMap::new(),
            random: Random::of(&[seed, kperf_sdk::random::digest(b"tuning sets")]),
            clients: client_rate
                .is_finite()
                .then(|| TokenBucket::new(client_rate, (2.0 * client_rate) as u32)),
        }
    }

    /// Plans the phases of a step that starts at `now_ns`.
    pub fn step(&mut self, phases: &[TestPhase], now_ns: u64) -> Result<StepPlan, String> {
        let mut plan = StepPlan::default();
        let mut shared: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for (at, phase) in phases.iter().enumerate() {
            let at = at as u32;
            let units = self.reconciler.plan(
                &phase.namespaces,
                &phase.identities(),
                phase.replicas_per_namespace,
            )?;
            match &phase.tuning {
                Tuning::ParallelismLimited { limit } => plan.closed.push(Closed {
                    phase: at,
                    workers: *limit,
                    earliest_ns: vec![0; units.len()],
                }),
                Tuning::GlobalQps { qps, burst } => {
                    self.buckets
                        .entry(phase.tuning_set.clone())
                        .or_insert_with(|| TokenBucket::new(*qps, *burst));
                    shared.entry(&phase.tuning_set).or_default().push(at);
                }
                tuning => {
                    let times = schedule(tuning, units.len(), &mut self.random);
                    if let Some(last_ns) = times.last() {
                        let end_ns = last_ns.saturating_add(tuning.rest_ns(units.len()));
                        plan.end_ns = plan.end_ns.max(end_ns);
                    }
                    plan.paced
                        .extend((0..).zip(times).map(|(unit, at_ns)| Slot {
                            at_ns,
                            phase: at,
                            unit,
                        }));
                }
            }
            plan.units.push(units);
        }
        if plan.units.iter().map(Vec::len).sum::<usize>() as u64 > MAX_ACTIONS {
            return Err(format!(
                "the step exceeds the limit of {MAX_ACTIONS} actions"
            ));
        }
        for (tuning_set, sharing) in shared {
            let turns = in_turns(&plan.units, &sharing);
            if let Some(bucket) = self.buckets.get_mut(tuning_set) {
                plan.paced
                    .extend(turns.into_iter().map(|(phase, unit)| Slot {
                        at_ns: bucket.take(1, now_ns),
                        phase,
                        unit,
                    }));
            }
        }
        plan.paced.sort_unstable();
        self.slow_down(&mut plan, phases, now_ns);
        plan.end_ns = plan.end_ns.max(plan.length_ns());
        Ok(plan)
    }

    /// Delays actions until ClusterLoader2's client rate limiter would allow them.
    fn slow_down(&mut self, plan: &mut StepPlan, phases: &[TestPhase], now_ns: u64) {
        let Some(clients) = &mut self.clients else {
            return;
        };
        let StepPlan {
            units,
            paced,
            closed,
            ..
        } = plan;
        // Closed-loop phases rarely share a step with paced phases. If they do, they are rate-limited separately.
        let mut of_closed = clients.clone();
        for slot in &mut *paced {
            let requests = requests(phases, units, slot.phase, slot.unit);
            slot.at_ns += clients.take(requests, now_ns + slot.at_ns);
        }
        let numbers: Vec<u32> = closed.iter().map(|closed| closed.phase).collect();
        for (phase, unit) in in_turns(units, &numbers) {
            let wait_ns = of_closed.take(requests(phases, units, phase, unit), now_ns);
            let own = closed.iter_mut().find(|closed| closed.phase == phase);
            if let Some(earliest_ns) = own.and_then(|own| own.earliest_ns.get_mut(unit as usize)) {
                *earliest_ns = wait_ns;
            }
        }
        if paced.is_empty() {
            *clients = of_closed;
        }
    }
}

/// Returns the number of requests for an action. A patch takes two, because the object is read first.
fn requests(phases: &[TestPhase], units: &[Vec<Unit>], phase: u32, unit: u32) -> usize {
    let phase = phase as usize;
    let members = phases.get(phase).map_or(1, |phase| phase.bundle.len());
    let unit = units.get(phase).and_then(|units| units.get(unit as usize));
    match unit.map(|unit| unit.verb) {
        Some(Verb::Patch) => 2 * members,
        _ => members,
    }
}

/// Interleaves the actions of phases that share a token bucket, round-robin.
fn in_turns(units: &[Vec<Unit>], phases: &[u32]) -> Vec<(u32, u32)> {
    let of = |phase: u32| units.get(phase as usize).map_or(0, Vec::len) as u32;
    let most = phases.iter().map(|&phase| of(phase)).max().unwrap_or(0);
    (0..most)
        .flat_map(|unit| phases.iter().map(move |&phase| (phase, unit)))
        .filter(|&(phase, unit)| unit < of(phase))
        .collect()
}

impl StepPlan {
    pub fn actions(&self) -> usize {
        self.units.iter().map(Vec::len).sum()
    }

    /// Returns the start time of the last action, relative to the start of the step.
    pub fn length_ns(&self) -> u64 {
        let paced = self.paced.last().map(|slot| slot.at_ns);
        let closed = self
            .closed
            .iter()
            .filter_map(|closed| closed.earliest_ns.last().copied());
        closed.chain(paced).max().unwrap_or(0)
    }

    pub fn only_creates(&self) -> bool {
        self.units
            .iter()
            .flatten()
            .all(|unit| unit.verb == Verb::Create)
    }

    /// Returns the number of objects by verb, kind and namespace.
    pub fn objects(&self, phases: &[TestPhase]) -> BTreeMap<(&'static str, String, String), u64> {
        let mut objects = BTreeMap::new();
        for (phase, units) in phases.iter().zip(&self.units) {
            for unit in units {
                let namespace = phase.namespaces.get(unit.namespace as usize);
                for kind in phase
                    .bundle
                    .iter()
                    .flat_map(|(template, _)| template.kinds())
                {
                    let key = (
                        unit.verb.name(),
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
