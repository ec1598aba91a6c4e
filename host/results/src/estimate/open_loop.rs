//! The throughput of an open-loop load that the server kept up with.
//!
//! A report divides by the time until the last response. In a short run, a higher latency would thus look like a lower
//! throughput, although the schedule determines the rate.

use kperf_report::{Phase, Report};
use run_result::rates::{arrival_ns, completion_ns, has_workflows, measured, rate};

use crate::names::code;

/// The last response may follow the schedule by this multiple of the longest service time, which allows for send lag.
/// A longer delay means that requests waited for a client.
const MAX_DRAIN_SERVICE_TIMES: u64 = 2;

/// Successful requests per second of the schedule, of one load or of all. `None` for a closed loop and after a backlog.
pub(crate) fn served_rate(report: &Report, load: Option<&str>) -> Option<f64> {
    let phases = measured::phases(&report.phases);
    let phases = Vec::from_iter(phases.filter(|phase| load.is_none_or(|name| phase.name == name)));
    let has_backlog = report
        .findings
        .iter()
        .any(|finding| finding.code == code::TARGET_BACKLOG);
    let is_served =
        !has_backlog && !phases.is_empty() && phases.iter().all(|phase| has_kept_up(phase, report));
    is_served.then(|| rate(&phases, |phase| phase.overall.succeeded, schedule_ns))
}

fn has_kept_up(phase: &Phase, report: &Report) -> bool {
    let drain_ns = completion_ns(phase).saturating_sub(schedule_ns(phase));
    // Even the fastest iteration needs its think times and all its steps.
    let workflows = report
        .distributions
        .iter()
        .filter(|latency| has_workflows(phase) && latency.name == crate::names::metric::WORKFLOW);
    let iteration_ns = workflows
        .map(|latency| latency.times.min_ns)
        .max()
        .unwrap_or(0);
    let longest_ns = phase
        .overall
        .service_time
        .max_ns
        .saturating_add(iteration_ns);
    phase.setting("rate").is_some_and(|rate| rate != "0")
        && drain_ns <= longest_ns.saturating_mul(MAX_DRAIN_SERVICE_TIMES)
}

/// Workflows send their later steps after the last arrival.
fn schedule_ns(phase: &Phase) -> u64 {
    if has_workflows(phase) {
        phase.length_ns
    } else {
        arrival_ns(phase)
    }
}
