//! A seeded property test of the four guarantees: no harm, no false pass, true figures, nothing lost. Healthy controls
//! must pass, which rules out false alarms.
//!
//! Each seed selects a kind of run, a fault, the behaviour of an observed component, and how the run ends. The oracle is
//! the simulator's audit log and its final state. `tests/README.md` shows how to run other seeds and other binaries.

mod audit_log;
mod component;
mod execution;
mod experiment;
mod healthy_control;
mod oracle;
mod pause_detector;
mod request_figures;
mod scenario;
mod secrets_and_privileges;

use std::{env, sync::Mutex, thread};

use kperf_tests::kperf;

use self::{
    component::Behaviour,
    scenario::{EXPERIMENT_KINDS, Ending, RUN_KINDS, Scenario},
};

/// [`default_seeds_cover_every_kind_of_run`] states what these seeds must cover.
const RUN_SEEDS: &[u64] = &[
    0, 8, 9, 17, 25, 397, 20, // Healthy controls.
    112, 106, 58, 101, 144, 26, 860, // Harmful faults.
    2, 5, 405, // Random errors, a memory spike and a scrape outage.
    21, 1, 23, 3, 4, 18, 19, 6, // Signals.
];
const EXPERIMENT_SEEDS: &[u64] = &[
    5, 34, 0, 37, 8, 3, // Healthy controls.
    6, 31, 2, 33, // Faults.
];
/// The runs mostly wait.
const CONCURRENCY: usize = 6;

fn seeds(default: &[u64]) -> Vec<u64> {
    env::var("KPERF_TEST_SEEDS").map_or(default.to_vec(), |range| {
        let (start, end) = range
            .split_once("..")
            .expect("KPERF_TEST_SEEDS must be a range such as 0..300");
        (start.parse().unwrap()..end.parse().unwrap()).collect()
    })
}

/// Prints the violations of a scenario, and returns whether it has none.
fn holds_for(scenario: &Scenario) -> bool {
    let kperf = kperf!();
    let mut observed = execution::run(&kperf, scenario);
    let violations = if scenario.is_experiment {
        experiment::violations(&kperf, scenario, &mut observed)
    } else {
        oracle::violations(scenario, &observed)
    };
    if violations.is_empty() {
        eprintln!(
            "ok: {scenario:?}, exit code {:?}, max pause {:?}",
            observed.output.code, observed.max_pause
        );
    } else {
        eprintln!(
            "FAILED: {scenario:?}, max pause {:?}\n{}\n{}{}",
            observed.max_pause,
            violations.join("\n"),
            observed.output.stderr,
            observed.output.stdout
        );
    }
    violations.is_empty()
}

#[test]
fn guarantees_hold_for_every_kind_of_run() {
    check_seeds(seeds(RUN_SEEDS), Scenario::from_seed);
}

#[test]
fn guarantees_hold_for_resumed_experiments() {
    check_seeds(seeds(EXPERIMENT_SEEDS), Scenario::experiment_from_seed);
}

/// A new choice in [`Scenario`] changes the meaning of the seeds.
#[test]
fn default_seeds_cover_every_kind_of_run() {
    let runs = || RUN_SEEDS.iter().copied().map(Scenario::from_seed);
    let finished = || runs().filter(|run| run.ending == Ending::Complete);
    for kind in RUN_KINDS {
        assert!(
            finished().any(|run| run.kind == kind && run.is_healthy()),
            "{kind:?} has no healthy control"
        );
        assert!(
            finished().any(|run| run.kind == kind && run.has_harmful_fault()),
            "{kind:?} never finishes with a harmful fault"
        );
        assert!(
            runs().any(|run| run.kind == kind && run.ending != Ending::Complete),
            "{kind:?} gets no signal"
        );
    }
    for behaviour in [Behaviour::Steady, Behaviour::Spike, Behaviour::Outage] {
        assert!(
            finished().any(|run| run.component == behaviour && run.limits_component()),
            "no threshold is evaluated on a component with {behaviour:?}"
        );
    }
}

#[test]
fn default_seeds_cover_every_kind_of_experiment() {
    let seeds = || EXPERIMENT_SEEDS.iter().copied();
    let experiments = || seeds().map(Scenario::experiment_from_seed);
    for kind in EXPERIMENT_KINDS {
        assert!(
            experiments().any(|experiment| experiment.kind == kind && experiment.is_healthy()),
            "{kind:?} has no healthy control"
        );
    }
    assert!(experiments().any(|experiment| experiment.has_harmful_fault()));
    assert!(experiments().any(|experiment| matches!(experiment.ending, Ending::Signal(..))));
    assert!(experiments().any(|experiment| matches!(experiment.ending, Ending::Kill(_))));
}

fn check_seeds(seeds: Vec<u64>, scenario: fn(u64) -> Scenario) {
    let pending = Mutex::new(seeds.into_iter());
    let next_seed = || pending.lock().unwrap().next();
    let failed = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..CONCURRENCY {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    if !holds_for(&scenario(seed)) {
                        failed.lock().unwrap().push(seed);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}
