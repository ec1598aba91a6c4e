use super::*;
use crate::test_config::file_loader::Sources;
use crate::test_config::resolved::{StepWork, Test};
use std::sync::Arc;

const SEC: u64 = 1_000_000_000;

/// Builds the phases of a test from pairs of tuning set and replica count.
fn phases(specs: &[(&str, u32)]) -> Vec<TestPhase> {
    let phases: Vec<String> = specs
        .iter()
        .enumerate()
        .map(|(index, (set, replicas))| {
            format!(
                "  - {{namespaceRange: {{min: 1, max: 1}}, replicasPerNamespace: {replicas}, tuningSet: {set}, \
                 objectBundle: [{{basename: o{index}, objectTemplatePath: o.yaml}}]}}"
            )
        })
        .collect();
    let config = format!(
        "name: t\ntuningSets:\n- {{name: even, qpsLoad: {{qps: 1}}}}\n- {{name: shared, globalQPSLoad: {{qps: 2, burst: 1}}}}\n\
         - {{name: closed, parallelismLimitedLoad: {{parallelismLimit: 3}}}}\nsteps:\n- phases:\n{}\n",
        phases.join("\n")
    );
    let read = move |path: &str| match path {
        "c.yaml" => Ok(config.clone()),
        _ => Ok("apiVersion: v1\nkind: ConfigMap\n".to_owned()),
    };
    let sources = Sources::new(Arc::new(read), "", 1, serde_json::Map::new());
    let test = Test::load(&sources, "c.yaml", "t").unwrap();
    match &test.steps[0].work {
        StepWork::Phases(phases) => phases.clone(),
        StepWork::Measurements(_) => panic!("expected a step with phases"),
    }
}

fn to_tuples(plan: &StepPlan) -> Vec<(u64, u32, u32)> {
    plan.paced
        .iter()
        .map(|scheduled| (scheduled.at_ns, scheduled.phase, scheduled.action))
        .collect()
}

#[test]
fn phases_of_a_step_are_scheduled_concurrently() {
    let phases = phases(&[("even", 2), ("even", 3), ("closed", 5)]);
    let mut planner = Planner::new(1, f64::INFINITY);
    let plan = planner.plan_step(&phases, 0).unwrap();
    assert_eq!(
        to_tuples(&plan),
        [
            (0, 0, 0),
            (0, 1, 0),
            (SEC, 0, 1),
            (SEC, 1, 1),
            (2 * SEC, 1, 2)
        ]
    );
    assert_eq!(
        (plan.closed_loop[0].phase, plan.closed_loop[0].workers),
        (2, 3)
    );
    assert_eq!((plan.action_count(), plan.last_start_ns()), (10, 2 * SEC));
    assert_eq!(plan.end_ns, 3 * SEC);
    assert!(plan.only_creates());
    let key = ("create", "ConfigMap".to_owned(), "t-1".to_owned());
    assert_eq!(plan.object_counts(&phases), [(key, 10)].into());
    // In the second plan, all objects already exist.
    let second_plan = planner.plan_step(&phases, 0).unwrap();
    assert!(
        second_plan
            .phase_actions
            .iter()
            .flatten()
            .all(|action| action.verb == Verb::Patch)
    );
}

#[test]
fn global_qps_bucket_is_shared_across_phases_and_steps() {
    let phases = phases(&[("shared", 1), ("shared", 3)]);
    let mut planner = Planner::new(1, f64::INFINITY);
    let plan = planner.plan_step(&phases, 0).unwrap();
    assert_eq!(
        to_tuples(&plan),
        [(0, 0, 0), (SEC / 2, 1, 0), (SEC, 1, 1), (3 * SEC / 2, 1, 2)]
    );
    // At 1 s the bucket still owes one token.
    let plan = planner.plan_step(&phases, SEC).unwrap();
    assert_eq!(plan.paced.first().unwrap().at_ns, SEC);
}

/// See `initializeWithDefaults` in ClusterLoader2's `client_config.go`. Its `PatchObject` gets the object before
/// patching it.
#[test]
fn applies_clusterloader2_client_rate_limit() {
    let phases = self::phases(&[("closed", 5)]);
    let mut planner = Planner::new(1, 1.0);
    let plan = planner.plan_step(&phases, 0).unwrap();
    assert_eq!(
        plan.closed_loop[0].earliest_ns,
        [0, 0, 1, 2, 3].map(|second| second * SEC)
    );
    let patches = planner.plan_step(&phases, 3 * SEC).unwrap();
    let earliest = [1, 3, 5, 7, 9].map(|second| second * SEC);
    assert_eq!(patches.closed_loop[0].earliest_ns, earliest);
    let paced = self::phases(&[("even", 5)]);
    let plan = Planner::new(1, 0.5).plan_step(&paced, 0).unwrap();
    assert_eq!(
        to_tuples(&plan),
        [0, 2, 4, 6, 8].map(|second| (second * SEC, 0, second as u32 / 2))
    );
}
