//! Reads the results of a load by user.

use std::{cmp::Reverse, collections::BTreeMap};

use kperf_formats::report_names::MetricName;
use kperf_report::{Histogram, Report};

use crate::names::metric;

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
                match &MetricName(&metric.name) {
                    metric::USER_SENT => user.sent = metric.value as u64,
                    metric::USER_FAILED => user.failed = metric.value as u64,
                    metric::USER_REJECTED => user.rejected = metric.value as u64,
                    _ => {}
                }
            }
        }
        for latency in &report.distributions {
            if latency.name == metric::USER_RESPONSE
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
        &MetricName(name),
        metric::USER_RESPONSE | metric::USER_SENT | metric::USER_FAILED | metric::USER_REJECTED
    )
}
