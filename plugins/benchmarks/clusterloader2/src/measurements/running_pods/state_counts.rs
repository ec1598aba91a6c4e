//! Pod counts by state, using ClusterLoader2's categories.

use std::fmt;

use kperf_sdk::benchmark::tracking::ObjectRecord;

/// The fields that a tracker captures for each pod.
pub(super) const CAPTURES: [&str; 4] = [
    "/status/phase",
    "/status/conditions/[type=Ready]/status",
    "/spec/nodeName",
    "/metadata/deletionTimestamp",
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PodStates {
    pub(super) running: u32,
    not_ready: u32,
    pending_scheduled: u32,
    not_scheduled: u32,
    /// Pods that succeeded or failed.
    inactive: u32,
    terminating: u32,
    unknown: u32,
}

impl PodStates {
    /// Counts an existing pod by its last known state.
    pub(super) fn add(&mut self, pod: &ObjectRecord) {
        let captured = |index: usize| pod.captures.get(index).map_or("", String::as_str);
        let is_set = |index: usize| !matches!(captured(index), "" | "null" | "\"\"");
        let count = match captured(0) {
            "\"Succeeded\"" | "\"Failed\"" => &mut self.inactive,
            _ if is_set(3) => &mut self.terminating,
            "\"Running\"" if captured(1) == "\"True\"" => &mut self.running,
            "\"Running\"" => &mut self.not_ready,
            "\"Pending\"" | "" if is_set(2) => &mut self.pending_scheduled,
            "\"Pending\"" | "" => &mut self.not_scheduled,
            _ => &mut self.unknown,
        };
        *count += 1;
    }

    /// Returns the number of pods that are neither terminating nor terminated.
    pub(super) fn created(&self) -> u32 {
        self.running + self.not_ready + self.pending_scheduled + self.not_scheduled + self.unknown
    }

    /// True if exactly `desired` pods are running and ready, and no others are starting or terminating.
    pub(super) fn are_exactly(&self, desired: u32) -> bool {
        self.running == desired && self.created() == desired && self.terminating == 0
    }

    /// Formats the counts as ClusterLoader2 logs them.
    pub(super) fn describe(&self, desired: u32) -> impl fmt::Display {
        format!(
            "{} out of {desired} created, {} running, {} pending scheduled, {} not scheduled, {} inactive, \
             {} terminating, {} unknown, {} runningButNotReady",
            self.created(),
            self.running,
            self.pending_scheduled,
            self.not_scheduled,
            self.inactive,
            self.terminating,
            self.unknown,
            self.not_ready
        )
    }
}

#[cfg(test)]
mod tests;
