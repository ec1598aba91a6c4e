//! Watches the objects of a stage and, if the milestone is that of a child, their children.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectWrites};
use workload::tracked_objects;

use crate::file::Child;

pub(crate) struct Watch {
    /// Tracks the objects that reach the milestone.
    pub(crate) tracker: Tracker,
    /// Tracks the measured objects, if `tracker` has their children.
    pub(crate) owners: Option<Tracker>,
}

impl Child {
    pub(crate) fn kind(&self) -> Kind {
        Kind::new(&self.api_version, &self.kind)
    }

    pub(crate) fn tracker_options(&self, namespace: &str) -> TrackerOptions {
        let scope = Scope::namespace(namespace).labels(self.selector.clone().unwrap_or_default());
        TrackerOptions::new(&self.kind, self.kind(), scope)
    }
}

impl Watch {
    /// `options` select the measured objects. `state_paths` are captured from the objects that reach the milestone.
    pub(crate) fn start(
        mut options: TrackerOptions,
        child: Option<&Child>,
        milestone: Milestone,
        mut state_paths: Vec<String>,
    ) -> Result<Self, Failure> {
        let mut owners = None;
        if let Some(child) = child {
            owners = Some(Tracker::start(
                &options.clone().milestone(Milestone::new("seen")),
            )?);
            state_paths.push(format!(
                "/metadata/ownerReferences/[kind={}]/uid",
                options.of.kind
            ));
            options = child.tracker_options(&options.within.namespace);
        }
        options.capture.extend(state_paths);
        let tracker = Tracker::start(&options.milestone(milestone))?;
        Ok(Self { tracker, owners })
    }

    pub(crate) fn stop(&self) {
        self.tracker.stop();
        self.owners.iter().for_each(Tracker::stop);
    }

    /// Returns the measured objects. An owner gets the timestamp and the state of its child.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (ObjectRecord, ObjectWrites)> {
        let mut children = self.owners.as_ref().map(|_| self.first_child_by_owner());
        let measured = self.owners.as_ref().unwrap_or(&self.tracker);
        let objects = measured.all_records().map(move |mut object| {
            if let Some(children) = &mut children {
                object.timestamps.clear();
                if let Some(child) = children.remove(&object.uid) {
                    object.timestamps = child.timestamps;
                    object.captures.extend(child.captures);
                }
            }
            object
        });
        objects.zip(tracked_objects::writes(measured))
    }

    fn first_child_by_owner(&self) -> BTreeMap<String, ObjectRecord> {
        let reached_ns = |child: &ObjectRecord| {
            let stamp = child.timestamps.first().filter(|stamp| stamp.is_reached());
            stamp.map_or(u64::MAX, |stamp| stamp.received_ns)
        };
        let mut children = BTreeMap::new();
        for mut child in self.tracker.all_records() {
            let owner_json = child.captures.pop().unwrap_or_default();
            let owner = owner_json.trim_matches('"');
            if children
                .get(owner)
                .is_none_or(|first| reached_ns(&child) < reached_ns(first))
            {
                children.insert(owner.to_owned(), child);
            }
        }
        children
    }
}
