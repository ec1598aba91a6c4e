//! The server-side counters that a report omits if their event did not occur.

use kperf_formats::report_names::MetricName;
use kperf_report::Report;

use super::selector::Selector;
use crate::names::{OTHERS, metric};

type Name = &'static MetricName<'static>;

/// The name of a counter, the labels that it shares with other metrics, and those metrics. Any one of them shows that
/// the scrapes would have found the event.
type Event = (Name, &'static [&'static str], &'static [Name]);

const RESOURCES: &[Name] = &[metric::SERVER_REQUESTS, metric::SERVER_OBJECTS];
const APF: &[Name] = &[metric::SERVER_SEATS, metric::SERVER_QUEUE_WAIT];
const ETCD_OPERATIONS: [&str; 5] = ["create", "delete", "get", "list", "update"];
const EVENTS: [Event; 8] = [
    (
        metric::SERVER_ETCD_REQUESTS,
        &["type"],
        &[metric::SERVER_ETCD_REQUESTS, metric::SERVER_STORAGE_SIZE],
    ),
    (
        metric::SERVER_REQUESTS_FAILED,
        &["verb", "resource"],
        &[metric::SERVER_REQUESTS],
    ),
    (metric::SERVER_TERMINATED_WATCHERS, &["resource"], RESOURCES),
    (
        metric::SERVER_WATCH_CACHE_INITIALIZATIONS,
        &["resource"],
        RESOURCES,
    ),
    (
        metric::SERVER_RESTARTED,
        &["instance"],
        &[metric::SERVER_ANSWERED],
    ),
    // Both come from the metrics of the Go runtime.
    (
        metric::SERVER_MEMORY_SHORT,
        &["instance"],
        &[metric::SERVER_CORES],
    ),
    (metric::SERVER_REJECTED, &["priority_level"], APF),
    (metric::SERVER_REJECTED_SUM, &[], APF),
];

impl Selector {
    pub(super) fn server_event(&self) -> Option<Event> {
        EVENTS
            .into_iter()
            .find(|(name, ..)| self.matches_name(name))
    }

    /// True if the scrapes would have found the selected event. Another metric must have the selected labels, so that
    /// a misspelt label never passes.
    pub(super) fn is_observed_server_event(&self, report: &Report) -> bool {
        let Some((name, labels, witnesses)) = self.server_event() else {
            return false;
        };
        let mut shared = self.clone();
        shared.labels.retain(|(key, value)| {
            let is_error_status = value.len() == 3 && matches!(value.parse(), Ok(400..600_u16));
            let is_valid = match (name, key.as_str()) {
                (metric::SERVER_REQUESTS_FAILED, "code") => is_error_status,
                (metric::SERVER_ETCD_REQUESTS, "operation") => {
                    ETCD_OPERATIONS.contains(&value.as_str())
                }
                _ => false,
            };
            !is_valid
        });
        // No other metric has this label, but its spelling cannot matter if nothing was rejected.
        if name == metric::SERVER_REJECTED && report.metric(name).is_none() {
            shared.labels.retain(|(key, _)| key != "flow_schema");
        }
        // A restart loses the events since the last scrape.
        let may_be_lost = name != metric::SERVER_RESTARTED
            && report.metric(metric::SERVER_RESTARTED).is_some()
            || run_result::named(report, name)
                .any(|row| row.label("resource").or(row.label("type")) == Some(OTHERS))
            || name == metric::SERVER_REJECTED && omits_rejections(report);
        let mut rows = witnesses
            .iter()
            .flat_map(|witness| run_result::named(report, witness));
        !may_be_lost
            && (shared.labels.iter()).all(|(key, _)| labels.contains(&key.as_str()))
            && rows.any(|row| shared.has_labels(&row.labels))
    }
}

/// A report limits the number of rows of a metric.
fn omits_rejections(report: &Report) -> bool {
    let sum = |name| {
        run_result::named(report, name)
            .map(|row| row.value)
            .sum::<f64>()
    };
    sum(metric::SERVER_REJECTED) < sum(metric::SERVER_REJECTED_SUM)
}
