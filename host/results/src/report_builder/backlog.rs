//! Detects an open loop whose requests were sent faster than they completed.

use kperf_engine::phase_result::counter;
use kperf_report::{Finding, Phase, Series};
use run_result::rates::{Rates, arrival_ns, completion_ns, has_workflows};

use crate::{names::code, terminal_summary::number_format};

/// The requests in flight must grow by this many standard deviations of a Poisson count.
const MIN_GROWTH_SIGMAS: f64 = 2.0;
/// The backlog must take this fraction of the load's length to drain. Held watches and think times need no draining.
const MIN_DRAIN_RATIO: f64 = 0.05;
/// The p90 response time must exceed this multiple of the minimum. A high but constant latency is no backlog.
const MIN_SLOWDOWN: u64 = 2;

pub(super) fn finding(phase: &Phase) -> Option<Finding> {
    let halfway = phase.counter(counter::IN_FLIGHT_HALFWAY);
    let at_end = phase.counter(counter::IN_FLIGHT_AT_END);
    let has_grown =
        at_end.saturating_sub(halfway) as f64 > MIN_GROWTH_SIGMAS * (at_end as f64).sqrt();
    let load_ns = if has_workflows(phase) {
        phase.length_ns
    } else {
        arrival_ns(phase)
    };
    let drain_ns = completion_ns(phase).saturating_sub(load_ns);
    let has_slowed = |series: &Series| {
        let times = &series.response_time;
        times.quantile_ns(0.9) > Some(times.min_ns.saturating_mul(MIN_SLOWDOWN))
    };
    let is_backlog = !phase.has_unlimited_rate()
        && has_grown
        && drain_ns as f64 > load_ns as f64 * MIN_DRAIN_RATIO
        && phase.series.iter().any(has_slowed);
    is_backlog.then(|| {
        let message = format!(
            "a backlog grew to {} requests and took {} to drain: throughput was {} req/s, and \
             latency depends on the length of the load",
            number_format::count(at_end),
            number_format::nanoseconds(drain_ns),
            number_format::rate(Rates::from_phases(&[phase]).throughput)
        );
        Finding::warning(code::TARGET_BACKLOG, message)
    })
}
