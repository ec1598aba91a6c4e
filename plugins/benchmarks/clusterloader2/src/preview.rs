//! Declares the changes of a test in a dry run, for the host's preview.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::preview;

use crate::cl2::reconcile::{Reconciler, Unit, Verb};
use crate::cl2::test::{StepWork, Test, TestPhase};
use crate::execute::look_up_unknown;
use crate::measurements::Task;

pub(crate) fn declare(context: &RunContext, test: &Test) {
    let creates_namespaces = test.namespaces > 0;
    preview::declare(
        context,
        creates_namespaces.then(preview::namespace_creation),
    );
    let own_namespaces = test.own_namespaces();
    let new_namespaces: BTreeSet<String> = own_namespaces
        .filter(|_| !test.enable_existing_namespaces)
        .collect();
    let mut reconciler = Reconciler::default();
    for step in &test.steps {
        match &step.work {
            StepWork::Measurements(calls) => {
                let patches = calls.iter().filter_map(|call| match &call.task {
                    Task::NodeSync(task) => task.preview(),
                    _ => None,
                });
                preview::declare(context, patches);
            }
            StepWork::Phases(phases) => {
                if let Err(failure) = look_up_unknown(&mut reconciler, phases) {
                    preview::warn_incomplete(&step.name, &failure);
                }
                for phase in phases {
                    let replicas = phase.replicas_per_namespace;
                    // The run reports a phase that cannot be planned and changes no objects for it.
                    let units = reconciler.plan(&phase.namespaces, &phase.identities(), replicas);
                    let units = units.unwrap_or_default();
                    preview::declare(context, operations(phase, units, &new_namespaces));
                }
            }
        }
    }
}

/// Returns every operation that may affect an existing object. For other operations, one per verb and namespace is
/// enough to check the permission.
fn operations<'a>(
    phase: &'a TestPhase,
    units: Vec<Unit>,
    new_namespaces: &'a BTreeSet<String>,
) -> impl Iterator<Item = Operation> + 'a {
    let namespace_of = |unit: &Unit| {
        let namespace = phase.namespaces.get(unit.namespace as usize);
        namespace.map_or("", String::as_str)
    };
    let mut declared = BTreeSet::new();
    let units = units.into_iter().filter(move |unit| {
        let may_hit = unit.verb != Verb::Create && !new_namespaces.contains(namespace_of(unit));
        may_hit || declared.insert((unit.verb, unit.namespace))
    });
    units.flat_map(move |unit| {
        let namespace = namespace_of(&unit);
        phase.bundle.iter().flat_map(move |(template, _)| {
            template.kinds().iter().map(move |kind| {
                let name = template.name(unit.index);
                match unit.verb {
                    Verb::Create => preview::creation(kind, namespace),
                    Verb::Patch => {
                        Operation::merge_patch(kind.clone(), namespace, name, &json!({}))
                    }
                    Verb::Delete => Operation::delete(kind.clone(), namespace, name),
                }
            })
        })
    })
}
