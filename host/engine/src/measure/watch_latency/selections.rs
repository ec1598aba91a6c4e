//! Determines which writes a watch with a selector must receive, from the writes that the selector has matched so far.
//!
//! A write to an object in the selection always causes an event, even if the object leaves the selection. For other
//! writes, such as creates, the number of events is an estimate.

use std::collections::HashMap;

use super::{MAX_TRACKED_WRITES, ReceivedEvent, Write};

/// The evidence, a negative log-probability, from which a silent watch counts as stalled. A healthy watch reaches it with a
/// probability of about e^-20.
const MIN_EVIDENCE: f64 = 20.0;
/// Selectors with fewer matches are usually silent, and the kubelets of a simulated cluster have thousands of them.
const MIN_MATCHES: u64 = 5;

/// The keys are hashes: of a selector, and of the target of a write, which is an object or a collection.
#[derive(Debug, Default)]
pub(super) struct Selections {
    writes: HashMap<u64, Writes>,
    selectors: HashMap<u64, Selection>,
    /// The number of targets in all selections.
    len: usize,
}

/// The writes to one target.
#[derive(Clone, Copy, Debug, Default)]
struct Writes {
    count: u64,
    highest_version: u64,
}

/// The targets whose events the watches with one selector have received.
#[derive(Debug, Default)]
struct Selection {
    targets: HashMap<u64, Matches>,
    /// The sum of the matches of all targets.
    total: u64,
    /// The version at which an unknown object last left the selection, as through a write by another client.
    last_unknown_exit: u64,
}

/// The events of one target in one selection.
#[derive(Debug, Default)]
struct Matches {
    count: u64,
    /// Several watches with the same selector receive each event.
    highest_version: u64,
    /// After its last event, the object may match no further write.
    has_left: bool,
    /// The version since which the object has been in the selection; 0 for a collection, and after it has left.
    joined_at: u64,
}

impl Selection {
    /// True if the object was in the selection when this version of it was written.
    fn contains(&self, target: u64, version: u64) -> bool {
        self.targets.get(&target).is_some_and(|matches| {
            self.last_unknown_exit < matches.joined_at && matches.joined_at <= version
        })
    }
}

impl Selections {
    pub(super) fn add_write(&mut self, target: u64, version: u64) {
        if self.writes.len() < MAX_TRACKED_WRITES || self.writes.contains_key(&target) {
            let writes = self.writes.entry(target).or_default();
            writes.count += 1;
            writes.highest_version = writes.highest_version.max(version);
        }
    }

    /// `write` is `None` if the write that caused the event is not known.
    pub(super) fn add_event(&mut self, event: &ReceivedEvent, write: Option<&Write>) {
        let (Some(selector), (version, _)) = (event.scope.subset, event.version) else {
            return;
        };
        let Some((write, target)) = write.and_then(|write| Some((write, write.target()?))) else {
            if event.is_deleted
                && let Some(selection) = self.selectors.get_mut(&selector)
            {
                selection.last_unknown_exit = selection.last_unknown_exit.max(version);
            }
            return;
        };
        let known = self.selectors.get(&selector);
        if known.is_none_or(|selection| !selection.targets.contains_key(&target)) {
            if self.len >= MAX_TRACKED_WRITES {
                return;
            }
            self.len += 1;
        }
        let selection = self.selectors.entry(selector).or_default();
        let matches = selection.targets.entry(target).or_default();
        if version <= matches.highest_version {
            return;
        }
        (matches.highest_version, matches.has_left) = (version, event.is_deleted);
        if event.is_deleted || write.is_create {
            matches.joined_at = 0;
        } else if matches.joined_at <= selection.last_unknown_exit {
            matches.joined_at = version;
        }
        matches.count += 1;
        selection.total += 1;
    }

    /// False if [`Self::expected_events`] would find nothing for a watch that has received `highest_version`.
    pub(super) fn may_lack_events(&self, selector: u64, highest_version: u64) -> bool {
        self.selectors.get(&selector).is_some_and(|selection| {
            let has_later_write = |target: &u64| {
                let written = self
                    .writes
                    .get(target)
                    .map_or(0, |writes| writes.highest_version);
                written > highest_version && selection.contains(*target, written)
            };
            selection.total >= MIN_MATCHES || selection.targets.keys().any(has_later_write)
        })
    }

    /// Returns the expected events of the overdue writes, or 0 if their absence may be random and the watch was not cut
    /// off. `undelivered` has the version and the target of each write since the watch's last event, and whether that
    /// write is overdue.
    pub(super) fn expected_events(
        &self,
        selector: u64,
        undelivered: impl Iterator<Item = (u64, u64, bool)>,
        was_cut_off: bool,
    ) -> u64 {
        let Some(selection) = self.selectors.get(&selector) else {
            return 0;
        };
        // A write to an object in the selection certainly causes an event. The other writes are counted by target.
        let mut certain = 0;
        let mut by_target: HashMap<u64, (u64, u64)> = HashMap::new();
        for (version, target, is_overdue) in undelivered {
            if selection.contains(target, version) {
                certain += u64::from(is_overdue);
            } else {
                let (all, overdue) = by_target.entry(target).or_default();
                *all += 1;
                *overdue += u64::from(is_overdue);
            }
        }
        // Each target is assumed to keep its match rate. If 10 of 40 earlier writes matched, 8 overdue writes lack 2 events.
        let (mut expected, mut total_matches) = (0.0, 0.0);
        for (target, (all, overdue)) in by_target {
            let matches = selection.targets.get(&target);
            let matches = matches.filter(|matches| !matches.has_left);
            let matches = matches.map_or(0, |matches| matches.count);
            let writes = self.writes.get(&target).map_or(0, |writes| writes.count);
            let earlier = writes.saturating_sub(all).max(matches).max(1);
            expected += overdue as f64 * matches as f64 / earlier as f64;
            total_matches += matches as f64;
        }
        // At a constant match rate, this is the negative logarithm of the probability that all matches come first.
        let evidence = total_matches * (expected / total_matches.max(1.0)).ln_1p();
        if certain == 0 && evidence < MIN_EVIDENCE && !was_cut_off {
            return 0;
        }
        certain + expected.round() as u64
    }
}
