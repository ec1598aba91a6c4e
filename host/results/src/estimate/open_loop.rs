//! The throughput of an open-loop load that the server kept up with.
//!
//! A report divides by the time until the last response. In a short run, a higher latency would thus look like a lower
//! throughput, although the schedule determines the rate.

use kperf_report::{ConditionKind, Phase, Report};
use run_result::rates::{arrival_ns, completion_ns, has_workflows, measured, rate};

use crate::names::metric;

/// The last response may follow the schedule by this multiple of the longest service time, which allows for send lag.
/// A longer delay means that requests waited for a client.
const MAX_DRAIN_SERVICE_TIMES: u64 = 2;

/// Successful requests per second of the schedule, of one load or of all. `None` for a closed loop and after a backlog.
pub(crate) fn served_rate(report: &Report, load: Option<&str>) -> Option<f64> {
    rate_over(report, load, |phase| phase.overall.succeeded, schedule_ns)
}

/// Like [`served_rate`], without the time after the last arrival that even the fastest iteration of a workflow needs.
pub(crate) fn steady_rate(
    report: &Report,
    load: Option<&str>,
    count: fn(&Phase) -> u64,
) -> Option<f64> {
    let workflows = report
        .distributions
        .iter()
        .filter(|latency| latency.name == metric::WORKFLOW);
    let iteration_ns = workflows
        .map(|latency| latency.times.min_ns)
        .max()
        .unwrap_or(0);
    rate_over(report, load, count, |phase| {
        let period_ns = schedule_ns(phase);
        period_ns
            .saturating_sub(iteration_ns)
            .max(arrival_ns(phase))
            .min(period_ns)
    })
}

fn rate_over(
    report: &Report,
    load: Option<&str>,
    count: fn(&Phase) -> u64,
    period_ns: impl Fn(&Phase) -> u64,
) -> Option<f64> {
    let phases = measured::phases(&report.phases);
    let phases = Vec::from_iter(phases.filter(|phase| load.is_none_or(|name| phase.name == name)));
    let has_backlog = report.facts.has(ConditionKind::Backlog);
    let is_served = !has_backlog && !phases.is_empty() && phases.iter().copied().all(has_kept_up);
    is_served.then(|| rate(&phases, count, period_ns))
}

fn has_kept_up(phase: &Phase) -> bool {
    let drain_ns = completion_ns(phase).saturating_sub(schedule_ns(phase));
    let longest_ns = phase.overall.service_time.max_ns;
    phase.has_target_rate() && drain_ns <= longest_ns.saturating_mul(MAX_DRAIN_SERVICE_TIMES)
}

/// Workflows send their later steps after the last arrival.
fn schedule_ns(phase: &Phase) -> u64 {
    if has_workflows(phase) {
        phase.length_ns
    } else {
        arrival_ns(phase)
    }
}
