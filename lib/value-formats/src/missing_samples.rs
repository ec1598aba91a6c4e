//! Why objects of a benchmark have no sample in a distribution.
//!
//! The host stores one [`MissingSamples`] for each such distribution in the report's document [`DOCUMENT`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::start_delay::StartDelay;

/// A JSON array of [`MissingSamples`].
pub const DOCUMENT: &str = "missing-samples";

/// Ages in milliseconds are rounded down to three significant digits, which limits the size of the document: 12,345
/// becomes 12,300.
const AGE_PRECISION: u64 = 1000;

/// The resources whose objects are often created by a controller.
const CHILDREN: [&str; 2] = ["pods", "virtualmachineinstances"];
const OWNERS: [&str; 9] = [
    "daemonsets",
    "deployments",
    "jobs",
    "replicasets",
    "replicationcontrollers",
    "statefulsets",
    "virtualmachineinstancereplicasets",
    "virtualmachineinstances",
    "virtualmachines",
];

/// True for the API groups of Kubernetes itself, which have no dot or end in `.k8s.io`.
pub fn is_built_in_group(group: &str) -> bool {
    !group.contains('.') || group.ends_with(".k8s.io")
}

/// True if a controller may create other objects for the objects of this resource.
pub fn may_own_objects(group: &str, plural: &str) -> bool {
    OWNERS.contains(&plural) || !is_built_in_group(group)
}

/// The creations that lead to the objects of one resource.
#[derive(Clone, Copy, Debug, Default)]
pub struct RelatedCreations {
    /// The objects themselves, and their known owners.
    pub known: Creations,
    /// Other custom resources, whose controllers may create objects of any kind.
    pub possible: Creations,
}

impl RelatedCreations {
    /// Adds the creations of the resource `plural` in `group`, unless they cannot lead to the resource `measured`.
    pub fn add(&mut self, group: &str, plural: &str, measured: &str, creations: Creations) {
        let total =
            if plural == measured || CHILDREN.contains(&measured) && OWNERS.contains(&plural) {
                &mut self.known
            } else if is_built_in_group(group) {
                return;
            } else {
                &mut self.possible
            };
        total.succeeded += creations.succeeded;
        total.failed += creations.failed;
    }
}

/// The results of requests that create objects or their owners.
#[derive(Clone, Copy, Debug, Default)]
pub struct Creations {
    pub succeeded: u64,
    pub failed: u64,
}

impl Creations {
    /// Estimates how many objects were never created. A failed creation is assumed to stand for as many objects as a
    /// successful creation.
    pub fn absent_objects(self, existing: u64) -> u64 {
        match self.succeeded {
            0 => self.failed,
            succeeded => self.failed.saturating_mul(existing).div_ceil(succeeded),
        }
    }

    /// Like [`Self::absent_objects`], if some of the successful creations may be unrelated, which lowers that estimate.
    pub fn possibly_absent_objects(self, existing: u64) -> u64 {
        self.absent_objects(existing).max(self.failed)
    }
}

/// The objects without a sample in one distribution, by reason.
///
/// The distribution's own count `missing` includes `unfinished` and `pending`. The rest of that count are objects that
/// have finished without a timestamp.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MissingSamples {
    pub distribution: String,
    pub labels: BTreeMap<String, String>,
    /// Objects that do not exist because a creation failed. The distribution does not count them as `missing`.
    pub failed: u64,
    /// Like `failed`, but it is unknown whether the objects would have belonged to the distribution.
    pub possibly_failed: u64,
    /// Objects that a controller had yet to create when the measurement ended. They are not `missing` either.
    pub uncreated: u64,
    /// Objects that the run gave up on.
    pub unfinished: u64,
    /// The numbers of objects that were still in progress when the measurement ended, by their age in milliseconds.
    pub pending: BTreeMap<u64, u64>,
    /// No object that finished without a timestamp took longer, if this is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_untimed_ns: Option<u64>,
    /// How much the samples may lack, because they start at an object's first watch event instead of its creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_delay: Option<StartDelay>,
}

impl MissingSamples {
    pub fn add_pending(&mut self, age_ns: u64) {
        let (age_ms, mut step) = (age_ns / 1_000_000, 1);
        while age_ms / step >= AGE_PRECISION {
            step *= 10;
        }
        *self.pending.entry(age_ms - age_ms % step).or_default() += 1;
    }
}
