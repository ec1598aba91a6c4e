//! Declares the changes of a test in a dry run, for the host's preview.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview;

use crate::execute::count_existing_objects;
use crate::measurements::pod_startup::transition_latencies::Definition;
use crate::test_config::reconcile_replicas::{BundleAction, Reconciler, Verb};
use crate::test_config::resolved::{StepWork, Test, TestPhase};

pub(crate) fn declare(test: &Test, definition: Definition) {
    let creates_namespaces = test.namespaces > 0;
    dry_run_preview::declare(creates_namespaces.then(dry_run_preview::namespace_creation));
    let own_namespaces = test.own_namespaces();
    let new_namespaces: BTreeSet<String> = own_namespaces
        .filter(|_| !test.enable_existing_namespaces)
        .collect();
    let namespaces = test.all_namespaces();
    let mut reconciler = Reconciler::default();
    for step in &test.steps {
        match &step.work {
            StepWork::Measurements(calls) => {
                for call in calls {
                    call.task.declare_requests(definition, &namespaces);
                }
            }
            StepWork::Phases(phases) => {
                if let Err(failure) = count_existing_objects(&mut reconciler, phases) {
                    dry_run_preview::warn_incomplete(&step.name, &failure);
                }
                for phase in phases {
                    let replicas = phase.replicas_per_namespace;
                    // The run reports a phase that cannot be planned and changes no objects for it.
                    let actions =
                        reconciler.plan(&phase.namespaces, &phase.object_set_keys(), replicas);
                    let actions = actions.unwrap_or_default();
                    declare_actions(phase, actions, &new_namespaces);
                }
            }
        }
    }
}

/// Declares every operation that may affect an existing object. For other operations, one per verb and namespace is
/// enough to check the permission.
fn declare_actions(
    phase: &TestPhase,
    actions: Vec<BundleAction>,
    new_namespaces: &BTreeSet<String>,
) {
    let namespace_name = |index: u32| {
        phase
            .namespaces
            .get(index as usize)
            .map_or("", String::as_str)
    };
    let templates = phase.bundle.iter().map(|(template, _)| template);
    let objects =
        templates.flat_map(|template| template.kinds().iter().map(move |kind| (template, kind)));
    let (creations, changes): (Vec<_>, Vec<_>) = actions
        .into_iter()
        .partition(|action| action.verb == Verb::Create);
    let mut counts: BTreeMap<_, u64> = BTreeMap::new();
    for action in creations {
        *counts.entry(action.namespace).or_default() += 1;
    }
    for (namespace, count) in counts {
        for (_, kind) in objects.clone() {
            let manifest = json!({"apiVersion": kind.api_version, "kind": kind.kind});
            dry_run_preview::declare_creations(&manifest, namespace_name(namespace), count);
        }
    }
    let mut declared = BTreeSet::new();
    let changes = changes.into_iter().filter(|action| {
        !new_namespaces.contains(namespace_name(action.namespace))
            || declared.insert((action.verb, action.namespace))
    });
    dry_run_preview::declare(changes.flat_map(|action| {
        let namespace = namespace_name(action.namespace);
        objects.clone().map(move |(template, kind)| {
            // Without a name, the host does not search for the object.
            let name = match new_namespaces.contains(namespace) {
                true => String::new(),
                false => template.name(action.index),
            };
            match action.verb {
                Verb::Delete => Operation::delete(kind.clone(), namespace, name),
                _ => Operation::merge_patch(kind.clone(), namespace, name, &json!({})),
            }
        })
    }));
}
