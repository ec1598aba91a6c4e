//! The cost of recorded traffic by user, user agent and request type, as `kperf-host top` reports it.

use std::{cmp::Reverse, collections::BTreeMap};

use serde::{Deserialize, Serialize};

const SCHEMA: &str = "kperf-host/top/v1";

/// A generator provides the sums. [`TrafficSummary::ranked`] adds the fields that are derived from them.
#[derive(Debug, Serialize, Deserialize)]
pub struct TrafficSummary {
    #[serde(skip_deserializing)]
    schema: &'static str,
    /// The time between the first and the last record.
    pub length_ns: u64,
    pub total: Cost,
    /// The amount of unreadable input, by reason.
    pub skipped: BTreeMap<String, u64>,
    /// True if there were too many distinct names to count all of them, so that the sums of a row may be too low.
    pub approximate: bool,
    pub users: Vec<CostRow>,
    pub user_agents: Vec<CostRow>,
    pub request_types: Vec<CostRow>,
    /// The authenticated users of impersonated requests.
    pub impersonators: Vec<CostRow>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Cost {
    pub requests: u64,
    /// Watches and other requests whose duration the client determines.
    pub long_running: u64,
    /// The requests that `time_ns` covers: those that are not long-running and have a recorded duration.
    pub timed: u64,
    pub time_ns: u64,
    /// `None` if `timed` is 0.
    #[serde(skip_deserializing)]
    pub mean_ns: Option<u64>,
    pub max_ns: u64,
    /// Responses with a status of 400 or above, including `rejected`.
    pub errors: u64,
    /// Responses with the status 429.
    pub rejected: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CostRow {
    pub name: String,
    #[serde(flatten)]
    pub cost: Cost,
    #[serde(skip_deserializing)]
    request_share: f64,
    #[serde(skip_deserializing)]
    time_share: f64,
}

/// The value by which rows are ranked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ranking {
    Time,
    Count,
    Errors,
}

impl Ranking {
    fn value(self, cost: &Cost) -> u64 {
        match self {
            Self::Time => cost.time_ns,
            Self::Count => cost.requests,
            Self::Errors => cost.errors,
        }
    }

    pub(crate) fn share(self, cost: &Cost, total: &Cost) -> f64 {
        self.value(cost) as f64 / self.value(total).max(1) as f64
    }

    /// Returns the first `limit` rows whose value is not 0.
    pub(crate) fn top(self, rows: &[CostRow], limit: usize) -> Vec<&CostRow> {
        let mut rows: Vec<&CostRow> = rows
            .iter()
            .filter(|row| self.value(&row.cost) > 0)
            .collect();
        rows.sort_by_key(|row| {
            (
                Reverse((self.value(&row.cost), row.cost.requests)),
                row.name.clone(),
            )
        });
        rows.truncate(limit);
        rows
    }
}

impl TrafficSummary {
    /// Retains the first `limit` rows of each ranking, in the order of the rankings, and computes means and shares.
    #[must_use]
    pub fn ranked(mut self, rankings: &[Ranking], limit: usize) -> Self {
        self.schema = SCHEMA;
        self.total.mean_ns = self.total.time_ns.checked_div(self.total.timed);
        for rows in [
            &mut self.users,
            &mut self.user_agents,
            &mut self.request_types,
            &mut self.impersonators,
        ] {
            let mut retained: Vec<CostRow> = Vec::new();
            for row in rankings.iter().flat_map(|ranking| ranking.top(rows, limit)) {
                if retained.iter().all(|other| other.name != row.name) {
                    retained.push(row.clone());
                }
            }
            for row in &mut retained {
                row.cost.mean_ns = row.cost.time_ns.checked_div(row.cost.timed);
                row.request_share = Ranking::Count.share(&row.cost, &self.total);
                row.time_share = Ranking::Time.share(&row.cost, &self.total);
            }
            *rows = retained;
        }
        self
    }
}
