//! Reads the results of a load by user.

use std::{cmp::Reverse, collections::BTreeMap};

use kperf_report::{Histogram, Report};

pub const LABEL: &str = "user";

/// The requests of one user.
#[derive(Clone, Copy, Debug, Default)]
pub struct User<'a> {
    pub sent: u64,
    pub failed: u64,
    /// The requests that failed with HTTP 429.
    pub rejected: u64,
    pub response_time: Option<&'a Histogram>,
}

impl<'a> User<'a> {
    /// Returns the users with their names, the most active first.
    pub fn from_report(report: &'a Report) -> Vec<(&'a str, Self)> {
        let mut users: BTreeMap<&str, Self> = BTreeMap::new();
        for metric in report.metrics.iter().filter(|metric| covers(&metric.name)) {
            if let Some(name) = metric.label(LABEL) {
                let user = users.entry(name).or_default();
                match metric.name.as_str() {
                    "user_sent" => user.sent = metric.value as u64,
                    "user_failed" => user.failed = metric.value as u64,
                    "user_rejected" => user.rejected = metric.value as u64,
                    _ => {}
                }
            }
        }
        for latency in &report.distributions {
            if latency.name == "user_response"
                && let Some(user) = latency.label(LABEL).and_then(|name| users.get_mut(name))
            {
                user.response_time = Some(&latency.times);
            }
        }
        let mut users = Vec::from_iter(users);
        users.sort_by_key(|(_, user)| Reverse(user.sent));
        users
    }
}

/// Returns true if the metric or distribution with this name is a result by user.
pub fn covers(name: &str) -> bool {
    matches!(
        name,
        "user_response" | "user_sent" | "user_failed" | "user_rejected"
    )
}
