//! A seeded property test of the four guarantees: no harm, no false pass, true figures, nothing lost.
//!
//! Each seed selects a kind of run, a fault, the behaviour of an observed component, and how the run ends. The oracle is
//! the simulator's audit log and its final state. `tests/README.md` shows how to run other seeds and other binaries.

mod audit_log;
mod component;
mod execution;
mod experiment;
mod oracle;
mod scenario;

use std::{env, ops::Range, sync::Mutex, thread};

use kperf_tests::{Kperf, kperf};

use self::scenario::Scenario;

const RUN_SEEDS: Range<u64> = 0..28;
const EXPERIMENT_SEEDS: Range<u64> = 0..12;
/// The runs mostly wait.
const CONCURRENCY: usize = 6;

fn seeds(default: Range<u64>) -> Range<u64> {
    env::var("KPERF_TEST_SEEDS").map_or(default, |range| {
        let (start, end) = range
            .split_once("..")
            .expect("KPERF_TEST_SEEDS must be a range such as 0..300");
        start.parse().unwrap()..end.parse().unwrap()
    })
}

/// Prints the violations of a scenario, and returns whether it has none.
fn holds_for(scenario: &Scenario) -> bool {
    let kperf = env::var("KPERF_TEST_BINARY").map_or_else(|_| kperf!(), |path| Kperf::new(&path));
    let mut observed = execution::run(&kperf, scenario);
    let violations = if scenario.is_experiment {
        experiment::violations(&kperf, scenario, &mut observed)
    } else {
        oracle::violations(scenario, &observed)
    };
    if violations.is_empty() {
        eprintln!("ok: {scenario:?}, exit code {:?}", observed.output.code);
    } else {
        eprintln!(
            "FAILED: {scenario:?}\n{}\n{}{}",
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

fn check_seeds(seeds: Range<u64>, scenario: fn(u64) -> Scenario) {
    let pending = Mutex::new(seeds);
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
