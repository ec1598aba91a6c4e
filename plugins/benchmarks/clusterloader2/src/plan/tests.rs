use super::*;
use crate::cl2::source::Sources;
use crate::cl2::test::{StepWork, Test};
use std::sync::Arc;

const SEC: u64 = 1_000_000_000;

/// Builds the phases of a test from pairs of tuning set and replica count.
fn phases(of: &[(&str, u32)]) -> Vec<TestPhase> {
    let phases: Vec<String> = of
        .iter()
        .enumerate()
        .map(|(at, (set, replicas))| {
            format!(
                "  - {{namespaceRange: {{min: 1, max: 1}}, replicasPerNamespace: {replicas}, tuningSet: {set}, \
                 objectBundle: [{{basename: o{at}, objectTemplatePath: o.yaml}}]}}"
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

fn shown(plan: &StepPlan) -> Vec<(u64, u32, u32)> {
    plan.paced
        .iter()
        .map(|slot| (slot.at_ns, slot.phase, slot.unit))
        .collect()
}

#[test]
fn phases_of_a_step_run_side_by_side() {
    let phases = phases(&[("even", 2), ("even", 3), ("closed", 5)]);
    let mut state = PlanState::new(1, f64::INFINITY);
    let plan = state.step(&phases, 0).unwrap();
    assert_eq!(
        shown(&plan),
        [
            (0, 0, 0),
            (0, 1, 0),
            (SEC, 0, 1),
            (SEC, 1, 1),
            (2 * SEC, 1, 2)
        ]
    );
    assert_eq!((plan.closed[0].phase, plan.closed[0].workers), (2, 3));
    assert_eq!((plan.actions(), plan.length_ns()), (10, 2 * SEC));
    assert_eq!(plan.end_ns, 3 * SEC);
    assert!(plan.only_creates());
    let key = ("create", "ConfigMap".to_owned(), "t-1".to_owned());
    assert_eq!(plan.objects(&phases), [(key, 10)].into());
    // In the second plan, all objects already exist.
    let again = state.step(&phases, 0).unwrap();
    assert!(
        again
            .units
            .iter()
            .flatten()
            .all(|unit| unit.verb == Verb::Patch)
    );
}

#[test]
fn a_global_rate_is_shared_by_phases_and_steps() {
    let phases = phases(&[("shared", 1), ("shared", 3)]);
    let mut state = PlanState::new(1, f64::INFINITY);
    let plan = state.step(&phases, 0).unwrap();
    assert_eq!(
        shown(&plan),
        [(0, 0, 0), (SEC / 2, 1, 0), (SEC, 1, 1), (3 * SEC / 2, 1, 2)]
    );
    // At 1 s the bucket still owes one token.
    let plan = state.step(&phases, SEC).unwrap();
    assert_eq!(plan.paced.first().unwrap().at_ns, SEC);
}

/// See `initializeWithDefaults` in ClusterLoader2's `client_config.go`. Its `PatchObject` gets the object before
/// patching it.
#[test]
fn clients_send_no_faster_than_those_of_clusterloader2() {
    let phases = self::phases(&[("closed", 5)]);
    let mut state = PlanState::new(1, 1.0);
    let plan = state.step(&phases, 0).unwrap();
    assert_eq!(
        plan.closed[0].earliest_ns,
        [0, 0, 1, 2, 3].map(|at| at * SEC)
    );
    let patches = state.step(&phases, 3 * SEC).unwrap();
    let earliest = [1, 3, 5, 7, 9].map(|at| at * SEC);
    assert_eq!(patches.closed[0].earliest_ns, earliest);
    let paced = self::phases(&[("even", 5)]);
    let plan = PlanState::new(1, 0.5).step(&paced, 0).unwrap();
    assert_eq!(
        shown(&plan),
        [0, 2, 4, 6, 8].map(|at| (at * SEC, 0, at as u32 / 2))
    );
}
