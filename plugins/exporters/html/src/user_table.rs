//! Renders the request counts and the response time of each user, the most active first.

use std::{cmp::Reverse, collections::BTreeMap};

use kperf_sdk::report::{Histogram, Report};
use maud::Markup;

use crate::{
    report_tables::{percentile_cells, with_percentile_columns},
    table::{Cell, table},
};

const RESPONSE: &str = "user_response";
/// The metrics that count a user's requests: all, the failed, and those that failed with HTTP 429.
const COUNTS: [&str; 3] = ["user_sent", "user_failed", "user_rejected"];
const LABEL: &str = "user";

/// Returns true if the table shows the metric or distribution with this name.
pub(crate) fn covers(name: &str) -> bool {
    name == RESPONSE || COUNTS.contains(&name)
}

pub(crate) fn render(report: &Report) -> Markup {
    let mut users: BTreeMap<&str, [u64; 3]> = BTreeMap::new();
    for metric in &report.metrics {
        let column = COUNTS.iter().position(|name| *name == metric.name);
        if let (Some(column), Some(user)) = (column, metric.label(LABEL))
            && let Some(count) = users.entry(user).or_default().get_mut(column)
        {
            *count = metric.value as u64;
        }
    }
    let latencies: BTreeMap<&str, &Histogram> = report
        .distributions
        .iter()
        .filter(|distribution| distribution.name == RESPONSE)
        .filter_map(|distribution| Some((distribution.label(LABEL)?, &distribution.times)))
        .collect();
    let mut users: Vec<_> = users.into_iter().collect();
    users.sort_by_key(|(_, [sent, ..])| Reverse(*sent));
    let no_samples = Histogram::default();
    let rows: Vec<(String, Vec<Cell>)> = users
        .into_iter()
        .map(|(user, counts)| {
            let times = latencies.get(user).copied().unwrap_or(&no_samples);
            let cells = counts
                .into_iter()
                .map(Cell::count)
                .chain(percentile_cells(times));
            (user.to_owned(), cells.collect())
        })
        .collect();
    table(
        "By user",
        &with_percentile_columns(&["user", "sent", "failed", "429"]),
        &rows,
    )
}
