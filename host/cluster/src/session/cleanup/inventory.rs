//! The state of each kind during a cleanup, from which its progress and its report are derived.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::{
    CleanupProgress, CleanupReport, LeftoverObject, RunObjects,
    label_search::is_transient,
    listed_object::{ListedObject, owners_of_finalizer_objects},
    listing::Listing,
    stage::Stage,
    targets::CleanupTarget,
};
use crate::{
    access::{load_objects::Containers, run_id::RUN_LABEL},
    api::{ApiFailure, Code, Resource},
};

/// Maximum number of objects per resource that are reported by name.
const MAX_NAMED: usize = 100;
const MAX_ERRORS: usize = 20;
const MAX_NAMES_IN_NOTE: usize = 5;

#[derive(Debug, Default)]
pub(super) struct KindState {
    pub(super) target: CleanupTarget,
    /// The latest successful listing.
    pub(super) listing: Listing,
    /// Whether a listing has succeeded for the current scopes of `target`.
    is_listed: bool,
    pub(super) error: Option<ApiFailure>,
    /// Why the latest deletion of a batch failed. A pass that deletes all objects sets `error` instead.
    pub(super) batch_error: Option<ApiFailure>,
    /// The objects of the run that an earlier listing had.
    deleted: BTreeSet<String>,
}

impl KindState {
    pub(super) fn update(&mut self, listing: Listing) {
        self.is_listed = listing.denial.is_none();
        let previous = std::mem::replace(&mut self.listing, listing);
        for (name, object) in previous.owned {
            match self.listing.owned.get_mut(&name) {
                Some(current) => current.inspected_reason = object.inspected_reason,
                None => {
                    self.deleted.insert(name);
                }
            }
        }
        self.deleted
            .retain(|name| !self.listing.owned.contains_key(name));
    }

    /// Adds the namespaces in which the search has found objects with finalizers.
    pub(super) fn add_search_result(&mut self, namespaces: BTreeSet<String>) {
        self.is_listed &= namespaces.is_subset(&self.target.contained_in);
        self.target.is_expected = true;
        self.target.contained_in.extend(namespaces);
    }

    /// Returns the namespaces in which the kind could not be listed. An empty name stands for the whole cluster.
    pub(super) fn unlisted_namespaces(&self) -> Vec<&String> {
        if self.is_listed {
            self.listing.forbidden_namespaces.iter().collect()
        } else {
            self.target.namespaces().collect()
        }
    }

    pub(super) fn is_clean(&self) -> bool {
        self.error.is_none() && self.listing.owned.is_empty()
    }

    pub(super) fn has_transient_error(&self) -> bool {
        self.error.as_ref().is_some_and(is_transient)
    }

    /// An attempt that the deadline cuts short does not replace a transient error, which is more informative.
    pub(super) fn set_batch_result(&mut self, result: Result<(), ApiFailure>) {
        let is_timeout = result
            .as_ref()
            .is_err_and(|error| error.code == Code::Timeout);
        if !(is_timeout && self.batch_error.as_ref().is_some_and(is_transient)) {
            self.batch_error = result.err();
        }
    }

    /// Returns the error of the latest pass, or else why the objects of a batch still exist.
    fn blocking_error(&self) -> Option<&ApiFailure> {
        let batch_error = self.batch_error.as_ref().filter(|_| !self.is_clean());
        self.error.as_ref().or(batch_error)
    }

    fn foreign_objects_note(&self) -> Option<String> {
        let named: Vec<&str> = self.listing.foreign.iter().map(String::as_str).collect();
        let (named, more) = named.split_at(named.len().min(MAX_NAMES_IN_NOTE));
        if named.is_empty() {
            return None;
        }
        let more = match more.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some(format!(
            "skipped objects that the run did not create: {}{more}; a controller may have copied the label {RUN_LABEL} to them",
            named.join(", ")
        ))
    }

