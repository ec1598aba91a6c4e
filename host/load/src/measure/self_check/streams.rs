//! Evaluates the time that requests waited for an HTTP/2 stream.
//!
//! A server that stalls also fills the streams, but then no request waits much longer than the server takes. A longer wait,
//! or a wait behind held watches, is caused by the number of connections, which makes the load generator the bottleneck.

use std::time::Duration;

use super::{Finding, Severity, count, limit, ratio};
use crate::result::{PhaseResult, counter};

/// A wait of more than this multiple of the longest service time is not explained by a slow server.
const MAX_WAIT_PER_SERVICE_TIME: u32 = 2;

pub(super) fn check(result: &PhaseResult) -> Option<Finding> {
    let usage = result.streams();
    let median = Duration::from_nanos(usage.waits.quantile(0.5)?);
    let max = Duration::from_nanos(usage.waits.max());
    let share = ratio(usage.waits.len(), count(result, counter::SENT));
    let is_common = share >= limit::WAITED_FEW && median >= limit::LATE;
    let is_long = max >= limit::WAIT_NOTED;
    let is_unexplained = max > usage.max_service_time * MAX_WAIT_PER_SERVICE_TIME;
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
        "held watches occupied all streams that the server allows on a connection"
    } else {
        "all streams that the server allows on a connection were in use"
    };
    Some(Finding {
        severity,
        code: "stream-wait",
        message: format!(
            "{} of {} requests waited for an HTTP/2 stream (p50 {median:.1?}, max {max:.1?}) because {cause}; the wait counts \
             as response time, not as service time; raise --conns (`conns` in a profile)",
            usage.waits.len(),
            count(result, counter::SENT),
        ),
    })
}
