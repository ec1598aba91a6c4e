//! The values of one instance during one period. Times are seconds since the start of the period.
//!
//! An instance is a pod or a process of an observed component. A round polls all instances, and the first round is the
//! baseline. A quantity is the CPU usage, the memory or a selected metric.

use std::collections::{BTreeMap, BTreeSet};

use kperf_cluster::observe::Quantity;

use super::accumulator::{Counter, Samples};

const INSTANCES_PER_RANKING: usize = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct InstanceRecord {
    pub(super) samples: BTreeMap<Quantity, Samples>,
    pub(super) counters: BTreeMap<Quantity, Counter>,
    /// `None` without leader election.
    pub(super) was_leader: Option<bool>,
    /// When the instance appeared, or `None` if it was in the baseline.
    pub(super) appeared: Option<f64>,
    pub(super) first_reading: Option<f64>,
    pub(super) last_reading: Option<f64>,
    /// When the current process last exposed each quantity.
    pub(super) last_seen: BTreeMap<Quantity, f64>,
    /// The values of gauges that precede the period, each until the first value within the period.
    pub(super) early_values: BTreeMap<Quantity, f64>,
    pub(super) memory_limit: Option<f64>,
    pub(super) was_oom_killed: bool,
    /// The number of the latest round that listed the instance.
    pub(super) last_round: u64,
    /// True from a gap until the next reading.
    pub(super) is_interrupted: bool,
}

impl InstanceRecord {
    pub(super) fn interrupt(&mut self) {
        self.is_interrupted = true;
        self.samples
            .values_mut()
            .for_each(|samples| samples.latest = None);
    }

    /// True if no further reading of the instance can fall before `end`.
    pub(super) fn has_passed(&self, end: f64) -> bool {
        self.last_reading >= Some(end) || self.appeared >= Some(end)
    }

    /// True after a gap, and before the first value of an instance that was in the baseline.
    pub(super) fn awaits_value(&self, quantity: &Quantity) -> bool {
        let has_quantity = self.last_reading.is_none()
            || self.counters.contains_key(quantity)
            || self.early_values.contains_key(quantity);
        self.is_interrupted
            || (self.appeared.is_none() && has_quantity && !self.samples.contains_key(quantity))
    }

    pub(super) fn latest(&self, quantity: &Quantity) -> Option<f64> {
        Some(self.samples.get(quantity)?.latest?.1)
    }

    pub(super) fn mean_and_peak(&self, quantity: Quantity, end: f64) -> [Option<f64>; 2] {
        let increase = self
            .counters
            .get(&quantity)
            .and_then(|counter| counter.total(end));
        self.samples
            .get(&quantity)
            .unwrap_or(&Samples::default())
            .mean_and_peak(increase)
    }
}

/// Selects the instances that a report lists: those with the highest means and peaks, because they decide any threshold on
/// a maximum, and a few that ran out of memory.
pub(super) fn largest(instances: &BTreeMap<String, InstanceRecord>, end: f64) -> BTreeSet<String> {
    let mut largest = BTreeSet::new();
    // The positions in the result of `mean_and_peak`.
    let (mean, peak) = (0, 1);
    for quantity in [Quantity::Cpu, Quantity::Memory] {
        for statistic in [mean, peak] {
            let mut ranking: Vec<_> = instances
                .iter()
                .filter(|(name, _)| !largest.contains(*name))
                .map(|(name, record)| (record.mean_and_peak(quantity, end)[statistic], name))
                .collect();
            ranking.sort_by(|(a, _), (b, _)| b.unwrap_or(0.0).total_cmp(&a.unwrap_or(0.0)));
            ranking.truncate(INSTANCES_PER_RANKING);
            largest.extend(ranking.into_iter().map(|(_, name)| name.clone()));
        }
    }
    let killed = instances.iter().filter(|(_, record)| record.was_oom_killed);
    let killed = killed.take(INSTANCES_PER_RANKING);
    largest.extend(killed.map(|(name, _)| name.clone()));
    largest
}