    /// Returns a note that replaces the error once the run's namespaces are gone, or `None` if it remains an error.
    fn deleted_with_namespaces_note(&self, recorded: Option<&RunObjects>) -> Option<String> {
        let error = self
            .error
            .as_ref()
            .filter(|_| self.target.resource.namespaced)?;
        if recorded.is_some_and(|recorded| self.target.is_only_in_run_namespaces(recorded)) {
            return Some(format!(
                "deleted with the run's namespaces, but the deletion could not be verified: {error}"
            ));
        }
        let is_unlistable = error.code == Code::Forbidden && self.listing.owned.is_empty();
        (self.target.is_speculative && is_unlistable).then(|| {
            format!("cannot check for objects outside any namespaces that the run created: {error}")
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// By the name of the resource, such as `deployments.apps`.
    pub(super) kinds: BTreeMap<String, KindState>,
    /// The run's CRDs and namespaces in which the latest search for finalizers could not list every kind.
    pub(super) unsearched_containers: Containers,
}

impl Inventory {
    /// Keeps the existing target if the kind is already known.
    pub(super) fn add(&mut self, target: CleanupTarget) -> &mut KindState {
        self.kinds
            .entry(target.resource.to_string())
            .or_insert_with(|| KindState {
                target,
                ..KindState::default()
            })
    }

    pub(super) fn targets(&self, is_selected: impl Fn(&KindState) -> bool) -> Vec<CleanupTarget> {
        self.kinds
            .values()
            .filter(|state| is_selected(state))
            .map(|state| state.target.clone())
            .collect()
    }

    /// Returns the kinds to list while the cleanup waits for finalizers.
    pub(super) fn changing_kinds(&self) -> Vec<CleanupTarget> {
        let terminating_containers: HashSet<&String> = self
            .objects()
            .filter(|(resource, object)| {
                object.terminating && Stage::of(resource) != Stage::Objects
            })
            .map(|(_, object)| &object.name)
            .collect();
        let may_disappear = |object: &ListedObject| {
            object.has_finalizer
                || terminating_containers.contains(&object.name)
                || terminating_containers.contains(&object.namespace)
        };
        self.targets(|state| {
            state.listing.owned.values().any(may_disappear)
                || !state.listing.dependents.is_empty()
                || (state.target.is_expected && state.has_transient_error())
        })
    }

    /// Returns the objects of the run that still exist.
    pub(super) fn objects(&self) -> impl Iterator<Item = (&Resource, &ListedObject)> {
        self.kinds.values().flat_map(|state| {
            let objects = state.listing.owned.values();
            objects.map(|object| (&*state.target.resource, object))
        })
    }

    /// See [`Listing::dependents`].
    pub(super) fn dependents(&self) -> impl Iterator<Item = (&Resource, &ListedObject)> {
        self.kinds.values().flat_map(|state| {
            let dependents = state.listing.dependents.iter();
            dependents.map(|object| (&*state.target.resource, object))
        })
    }

    pub(super) fn objects_and_dependents(
        &self,
    ) -> impl Iterator<Item = (&Resource, &ListedObject)> {
        self.objects().chain(self.dependents())
    }

    /// Like [`Self::objects_and_dependents`], without the kinds.
    pub(super) fn listed_objects(&self) -> Vec<&ListedObject> {
        self.objects_and_dependents()
            .map(|(_, object)| object)
            .collect()
    }

    pub(super) fn owners_of_finalizer_objects(&self) -> HashSet<String> {
        owners_of_finalizer_objects(&self.listed_objects())
    }

    /// Returns the kinds that could not be listed, although the run has such objects outside its `containers`.
    pub(super) fn unlisted_kinds_outside<'a>(
        &'a self,
        containers: &'a Containers,
    ) -> impl Iterator<Item = &'a KindState> {
        self.kinds.values().filter(|state| {
            let CleanupTarget {
                resource,
                is_expected,
                is_speculative,
                ..
            } = &state.target;
            // The permission to search the whole cluster is optional.
            let is_required = !is_speculative || state.has_transient_error();
            let is_outside = |namespace: &String| !containers.contains(resource, namespace);
            !state.is_listed
                && *is_expected
                && is_required
                && state.target.namespaces().any(is_outside)
        })
    }

    /// If a kind cannot be listed, only the deletion of its CRD or namespace shows that its objects are gone. The
    /// permission to list it may even be deleted with the namespace.
    pub(super) fn forget_objects_in_deleted_containers(&mut self) {
        let deleted = |kind: &str| {
            let state = self.kinds.get(kind);
            state.map(|state| state.deleted.clone()).unwrap_or_default()
        };
        let namespaces = deleted("namespaces");
        let definitions = deleted("customresourcedefinitions.apiextensions.k8s.io");
        for (name, state) in &mut self.kinds {
            if state.error.is_none() {
                continue;
            }
            if definitions.contains(name) {
                state.update(Listing::default());
                state.error = None;
            }
            let gone = state
                .listing
                .owned
                .extract_if(.., |_, object| namespaces.contains(&object.namespace));
            state.deleted.extend(gone.map(|(name, _)| name));
        }
    }

    fn batch_error(&self, resource: &Resource) -> Option<&ApiFailure> {
        self.kinds.get(&resource.to_string())?.batch_error.as_ref()
    }

    /// Returns whether the latest deletion of this kind failed with an error that is not transient.
    pub(super) fn is_deletion_rejected(&self, resource: &Resource) -> bool {
        self.batch_error(resource)
            .is_some_and(|error| !is_transient(error))
    }

    /// Admission control also responds with 403, so only the message identifies a denial by the authorizer.
    pub(super) fn lacks_delete_permission(&self, resource: &Resource) -> bool {
        self.batch_error(resource).is_some_and(|error| {
            error.code == Code::Forbidden && error.message.contains("cannot delete resource")
        })
    }

    /// Returns whether the run's namespaces were listed and none remains.
    pub(super) fn are_namespaces_gone(&self) -> bool {
        self.kinds
            .get("namespaces")
            .is_some_and(KindState::is_clean)
    }

    /// Returns the run's terminating namespaces. The progress names the first of them.
    pub(super) fn terminating_namespaces(&mut self) -> Vec<(&Resource, &mut ListedObject)> {
        let Some(state) = self.kinds.get_mut("namespaces") else {
            return Vec::new();
        };
        let (mut namespaces, others): (Vec<_>, Vec<_>) = state
            .listing
            .owned
            .values_mut()
            .filter(|namespace| namespace.terminating)
            .map(|namespace| (&*state.target.resource, namespace))
            .partition(|(_, namespace)| namespace.has_finalizer);
        namespaces.extend(others);
        namespaces
    }

    pub(super) fn progress(&self) -> CleanupProgress {
        let error = self.kinds.iter().find_map(|(resource, state)| {
            let error = state.blocking_error().filter(|error| is_transient(error))?;
            Some(format!("{resource}: {error}"))
        });
        let terminating = self
            .objects_and_dependents()
            .filter(|(_, object)| object.terminating)
            .min_by_key(|(_, object)| !object.has_finalizer)
            .map(|(resource, object)| to_leftover(resource, object).to_string());
        CleanupProgress {
            deleted: self
                .kinds
                .values()
                .map(|state| state.deleted.len() as u64)
                .sum(),
            remaining: self.objects().count() as u64,
            blocker: error.or(terminating),
        }
    }

    pub(super) fn into_report(self, recorded: Option<&RunObjects>) -> CleanupReport {
        let are_namespaces_gone = self.are_namespaces_gone();
        let mut report = CleanupReport::default();
        let has_leftovers = self.objects().next().is_some();
        let dependent = self
            .dependents()
            .filter(|(_, object)| object.has_finalizer && (object.terminating || has_leftovers))
            .max_by_key(|(_, object)| object.terminating);
        if let Some((resource, object)) = dependent {
            let dependent = to_leftover(resource, object);
            report.notes.push(format!(
                "a dependent of the run's objects remains: {dependent}"
            ));
        }
        for (resource, mut state) in self.kinds {
            if let Some(note) = state.foreign_objects_note() {
                report.notes.push(format!("{resource}: {note}"));
            }
            if are_namespaces_gone && let Some(note) = state.deleted_with_namespaces_note(recorded)
            {
                report.notes.push(format!("{resource}: {note}"));
                // These come from a pass before the namespaces were deleted.
                state.update(Listing::default());
                state.error = None;
            }
            if !state.deleted.is_empty() {
                report
                    .deleted
                    .insert(resource.clone(), state.deleted.len() as u64);
            }
            report.leftover_count += state.listing.owned.len() as u64;
            for object in state.listing.owned.values().take(MAX_NAMED) {
                report
                    .leftovers
                    .push(to_leftover(&state.target.resource, object));
            }
            if let Some(error) = state.blocking_error()
                && report.errors.len() < MAX_ERRORS
            {
                report.errors.push(format!("{resource}: {error}"));
            }
        }
        report
    }
}

fn to_leftover(resource: &Resource, object: &ListedObject) -> LeftoverObject {
    LeftoverObject {
        resource: resource.to_string(),
        namespace: object.namespace.clone(),
        name: object.name.clone(),
        is_terminating: object.terminating,
        reason: object
            .inspected_reason
            .as_ref()
            .unwrap_or(&object.reason)
            .clone(),
    }
}
