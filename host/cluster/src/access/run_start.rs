//! Decides whether an object with the run label existed before the run. Controllers copy labels, so the label alone is
//! no proof of ownership.
//!
//! The run ID contains the second in which the run started, by the API server's clock. Earlier releases used the
//! client's clock, as does a run that cannot read the server's, so the run's own objects can correct that time.
//!
//! That correction detects a clock that was ahead. It detects a clock that was behind only if the error exceeds a minute and the
//! run's namespace still exists. Otherwise, and behind a proxy that sends a wrong `Date`, only `managedFields` shows a copied label.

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

/// The objects that cannot have existed before the run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StartEvidence {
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
                // A run with a record is still in progress, so its ID is not from an earlier release.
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

    pub(crate) fn run_start(self, run: &RunId) -> RunStart {
        RunStart(run.start_second().map(|start| match self.oldest_second {
            Some(oldest) if oldest < start => oldest,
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
    let added_first_label = |entry: &Value| !owned_labels(entry)["."].is_null();
    let is_preceded = |labeller: &Value, other: &Value| {
        let is_older = parse_second(&other["time"]) < parse_second(&labeller["time"]);
        // A server-side apply never owns the map.
        let found_labels = labeller["operation"] == "Update" && !added_first_label(labeller);
        added_first_label(other)
            || (is_older && (found_labels || (owns_content(other) && !owns_content(labeller))))
    };
    !labellers.is_empty()
        && labellers.iter().all(|labeller| {
            manager(labeller) != LABELLING_MANAGER
                && others.iter().any(|other| is_preceded(labeller, other))
        })
}

#[cfg(test)]
mod tests;
