//! Evaluates the time that requests waited for an HTTP/2 stream.
//!
//! A stalled or overloaded server also exhausts the streams, and the load generator must not be blamed for that. The
//! load generator is the bottleneck only if held watches occupy the streams, or if an open loop queues for streams
//! while the server's service time stays flat.

use std::time::Duration;

use super::{Finding, Severity, count, limit, ratio};
use crate::{
    config::{Pacing, PhaseConfig},
    names::code,
    phase_result::{PhaseResult, counter},
};

/// A slow server cannot explain a wait longer than this multiple of the maximum service time.
const MAX_WAIT_PER_SERVICE_TIME: u32 = 2;

/// Requests queue in an overloaded server, so its median service time exceeds this multiple of the minimum.
const MAX_MEDIAN_PER_MIN_SERVICE_TIME: u64 = 2;

pub(super) fn check(result: &PhaseResult, phase: &PhaseConfig) -> Option<Finding> {
    let usage = result.streams();
    let median = Duration::from_nanos(usage.waits.quantile(0.5)?);
    let max = Duration::from_nanos(usage.waits.max());
    let share = ratio(usage.waits.len(), count(result, counter::SENT));
    let is_common = share >= limit::MIN_WAITED_RATIO && median >= limit::LATE;
    let is_long = max >= limit::MIN_REPORTED_WAIT;
    let is_open_loop = phase.pacing != Pacing::ClosedLoop || result.is_replay;
    let is_unexplained = is_open_loop
        && max > usage.max_service_time * MAX_WAIT_PER_SERVICE_TIME
        && has_flat_service_time(result);
    let severity = if is_long && (usage.is_exhausted_by_watches || is_common && is_unexplained) {
        Severity::Error
    } else if is_common {
        Severity::Warning
    } else if is_long {
        Severity::Note
    } else {
        return None;
    };
    let cause = if usage.is_exhausted_by_watches {
        "long-running watches occupied all streams that the server allows on a connection"
    } else {
        "all streams that the server allows on a connection were in use"
    };
    Some(Finding {
        severity,
        code: code::SELF_CHECK_STREAM_WAIT,
        message: format!(
            "{} of {} requests waited for an HTTP/2 stream (p50 {median:.1?}, max {max:.1?}) because {cause}; the wait counts \
             as response time, not as service time; raise --conns (`conns` in a profile)",
            usage.waits.len(),
            count(result, counter::SENT),
        ),
    })
}

fn has_flat_service_time(result: &PhaseResult) -> bool {
    result.series.iter().all(|series| {
        let service_time = &series.service_time;
        let bound = service_time
            .min()
            .saturating_mul(MAX_MEDIAN_PER_MIN_SERVICE_TIME);
        service_time
            .quantile(0.5)
            .is_none_or(|median| median <= bound)
    })
}
