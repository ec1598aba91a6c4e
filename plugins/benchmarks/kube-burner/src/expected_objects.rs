//! The number of pods or VMIs that the run's objects ask for. A wait may start before a controller has created them.
//!
//! The number comes from the objects that exist, so it follows failed creations, patches, deletions and churn.

use kperf_sdk::benchmark::prelude::*;
use workload::{manifest, planned_objects};

use crate::{
    execute::{Execution, RUN_LABEL},
    watch_scope,
};

/// An object with one of these fields asks for nothing: its owner is counted instead, or it is terminating.
const EXCLUDING_PATHS: [&str; 2] = ["/metadata/ownerReferences", "/metadata/deletionTimestamp"];

/// One tracker for each kind that the run has created and that leads to the awaited kind.
#[derive(Default)]
pub(crate) struct ExpectedObjects {
    trackers: Vec<(String, Tracker)>,
    /// True if a kind cannot be watched, so that the count may be too low.
    pub(crate) is_partial: bool,
}

impl ExpectedObjects {
    pub(crate) fn start(execution: &Execution<'_>, awaited_kind: &str) -> Result<Self, Failure> {
        let mut kinds: Vec<&manifest::Kind> = Vec::new();
        for (kind, ..) in &execution.creations {
            let is_source = || planned_objects::resulting_kind(&kind.kind) == Some(awaited_kind);
            if !kinds.contains(&kind) && is_source() {
                kinds.push(kind);
            }
        }
        // Objects that the run creates itself exist before the wait starts.
        if kinds.iter().all(|kind| kind.kind == awaited_kind) {
            return Ok(Self::default());
        }
        let mut expected = Self::default();
        for kind in kinds {
            match Tracker::start(&tracker_options(kind, execution.run_id)) {
                Ok(tracker) => expected.trackers.push((kind.kind.clone(), tracker)),
                // Only the permissions for the awaited kind are required.
                Err(failure) if matches!(&*failure.code, "forbidden" | "no-such-kind") => {
                    expected.is_partial = true;
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(expected)
    }

    /// Returns the number of expected objects that match the label selector.
    pub(crate) fn count(&self, selector: &str, is_included: impl Fn(&ObjectRecord) -> bool) -> u64 {
        let mut count = 0;
        for (kind, tracker) in &self.trackers {
            for record in tracker.all_records().filter(&is_included) {
                let object = partial_object(kind, &record.captures);
                if EXCLUDING_PATHS
                    .iter()
                    .all(|path| object.pointer(path).is_none())
                {
                    count += planned_objects::count_for_stored(&object, selector);
                }
            }
        }
        count
    }
}

/// True if a selector matches an object that the run has created, or the template of such an object. The run then knows
/// how many objects to expect, and the number may be 0: a Deployment has no replicas, or a later job has deleted it.
pub(crate) fn selects_own_objects(execution: &Execution<'_>, kind: &str, selector: &str) -> bool {
    execution.first_objects.iter().any(|object| {
        let own_kind = object["kind"].as_str().unwrap_or_default();
        if own_kind == kind {
            planned_objects::may_match(object, selector)
        } else {
            planned_objects::resulting_kind(own_kind) == Some(kind)
                && planned_objects::may_match(&object["spec"]["template"], selector)
        }
    })
}

fn captured_paths() -> impl Iterator<Item = &'static str> {
    EXCLUDING_PATHS
        .into_iter()
        .chain(planned_objects::STORED_PATHS)
}

fn tracker_options(kind: &manifest::Kind, run_id: &str) -> TrackerOptions {
    let name = format!("{} objects of the run", kind.kind);
    let kind = Kind::from(kind);
    let scope = watch_scope::for_kind(&kind).labels(format!("{RUN_LABEL}={run_id}"));
    let options =
        TrackerOptions::new(name, kind, scope).milestone(Milestone::new("deleted").on_deletion());
    captured_paths().fold(options, TrackerOptions::capture)
}

/// Builds an object from its captured fields.
fn partial_object(kind: &str, captures: &[String]) -> Value {
    let mut object = json!({"kind": kind});
    for (path, capture) in captured_paths().zip(captures) {
        if let Ok(value) = serde_json::from_str(capture) {
            let keys = path.split('/').skip(1);
            *keys.fold(&mut object, |parent, key| &mut parent[key]) = value;
        }
    }
    object
}
