//! Describes the progress and the result of a cleanup.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    CleanupProgress, CleanupReport, LeftoverObject, RunObjects,
    gap::Severity,
    inventory::{Inventory, Kind},
    label_search::is_transient,
    listed_object::{ListedObject, Status},
    terminating_namespaces::Abandonment,
};
use crate::{
    access::{ledger::WHOLE_CLUSTER, run_id::RUN_LABEL},
    api::Code,
    server_metrics::is_extension_group,
    session::run_objects::Origin,
};

/// Maximum number of objects per resource that are reported by name.
const MAX_NAMED_OBJECTS: usize = 100;
const MAX_ERRORS: usize = 20;
pub(super) const MAX_NAMES_IN_MESSAGE: usize = 5;

pub(super) fn progress(inventory: &Inventory) -> CleanupProgress {
    let error = inventory.kinds.iter().find_map(|(resource, kind)| {
        let failures = kind.listing.gaps.values().map(|gap| &gap.failure);
        let failure = failures
            .chain(kind.blocking_error())
            .find(|failure| is_transient(failure))?;
        Some(format!("{resource}: {failure}"))
    });
    let terminating = inventory
        .objects_and_dependents()
        .filter(|(_, object)| object.status == Status::Terminating)
        // Prefer an object with a finalizer.
        .min_by_key(|(_, object)| !object.has_finalizer)
        .map(|(kind, object)| to_leftover(kind, object).to_string());
    CleanupProgress {
        deleted: inventory
            .kinds
            .values()
            .map(|kind| kind.deleted.len() as u64)
            .sum(),
        remaining: inventory.objects().count() as u64,
        blocker: error.or(terminating),
    }
}

/// Adds the state of the inventory to the report. `retains_objects` means that the order has held back a deletion.
pub(super) fn conclude(
    inventory: &Inventory,
    run: &RunObjects,
    retains_objects: bool,
    report: &mut CleanupReport,
) {
    for (resource, kind) in &inventory.kinds {
        let objects = &kind.listing.owned;
        if !kind.deleted.is_empty() {
            report
                .deleted
                .insert(resource.clone(), kind.deleted.len() as u64);
        }
        report.leftover_count += objects.len() as u64;
        let named = objects.values().take(MAX_NAMED_OBJECTS);
        report
            .leftovers
            .extend(named.map(|object| to_leftover(kind, object)));
        report.errors.extend(
            kind.blocking_error()
                .map(|failure| format!("{resource}: {failure}")),
        );
        if !kind.listing.foreign.is_empty() {
            report.notes.push(format!(
                "{resource}: skipped objects that the run did not create: {}; another client may have copied the label {RUN_LABEL} to them",
                join_names(&Vec::from_iter(&kind.listing.foreign))
            ));
        }
    }
    report.runner_namespaces =
        &inventory.ownership.runner_namespaces - &inventory.containers.namespaces;
    for (leftover, message) in &inventory.ownership.retained {
        report.leftover_count += 1;
        report.leftovers.push(leftover.clone());
        report.errors.push(message.clone());
    }
    add_gaps(inventory, run, report);
    report.errors.truncate(MAX_ERRORS);
    for (resource, failure) in &inventory.unverified {
        report.notes.push(format!(
            "{resource}: deleted with the run's namespaces, but the deletion could not be verified: {failure}"
        ));
    }
    add_unavailable_apis(inventory, run, report);
    if let Some(names) = abandoned_namespaces(inventory, Abandonment::NoController) {
        report.notes.push(format!(
            "namespace {names} is empty, but remains terminating, because no namespace controller has processed it"
        ));
    }
    add_remaining_dependent(inventory, report);
    if retains_objects {
        report.notes.push(match report.errors.is_empty() {
            true => "retained the remaining objects, because pending finalizers may need them; wait for the finalizers or \
                     remove them, then repeat the cleanup",
            false => "retained the remaining objects, because the finalizers of objects that could not be listed or \
                      deleted may need them; resolve the error, then repeat the cleanup",
        }.to_owned());
    }
}

/// Names one dependent with a finalizer, preferably a terminating one.
fn add_remaining_dependent(inventory: &Inventory, report: &mut CleanupReport) {
    let dependent = inventory
        .dependents()
        .filter(|(_, object)| {
            object.has_finalizer
                && (object.status == Status::Terminating || report.leftover_count > 0)
        })
        .max_by_key(|(_, object)| object.status == Status::Terminating);
    if let Some((kind, object)) = dependent {
        report.notes.push(format!(
            "a dependent of the run's objects remains: {}",
            to_leftover(kind, object)
        ));
    }
}

