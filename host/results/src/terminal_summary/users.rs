//! Renders the results of a load by user.

use std::{cmp::Reverse, collections::BTreeMap};

use kperf_report::Report;

use super::{
    layout::{Layout, Row, Table},
    number_format,
};
use crate::user_results::{USER_LABEL, USER_METRICS, USER_RESPONSE};

const MAX_USERS: usize = 5;

/// Writes the request counts and the response time of each user, the most active first.
pub(super) fn write(report: &Report, out: &mut Layout) {
    let mut counts: BTreeMap<&str, [u64; 3]> = BTreeMap::new();
    for metric in &report.metrics {
        let column = USER_METRICS.iter().position(|name| *name == metric.name);
        if let (Some(column), Some(user)) = (column, metric.label(USER_LABEL)) {
            counts.entry(user).or_default()[column] = metric.value as u64;
        }
    }
    let latencies: BTreeMap<&str, _> = report
        .distributions
        .iter()
        .filter(|distribution| distribution.name == USER_RESPONSE)
        .filter_map(|distribution| Some((distribution.label(USER_LABEL)?, &distribution.times)))
        .collect();
    let mut users: Vec<_> = counts.into_iter().collect();
    users.sort_by_key(|(_, [sent, ..])| Reverse(*sent));
    let rows = users.into_iter().map(|(user, counts)| {
        let times = latencies.get(user).into_iter();
        let quantiles = times.flat_map(|times| number_format::quantiles(times, &[0.5, 0.99]));
        Row::new(
            user,
            counts
                .map(number_format::count)
                .into_iter()
                .chain(quantiles),
        )
    });
    let table = Table::new("By user", &["sent", "failed", "429", "p50", "p99"], rows);
    out.limited_table(table, MAX_USERS);
}
