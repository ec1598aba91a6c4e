//! A seeded property test of the four guarantees: no harm, no false pass, true figures, nothing lost.
//!
//! Each seed selects a kind of run, a fault, the behaviour of an observed component, and how the run ends. The oracle is
//! the simulator's audit log and its final state. `tests/README.md` shows how to run other seeds and other binaries.

mod audit_log;
mod component;
mod execution;
mod oracle;
mod scenario;

use std::{env, ops::Range, sync::Mutex, thread};

use kperf_tests::{Kperf, kperf};

use self::scenario::Scenario;

const DEFAULT_SEEDS: Range<u64> = 0..28;
/// The runs mostly wait.
const CONCURRENCY: usize = 6;

fn seeds() -> Range<u64> {
    env::var("KPERF_TEST_SEEDS").map_or(DEFAULT_SEEDS, |range| {
        let (start, end) = range
            .split_once("..")
            .expect("KPERF_TEST_SEEDS must be a range such as 0..300");
        start.parse().unwrap()..end.parse().unwrap()
    })
}

/// Prints the violations of a seed, and returns whether it has none.
fn holds_for(seed: u64) -> bool {
    let kperf = env::var("KPERF_TEST_BINARY").map_or_else(|_| kperf!(), |path| Kperf::new(&path));
    let scenario = Scenario::from_seed(seed);
    let observed = execution::run(&kperf, &scenario);
    let violations = oracle::violations(&scenario, &observed);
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
    let pending = Mutex::new(seeds());
    let next_seed = || pending.lock().unwrap().next();
    let failed = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..CONCURRENCY {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    if !holds_for(seed) {
                        failed.lock().unwrap().push(seed);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}
