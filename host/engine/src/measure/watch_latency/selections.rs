//! Estimates which writes a watch with a selector must receive, from the writes that the selector has matched so far.

use std::collections::HashMap;

use super::MAX_TRACKED_WRITES;

/// A healthy watch is taken for stalled with a probability of about e^-20.
const MIN_EVIDENCE: f64 = 20.0;
/// Selectors with fewer matches are usually silent, and the kubelets of a simulated cluster have thousands of them.
const MIN_MATCHES: u64 = 5;

/// The keys are hashes: of a selector, and of the target of a write, which is an object or a collection.
#[derive(Debug, Default)]
pub(super) struct Selections {
    writes: HashMap<u64, u64>,
    matches: HashMap<(u64, u64), Matches>,
    /// The sum of `matches` for each selector.
    totals: HashMap<u64, u64>,
}

#[derive(Debug, Default)]
struct Matches {
    count: u64,
    /// Several watches with the same selector receive each event.
    highest_version: u64,
    /// After its last event, the object may match no further write.
    has_left: bool,
}

impl Selections {
    pub(super) fn add_write(&mut self, target: u64) {
        if self.writes.len() < MAX_TRACKED_WRITES || self.writes.contains_key(&target) {
            *self.writes.entry(target).or_default() += 1;
        }
    }

    pub(super) fn add_event(&mut self, selector: u64, target: u64, version: u64, has_left: bool) {
        let key = (selector, target);
        if self.matches.len() >= MAX_TRACKED_WRITES && !self.matches.contains_key(&key) {
            return;
        }
        let matches = self.matches.entry(key).or_default();
        if version > matches.highest_version {
            (matches.highest_version, matches.has_left) = (version, has_left);
            matches.count += 1;
            *self.totals.entry(selector).or_default() += 1;
        }
    }

    pub(super) fn is_active(&self, selector: u64) -> bool {
        self.totals
            .get(&selector)
            .is_some_and(|total| *total >= MIN_MATCHES)
    }

    /// Returns the expected events of the overdue writes, or 0 if their absence may be chance and the watch was not cut off. `undelivered` has the
    /// target of each write since the watch's last event, and whether that write is overdue.
    pub(super) fn expected_events(
        &self,
        selector: u64,
        undelivered: impl Iterator<Item = (u64, bool)>,
        was_cut_off: bool,
    ) -> u64 {
        let mut by_target: HashMap<u64, (u64, u64)> = HashMap::new();
        for (target, is_overdue) in undelivered {
            let (all, overdue) = by_target.entry(target).or_default();
            *all += 1;
            *overdue += u64::from(is_overdue);
        }
        let (mut expected, mut total_matches) = (0.0, 0.0);
        for (target, (all, overdue)) in by_target {
            let matches = self
                .matches
                .get(&(selector, target))
                .filter(|matches| !matches.has_left);
            let matches = matches.map_or(0, |matches| matches.count);
            let writes = self.writes.get(&target).copied().unwrap_or(0);
            let earlier = writes.saturating_sub(all).max(matches).max(1);
            expected += overdue as f64 * matches as f64 / earlier as f64;
            total_matches += matches as f64;
        }
        // At a constant match rate, this is the negative logarithm of the probability that all matches come first.
        let evidence = total_matches * (expected / total_matches.max(1.0)).ln_1p();
        if evidence < MIN_EVIDENCE && !was_cut_off {
            return 0;
        }
        expected.round() as u64
    }
}
