//! Evaluates the time that requests waited for a new connection or for renewed credentials.

use super::{Finding, Severity, count, limit, ratio};
use crate::{
    names::code,
    phase_result::{PhaseResult, SlowestDial, Waits, counter},
};

/// Reports only waits that a slow dial explains. Requests also wait for the backoff after a refused dial, which their
/// errors show.
pub(super) fn check_dials(result: &PhaseResult) -> Option<Finding> {
    let dials = result.shards.iter().map(|shard| shard.slowest_dial);
    let SlowestDial { total, lookup } = dials.reduce(SlowestDial::merged)?;
    if total < limit::MIN_REPORTED_WAIT {
        return None;
    }
    let cause = if lookup >= total / 2 {
        format!("a DNS lookup took {lookup:.1?}; check this machine's resolver")
    } else {
        format!(
            "connecting took up to {total:.1?}; check the load balancer, the proxy and the server's TLS handshakes"
        )
    };
    let waits = result.shards.iter().map(|shard| shard.connection_waits);
    let (severity, summary) = summarize(result, waits.reduce(Waits::merged)?)?;
    Some(Finding {
        severity,
        code: code::SELF_CHECK_CONNECTION_WAIT,
        message: format!(
            "{summary} for a new connection, which counts as response time, not as service time: {cause}"
        ),
    })
}

/// Reports the waits for renewed credentials, unless all of them were short.
#[must_use]
pub fn check_credentials(result: &PhaseResult) -> Option<Finding> {
    let (severity, summary) = summarize(result, result.credential_waits)?;
    Some(Finding {
        severity,
        code: code::SELF_CHECK_CREDENTIAL_WAIT,
        message: format!(
            "{summary} while the credentials were renewed, which counts as response time, not as service time; renew them \
             before the run, or use credentials that outlast it"
        ),
    })
}

/// Returns `None` if all waits were short.
fn summarize(result: &PhaseResult, waits: Waits) -> Option<(Severity, String)> {
    let sent = count(result, counter::SENT);
    let severity = if ratio(waits.count, sent) >= limit::MIN_WAITED_RATIO {
        Severity::Warning
    } else {
        Severity::Note
    };
    let summary = format!(
        "{} of {sent} requests waited up to {:.1?}",
        waits.count, waits.max
    );
    (waits.max >= limit::MIN_REPORTED_WAIT).then_some((severity, summary))
}
