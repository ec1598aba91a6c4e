//! The server-side counters that a report omits if their event did not occur.
//!
//! Such a counter is 0 only if the scrapes would have found the event. Otherwise, a threshold on it has no samples.

use kperf_formats::report_names::MetricName;
use kperf_report::Report;

use super::selector::Selector;
use crate::names::{OTHERS, metric};

type Name = &'static MetricName<'static>;

/// A counter that a report has only if its event occurred.
pub(super) struct Event {
    counter: Name,
    /// The labels that the counter shares with its witnesses.
    shared_labels: &'static [&'static str],
    /// Any one of these metrics shows that the scrapes would have found the event.
    witnesses: &'static [Name],
}

const RESOURCES: &[Name] = &[metric::SERVER_REQUESTS, metric::SERVER_OBJECTS];
const APF: &[Name] = &[metric::SERVER_SEATS, metric::SERVER_QUEUE_WAIT];
const ETCD_OPERATIONS: [&str; 5] = ["create", "delete", "get", "list", "update"];
const EVENTS: [Event; 8] = [
    Event {
        counter: metric::SERVER_ETCD_REQUESTS,
        shared_labels: &["type"],
        witnesses: &[metric::SERVER_ETCD_REQUESTS, metric::SERVER_STORAGE_SIZE],
    },
    Event {
        counter: metric::SERVER_REQUESTS_FAILED,
        shared_labels: &["verb", "resource"],
        witnesses: &[metric::SERVER_REQUESTS],
    },
    Event {
        counter: metric::SERVER_TERMINATED_WATCHERS,
        shared_labels: &["resource"],
        witnesses: RESOURCES,
    },
    Event {
        counter: metric::SERVER_WATCH_CACHE_INITIALIZATIONS,
        shared_labels: &["resource"],
        witnesses: RESOURCES,
    },
    Event {
        counter: metric::SERVER_RESTARTED,
        shared_labels: &["instance"],
        witnesses: &[metric::SERVER_ANSWERED],
    },
    // Both come from the metrics of the Go runtime.
    Event {
        counter: metric::SERVER_MEMORY_SHORT,
        shared_labels: &["instance"],
        witnesses: &[metric::SERVER_CORES],
    },
    Event {
        counter: metric::SERVER_REJECTED,
        shared_labels: &["priority_level"],
        witnesses: APF,
    },
    Event {
        counter: metric::SERVER_REJECTED_SUM,
        shared_labels: &[],
        witnesses: APF,
    },
];

impl Selector {
    pub(super) fn server_event(&self) -> Option<Event> {
        EVENTS
            .into_iter()
            .find(|event| self.matches_name(event.counter))
    }

    /// True if the scrapes would have found the selected event. Another metric must have the selected labels, so that
    /// a misspelt label never passes.
    pub(super) fn is_observed_server_event(&self, report: &Report) -> bool {
        let Some(Event {
            counter: name,
            shared_labels,
            witnesses,
        }) = self.server_event()
        else {
            return false;
        };
        // The witnesses need not have a label whose value is known to be valid.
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
        let may_be_lost = may_have_lost_events(name, report);
        let mut rows = witnesses
            .iter()
            .flat_map(|witness| run_result::named(report, witness));
        !may_be_lost
            && (shared.labels.iter()).all(|(key, _)| shared_labels.contains(&key.as_str()))
            && rows.any(|row| shared.has_labels(&row.labels))
    }
}

/// True if the report may lack an event of this counter although it occurred.
fn may_have_lost_events(name: Name, report: &Report) -> bool {
    // A restart loses the events since the last scrape.
    let is_lost_by_restart =
        name != metric::SERVER_RESTARTED && report.metric(metric::SERVER_RESTARTED).is_some();
    let may_be_among_others = || {
        run_result::named(report, name)
            .any(|row| row.label("resource").or(row.label("type")) == Some(OTHERS))
    };
    is_lost_by_restart
        || may_be_among_others()
        || name == metric::SERVER_REJECTED && omits_rejections(report)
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
