//! Finds the requests that failed because the load generator's machine could not open another connection.

use super::{Finding, Severity, count, limit, ratio};
use crate::{
    measure::failure_classification::{OUT_OF_FILES, OUT_OF_PORTS},
    names::code,
    phase_result::{PhaseResult, counter},
};

/// The message of each error, and its cause.
const LIMITS: [(&str, &str); 2] = [
    (
        OUT_OF_FILES,
        "file descriptors; raise its hard limit (`ulimit -Hn`)",
    ),
    (OUT_OF_PORTS, "local ports; add runners on other machines"),
];

pub(super) fn check(result: &PhaseResult) -> impl Iterator<Item = Finding> {
    LIMITS.into_iter().filter_map(|(message, cause)| {
        let key = format!("connection/{message}");
        let counts = result.series.iter().filter_map(|series| series.errors.get(&key));
        let (failed, sent) = (counts.sum::<u64>(), count(result, counter::SENT));
        (failed > 0).then(|| Finding {
            severity: match ratio(failed, sent) >= limit::DROPPED_DEGRADED {
                true => Severity::Error,
                false => Severity::Warning,
            },
            code: code::SELF_CHECK_SOCKET_LIMIT,
            message: format!(
                "{failed} of {sent} requests never reached the server, because the load generator ran out of {cause}, or use \
                 fewer connections"
            ),
        })
    })
}
