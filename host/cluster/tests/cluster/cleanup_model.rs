//! A seeded model test of the cleanup, over random objects, finalizers, permissions and failures.
//!
//! `KPERF_TEST_SEEDS=0..300` selects other seeds.

mod scenario;
mod world;

use std::{
    env,
    ops::Range,
    time::{Duration, Instant},
};

use kperf_cluster::session::cleanup::{CleanupReport, clean_up};
use tokio::task::JoinSet;

use self::{
    scenario::{Fault, Scenario},
    world::World,
};

const DEFAULT_SEEDS: Range<u64> = 0..24;
const CONCURRENT_SCENARIOS: usize = 24;
/// A healthy cleanup that reaches half of this time has waited for a timeout.
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(200);
const FAULTY_TIMEOUT: Duration = Duration::from_secs(14);

fn seeds() -> Range<u64> {
    env::var("KPERF_TEST_SEEDS").map_or(DEFAULT_SEEDS, |range| {
        let (start, end) = range.split_once("..").expect("a range such as 0..300");
        start.parse().unwrap()..end.parse().unwrap()
    })
}

#[test]
fn default_seeds_have_every_fault_and_dependency() {
    let scenarios: Vec<_> = DEFAULT_SEEDS.map(Scenario::new).collect();
    let has = |is_match: &dyn Fn(&Scenario) -> bool| scenarios.iter().any(is_match);
    assert!(has(&|scenario| matches!(
        scenario.fault,
        Fault::ForbiddenList(_)
    )));
    assert!(has(&|scenario| matches!(
        scenario.fault,
        Fault::ForbiddenDeletion(_)
    )));
    assert!(has(&|scenario| scenario.fault == Fault::TransientErrors));
    assert!(has(&|scenario| scenario.fault == Fault::DeadController));
    for has_record in [false, true] {
        assert!(has(
            &|scenario| scenario.has_record == has_record && scenario.shared_crd.is_some()
        ));
        assert!(has(&|scenario| {
            let finalizers = || {
                scenario
                    .groups
                    .iter()
                    .filter_map(|group| group.finalizer.as_ref())
            };
            scenario.has_record == has_record
                && scenario.is_healthy()
                && finalizers().any(|finalizer| !finalizer.needs.is_empty())
                && finalizers().any(|finalizer| !finalizer.waits_for.is_empty())
        }));
    }
}

#[tokio::test]
async fn cleanup_keeps_its_invariants() {
    let (mut running, mut failures) = (JoinSet::new(), Vec::new());
    for seed in seeds() {
        if running.len() >= CONCURRENT_SCENARIOS {
            failures.extend(running.join_next().await.unwrap().unwrap());
        }
        running.spawn(check(Scenario::new(seed)));
    }
    failures.extend(running.join_all().await.into_iter().flatten());
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Describes the scenario if it violates an invariant.
async fn check(scenario: Scenario) -> Option<String> {
    let world = World::create(&scenario).await;
    let cluster = world.cluster_with_fault().await;
    let timeout = if scenario.is_healthy() {
        HEALTHY_TIMEOUT
    } else {
        FAULTY_TIMEOUT
    };
    let (run, start) = ("r1".parse().unwrap(), Instant::now());
    let recorded = scenario.has_record.then_some(&world.record);
    let result = tokio::select! {
        report = clean_up(&cluster, &run, recorded, timeout, |_| {}) => Ok(report),
        violation = world.run_controller() => Err(violation),
    };
    let violation = match &result {
        Ok(report) => check_result(&scenario, &world, report, start.elapsed()).await?,
        Err(violation) => violation.clone(),
    };
    Some(format!("{violation}\n{scenario:?}\n{result:?}"))
}

async fn check_result(
    scenario: &Scenario,
    world: &World<'_>,
    report: &CleanupReport,
    elapsed: Duration,
) -> Option<String> {
    let remaining = world.remaining_groups().await;
    let is_left = |index: &usize| !scenario.is_undetectable(*index) || report.notes.is_empty();
    if let Some(name) = world.missing_foreign_object().await {
        Some(format!("{name} was deleted, but is not of the run"))
    } else if let Some(violation) = world.check_support_objects().await {
        Some(violation)
    } else if report.is_complete()
        && (remaining.iter().any(is_left) || world.has_containers().await)
    {
        Some(format!(
            "the cleanup succeeded, but objects remain: groups {remaining:?}"
        ))
    } else if scenario.shared_crd.is_some() && (report.leftover_count != 1 || !remaining.is_empty())
    {
        Some("the shared CRD is not the only leftover".to_owned())
    } else if scenario.is_healthy() && scenario.shared_crd.is_none() && !report.is_complete() {
        Some("a healthy cleanup failed".to_owned())
    } else if scenario.is_healthy() && elapsed >= HEALTHY_TIMEOUT / 2 {
        Some("a healthy cleanup waited for a timeout".to_owned())
    } else {
        None
    }
}
