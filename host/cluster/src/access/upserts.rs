//! The objects that the loads of a run have created with an upsert: a server-side apply or an update.
//!
//! An upsert cannot carry the run label, because its object may exist. Only the response `201 Created` shows that the
//! object is the run's. The run therefore records the names, and labels the objects after the measurement.

use std::collections::BTreeMap;

use super::{load_objects::Collection, run_id::RunId};

/// Bounds the memory of a long run to a few hundred megabytes.
const MAX_NAMES: usize = 2_000_000;

/// Who has sent upserts, and to which collection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UpsertTarget {
    /// The value of the run label. A runner uses the ID of its launcher.
    pub run: RunId,
    pub collection: Collection,
    pub field_manager: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UpsertResult {
    /// The response was lost or a server error, so the object may have existed.
    Unknown,
    Created,
}

#[derive(Debug, Default)]
pub struct Upserts {
    /// The results by the name of the object.
    pub(crate) targets: BTreeMap<UpsertTarget, BTreeMap<String, UpsertResult>>,
    name_count: usize,
    /// Whether a runner has reported objects that it could not label.
    pub has_runner_leftovers: bool,
}

impl Upserts {
    /// Returns false if the record is full.
    pub fn record(&mut self, target: UpsertTarget, name: &str, result: UpsertResult) -> bool {
        if self.name_count >= MAX_NAMES {
            let names = self.targets.get(&target);
            return names.and_then(|names| names.get(name)) >= Some(&result);
        }
        let names = self.targets.entry(target).or_default();
        let recorded = names.entry(name.to_owned()).or_insert_with(|| {
            self.name_count += 1;
            result
        });
        *recorded = result.max(*recorded);
        true
    }

    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }
}
