//! Detects a part of a log that occurs twice, as in copies from before and after a rotation.

use std::collections::BTreeMap;

use crate::line_parser::Record;

/// A sample of the events suffices, and keeps the memory small.
const SAMPLING_INTERVAL: u64 = 1000;
const MAX_SAMPLES: usize = 100_000;
const MAX_ID_BYTES: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct DuplicateDetector {
    events: u64,
    ids_by_end_ns: BTreeMap<u64, String>,
    has_duplicates: bool,
}

impl DuplicateDetector {
    pub(crate) fn observe(&mut self, record: &Record<'_>) {
        if record.is_open || !(1..=MAX_ID_BYTES).contains(&record.id.len()) {
            return;
        }
        let sampled = self.ids_by_end_ns.get(&record.end_ns);
        self.has_duplicates |= sampled.is_some_and(|id| *id == record.id);
        if self.events.is_multiple_of(SAMPLING_INTERVAL) && self.ids_by_end_ns.len() < MAX_SAMPLES {
            self.ids_by_end_ns
                .insert(record.end_ns, record.id.to_string());
        }
        self.events += 1;
    }

    pub(crate) fn warning(&self) -> Option<&'static str> {
        self.has_duplicates.then_some("the log has duplicate events, and each copy counts as a request; remove the overlapping files or lines")
    }
}
