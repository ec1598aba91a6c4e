//! Recognises an incident whose result does not depend on API Priority and Fairness (APF).

use kperf_report::Report;

use crate::{LoadImpact, named, names::metric};

/// A priority level may have been full at times if it used this fraction of its seats during the incident.
const MIN_FULL_RATIO: f64 = 0.8;
/// A shorter average queue is the time that APF takes to dispatch requests to free seats.
const MIN_QUEUE_LENGTH: f64 = 0.1;

/// Returns sentences for the conclusion if an incident degraded no load, and left seats free at every priority level.
pub fn describe_free_seats(report: &Report) -> Option<String> {
    let incident_seconds =
        report.metric(metric::INCIDENT_END)? - report.metric(metric::INCIDENT_BEGIN)?;
    let max = |name| named(report, name).max_by(|a, b| a.value.total_cmp(&b.value));
    let busiest = max(metric::SERVER_SEATS_USED)?;
    // The metric is an average over the whole run. At most, all of that usage fell into the incident.
    let max_used = busiest.value * max(metric::SERVER_OBSERVED_TIME)?.value / incident_seconds;
    let has_queued =
        named(report, metric::SERVER_QUEUE_LENGTH).any(|queue| queue.value >= MIN_QUEUE_LENGTH);
    let has_rejected = named(report, metric::SERVER_REJECTED).any(|rejected| rejected.value > 0.0);
    let has_degraded = LoadImpact::from_report(report).any(|impact| impact.is_degraded);
    if max_used >= MIN_FULL_RATIO || has_queued || has_rejected || has_degraded {
        return None;
    }
    Some(format!(
        "The APF seats stayed free, so APF played no part in this result. \
         During the incident, the busiest priority level, `{}`, used at most {}% of its seats on average",
        busiest.label("priority_level")?,
        (max_used * 1000.0).round() / 10.0,
    ))
}