/// Reports the failed lists. A collection in which the run may have objects according to its ledger gets its own message.
/// The denied searches of other collections get one message per namespace.
fn add_gaps(inventory: &Inventory, run: &RunObjects, report: &mut CleanupReport) {
    let mut denials = BTreeMap::<_, Vec<_>>::new();
    let mut reported = BTreeSet::new();
    for (kind, namespace, gap) in inventory.gaps() {
        let resource = &kind.target.resource;
        let is_denial = gap.failure.code == Code::Forbidden;
        if is_denial && !gap.is_in_ledger {
            denials
                .entry((gap.severity, namespace))
                .or_default()
                .push(resource);
        } else if reported.insert(resource) {
            let message = format!("{resource}: {}", gap.failure);
            report.add_message(gap.severity == Severity::Error, is_denial, message);
        }
    }
    for ((severity, namespace), mut resources) in denials {
        // The message names only the first resources, so it starts with the custom resources, which users recognise.
        resources.sort_by_key(|resource| !is_extension_group(&resource.group));
        let (kinds, place) = (
            join_names(&resources),
            describe_place(namespace, run.origin),
        );
        let searched = inventory
            .kinds
            .values()
            .filter(|kind| kind.target.scopes.contains_key(namespace));
        let is_denial = true;
        match severity {
            Severity::Error | Severity::Warning => {
                let message = format!(
                    "{kinds}: cannot check for objects of the run without the permission to list them in {place}"
                );
                report.add_message(severity == Severity::Error, is_denial, message);
            }
            Severity::NoAccess if resources.len() == searched.count() => {
                let message = format!(
                    "cannot search {place}: listing and creating are forbidden for every kind; check the name, or ask an administrator"
                );
                let is_error = run.ledger.may_have_objects_in(namespace);
                report.add_message(is_error, is_denial, message);
            }
            // A command that names no collection may lack a kind for which the user has lost the permission.
            Severity::NoAccess
                if run.origin == Origin::Scope && run.ledger.entries().next().is_none() =>
            {
                report.notes.push(format!("skipped the kinds that you have no permission to list or create in {place}: {kinds}"));
            }
            Severity::NoAccess | Severity::Ignored => {}
        }
    }
}

fn add_unavailable_apis(inventory: &Inventory, run: &RunObjects, report: &mut CleanupReport) {
    let apis = join_names(&Vec::from_iter(&inventory.unavailable_apis));
    if let Some(names) = abandoned_namespaces(inventory, Abandonment::UnavailableApi) {
        report.notes.push(format!(
            "namespace {names} is empty, but remains while the aggregated API {apis} is down; Kubernetes will remove it later"
        ));
    }
    if run.origin != Origin::Run && !apis.is_empty() {
        report.notes.push(format!(
            "did not search the aggregated API {apis}, which is down"
        ));
    }
}

fn abandoned_namespaces(inventory: &Inventory, wanted: Abandonment) -> Option<String> {
    let abandoned = inventory.abandoned_namespaces.iter();
    let names: Vec<_> = abandoned
        .filter(|(_, reason)| **reason == wanted)
        .map(|(name, _)| name)
        .collect();
    (!names.is_empty()).then(|| join_names(&names))
}

impl CleanupReport {
    fn add_message(&mut self, is_error: bool, is_denial: bool, message: String) {
        if is_error {
            self.errors.push(message);
            self.forbidden_search_count += usize::from(is_denial);
        } else {
            self.notes.push(message);
        }
    }
}

fn describe_place(namespace: &str, origin: Origin) -> String {
    match (namespace, origin) {
        (WHOLE_CLUSTER, Origin::Scope) => "the cluster scope".to_owned(),
        (WHOLE_CLUSTER, _) => "the whole cluster".to_owned(),
        (name, _) => format!("namespace {name}"),
    }
}

pub(super) fn join_names(names: &[impl ToString]) -> String {
    let named: Vec<String> = names
        .iter()
        .take(MAX_NAMES_IN_MESSAGE)
        .map(ToString::to_string)
        .collect();
    match names.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

fn to_leftover(kind: &Kind, object: &ListedObject) -> LeftoverObject {
    LeftoverObject {
        resource: kind.target.resource.to_string(),
        namespace: object.namespace.clone(),
        name: object.name.clone(),
        is_blocker: object.status != Status::Due,
        reason: match object.status {
            Status::Requested | Status::Rejected | Status::Forbidden => {
                "the deletion has failed".to_owned()
            }
            Status::Due | Status::Observed | Status::Terminating => object.reason.clone(),
        },
    }
}
