//! Sums the cost of requests by name, in bounded memory.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
};

use serde::Serialize;

/// Maximum number of names in a table. A full table evicts its cheapest names, so that an expensive name is still found
/// if it first appears late in the log.
const MAX_NAMES: usize = 40_000;
/// Number of names that each ranking protects from an eviction.
const RETAINED_NAMES: usize = 8_000;
/// Longer names are truncated. Clients choose their user agents and paths.
const MAX_NAME_BYTES: usize = 256;

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Cost {
    pub(crate) requests: u64,
    /// Watches and other requests whose duration the client determines.
    pub(crate) long_running: u64,
    /// The requests that `time_ns` covers: those that are not long-running and have a recorded duration.
    pub(crate) timed: u64,
    pub(crate) time_ns: u64,
    pub(crate) max_ns: u64,
    /// Responses with a status of 400 or above, including `rejected`.
    pub(crate) errors: u64,
    /// Responses with the status 429.
    pub(crate) rejected: u64,
}

impl Cost {
    pub(crate) fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.long_running += other.long_running;
        self.timed += other.timed;
        self.time_ns = self.time_ns.saturating_add(other.time_ns);
        self.max_ns = self.max_ns.max(other.max_ns);
        self.errors += other.errors;
        self.rejected += other.rejected;
    }
}

/// The values by which names are ranked.
const RANKINGS: [fn(&Cost) -> u64; 3] = [
    |cost| cost.requests,
    |cost| cost.time_ns,
    |cost| cost.errors,
];

#[derive(Serialize)]
pub(crate) struct Row<'a> {
    pub(crate) name: &'a str,
    #[serde(flatten)]
    pub(crate) cost: Cost,
}

#[derive(Default)]
pub(crate) struct CostTable {
    costs: HashMap<String, Cost>,
    /// True after an eviction. The sums of a name that was evicted and has returned are too low.
    pub(crate) is_approximate: bool,
}

impl CostTable {
    pub(crate) fn add(&mut self, name: &str, cost: &Cost) {
        let name = name
            .get(..name.floor_char_boundary(MAX_NAME_BYTES))
            .unwrap_or(name);
        if let Some(sum) = self.costs.get_mut(name) {
            return sum.add(cost);
        }
        if self.costs.len() >= MAX_NAMES {
            let retained = self.top(RETAINED_NAMES).into_iter();
            self.costs = retained
                .map(|row| (row.name.to_owned(), row.cost))
                .collect();
            self.is_approximate = true;
        }
        self.costs.insert(name.to_owned(), *cost);
    }

    /// Returns the rows that are among the first `limit` of any ranking, ordered by their number of requests.
    pub(crate) fn top(&self, limit: usize) -> Vec<Row<'_>> {
        let mut selected = BTreeMap::new();
        let mut entries: Vec<_> = self.costs.iter().collect();
        for value in RANKINGS {
            if limit < entries.len() {
                entries.select_nth_unstable_by_key(limit, |&(name, cost)| {
                    (Reverse((value(cost), cost.requests)), name)
                });
            }
            selected.extend(entries.iter().take(limit).copied());
        }
        let mut rows: Vec<Row<'_>> = selected
            .into_iter()
            .map(|(name, cost)| Row { name, cost: *cost })
            .collect();
        rows.sort_by_key(|row| Reverse(row.cost.requests));
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eviction_bounds_the_table_and_retains_expensive_names() {
        let cost = |time_ns| Cost {
            requests: 1,
            time_ns,
            ..Cost::default()
        };
        let mut table = CostTable::default();
        table.add("slow", &cost(1_000_000));
        for number in 0..3 * MAX_NAMES {
            table.add(&format!("node-{number}"), &cost(1));
            if number >= 2 * MAX_NAMES {
                table.add("late", &cost(1));
            }
        }
        assert!(table.is_approximate && table.costs.len() <= MAX_NAMES);
        let rows = table.top(1);
        let rows: Vec<_> = rows
            .iter()
            .map(|row| (row.name, row.cost.requests))
            .collect();
        assert_eq!(rows, [("late", MAX_NAMES as u64), ("slow", 1)]);
    }
}
