//! Seconds by latency component, or by stage.

use std::collections::BTreeMap;

use kperf_formats::latency_component::Component;

/// A component matches a difference if it is within this fraction of it.
const MATCH_TOLERANCE: f64 = 0.25;

/// A component without an entry was not measured.
#[derive(Clone, Debug, PartialEq)]
pub struct Times<K>(BTreeMap<K, f64>);

pub(crate) type ComponentTimes = Times<Component>;

impl<K> Default for Times<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Copy + Ord> Times<K> {
    pub fn get(&self, component: K) -> f64 {
        self.0.get(&component).copied().unwrap_or(0.0)
    }

    pub fn iter(&self) -> impl Iterator<Item = (K, f64)> + '_ {
        self.0.iter().map(|(component, time)| (*component, *time))
    }

    pub(super) fn total(&self) -> f64 {
        self.0.values().sum()
    }

    /// Returns the sum of the positive times, which is the base of all shares.
    pub(super) fn positive_total(&self) -> f64 {
        self.0.values().map(|time| time.max(0.0)).sum()
    }

    /// Returns the components in descending order of time.
    pub(super) fn ranked(&self) -> Vec<(K, f64)> {
        let mut ranked: Vec<_> = self.iter().collect();
        ranked.sort_by(|(_, a), (_, b)| b.total_cmp(a));
        ranked
    }

    pub(super) fn add(&mut self, component: K, seconds: f64) {
        *self.0.entry(component).or_default() += seconds;
    }

    pub(super) fn add_scaled(&mut self, other: &Self, factor: f64) {
        for (component, time) in other.iter() {
            self.add(component, time * factor);
        }
    }

    pub(super) fn scaled(&self, factor: f64) -> Self {
        let mut scaled = Self::default();
        scaled.add_scaled(self, factor);
        scaled
    }

    /// Removes up to `seconds` from a component, and returns the time removed.
    pub(super) fn take(&mut self, component: K, seconds: f64) -> f64 {
        self.0.get_mut(&component).map_or(0.0, |time| {
            let taken = time.min(seconds).max(0.0);
            *time -= taken;
            taken
        })
    }

    /// Adjusts the mean times of a group of requests to those of a subgroup whose total is `seconds`. A slower subgroup
    /// spent more time in the same components. A faster subgroup avoided one component, such as a queue: the component that
    /// matches the difference, or else the largest.
    pub(super) fn fit(&mut self, seconds: f64) {
        let total = self.total();
        if total > 0.0 && seconds >= total {
            *self = self.scaled(seconds / total);
            return;
        }
        let mut surplus = total - seconds;
        let mut ranked = self.ranked();
        // `false` sorts first, so the matching components move to the front. The others stay in descending order.
        ranked.sort_by_key(|(_, time)| (time - surplus).abs() > surplus * MATCH_TOLERANCE);
        for (component, _) in ranked {
            surplus -= self.take(component, surplus);
        }
    }
}
