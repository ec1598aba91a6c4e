//! Decides whether an object with the run label existed before the run. Controllers copy labels, so the label alone is
//! no proof of ownership.
//!
//! The run ID contains the second in which the run started, by the API server's clock. Earlier releases used the
//! client's clock, as does a run that cannot read the server's, so the run's own objects can correct that time.
//!
//! That correction detects a clock that was ahead. It detects a clock that was behind only if the error exceeds a minute and the
//! run's namespace still exists. Otherwise, and behind a proxy that sends a wrong `Date`, only `managedFields` shows a copied label.
//!
//! `managedFields` has one entry for each field manager and operation, with the fields that the entry owns and the time of its
//! last change. A *labeller* is an entry that owns the run label.

use serde_json::Value;

use super::{
    field_managers::{
        Creator, LABELLING_MANAGER, entries, is_default, manager, owned_labels, owns_content,
        owns_run_label,
    },
    run_id::RunId,
};
use crate::api::{Resource, json_accessors::array_items};

/// If a run's first known object is newer than its ID by more than this, the client's clock may have been behind.
const MAX_START_DELAY_SECS: i64 = 60;

/// Returns the `creationTimestamp` in Unix seconds.
pub(crate) fn creation_second(metadata: &Value) -> Option<i64> {
    parse_second(&metadata["creationTimestamp"])
}

fn parse_second(timestamp: &Value) -> Option<i64> {
    let timestamp: jiff::Timestamp = timestamp.as_str()?.parse().ok()?;
    Some(timestamp.as_second())
}

/// The start of a run. The default is an unknown start, which no object predates.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunStart(Option<i64>);

impl RunStart {
    pub(crate) fn is_after(self, creation_second: Option<i64>) -> bool {
        creation_second.is_some() && creation_second < self.0
    }
}

/// What the objects that the run has certainly created show about its start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StartEvidence {
    /// The earliest `creationTimestamp` of these objects.
    oldest_second: Option<i64>,
    /// A run creates the namespace that is named after it before most other objects.
    has_run_namespace: bool,
}

impl StartEvidence {
    /// Examines an object with the run label. `is_recorded` means that the run has recorded the object's UID.
    pub(crate) fn add(
        &mut self,
        run: &RunId,
        resource: &Resource,
        metadata: &Value,
        is_recorded: bool,
    ) {
        let is_named = is_named_after(run, metadata);
        if is_recorded || is_named || was_created_with_label(metadata) {
            self.merge(Self {
                oldest_second: creation_second(metadata),
                // A run that still has its recorded UIDs is in progress. Its ID is not from an earlier release, so it
                // needs no correction for a clock that was behind.
                has_run_namespace: is_named && !is_recorded && resource.is("", "namespaces"),
            });
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.oldest_second = self
            .oldest_second
            .into_iter()
            .chain(other.oldest_second)
            .min();
        self.has_run_namespace |= other.has_run_namespace;
    }

    /// Returns the start time in the run ID, corrected if the evidence contradicts it.
    pub(crate) fn run_start(self, run: &RunId) -> RunStart {
        RunStart(run.start_second().map(|start| match self.oldest_second {
            // The clock was ahead.
            Some(oldest) if oldest < start => oldest,
            // The clock was behind.
            Some(oldest) if self.has_run_namespace && oldest > start + MAX_START_DELAY_SECS => {
                oldest
            }
            _ => start,
        }))
    }
}

impl RunId {
    /// Returns whether a single object has the run label, and nothing shows that the label was copied to it.
    pub(crate) fn may_have_created(&self, metadata: &Value) -> bool {
        let is_older = RunStart(self.start_second()).is_after(creation_second(metadata));
        self.is_label_of(metadata)
            && !self.is_copied_to(metadata)
            && (!is_older || is_named_after(self, metadata) || was_created_with_label(metadata))
    }

    /// Returns whether `managedFields` shows that an object with the run label is neither of the run nor a dependent.
    pub(crate) fn is_copied_to(&self, metadata: &Value) -> bool {
        let has_owner = array_items(&metadata["ownerReferences"]).next().is_some();
        was_labelled_later(metadata)
            || (!has_owner && Creator::from_metadata(self, metadata, is_default) == Creator::Other)
    }
}

fn is_named_after(run: &RunId, metadata: &Value) -> bool {
    let name = metadata["name"].as_str();
    name.is_some_and(|name| name.contains(run.as_str()))
}

/// Returns whether the field manager of the run label has not changed the object since its creation.
fn was_created_with_label(metadata: &Value) -> bool {
    array_items(&metadata["managedFields"])
        .filter(|entry| owns_run_label(entry))
        .filter_map(|entry| parse_second(&entry["time"]))
        .any(|changed| Some(changed) <= creation_second(metadata))
}

/// Returns whether `managedFields` shows that another client created the object without the run label. This needs no
/// clock, and also holds for an object that is newer than the run.
pub(crate) fn was_labelled_later(metadata: &Value) -> bool {
    let (labellers, others): (Vec<&Value>, Vec<&Value>) =
        entries(metadata).partition(|entry| owns_run_label(entry));
    !labellers.is_empty()
        // The run itself labels the objects of its updates and applies afterwards, as `LABELLING_MANAGER`.
        && labellers.iter().all(|labeller| {
            manager(labeller) != LABELLING_MANAGER
                && others.iter().any(|other| wrote_before(other, labeller))
        })
}

/// Returns whether `other` evidently wrote the object before `labeller` did. An older time alone is no proof: the run may
/// have created the object, and updated it after a controller's change.
fn wrote_before(other: &Value, labeller: &Value) -> bool {
    let is_older = parse_second(&other["time"]) < parse_second(&labeller["time"]);
    let only_other_owns_content = owns_content(other) && !owns_content(labeller);
    created_label_map(other)
        || (is_older && (added_to_existing_labels(labeller) || only_other_owns_content))
}

/// Returns whether an entry added the object's first label. In `managedFields`, the key `.` stands for the map itself:
/// `"f:labels": {".": {}, "f:app": {}}` means that the entry created `labels` and set `app`.
fn created_label_map(entry: &Value) -> bool {
    !owned_labels(entry)["."].is_null()
}

/// Returns whether the object already had labels when `labeller` added the run label. A server-side apply never owns the
/// map itself, so only the operation `Update` can show this.
fn added_to_existing_labels(labeller: &Value) -> bool {
    labeller["operation"] == "Update" && !created_label_map(labeller)
}

#[cfg(test)]
mod tests;
