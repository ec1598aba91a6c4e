//! Reads from a message what a report without codes and subjects states nowhere else. The sentences are those of earlier
//! releases, and must not follow changes of the wording.

use crate::InvalidMeasurement;

pub(crate) fn invalid_measurement(reason: &str) -> Option<InvalidMeasurement> {
    let is_saturated = matches!(
        reason,
        "the load generator was saturated" | "the load generator was the limit, not the server"
    );
    is_saturated.then_some(InvalidMeasurement::GeneratorSaturated)
}

/// Returns the subject of a `not-measured` finding: `NAME is not ...`, or else the first word.
pub fn skipped_measurement(message: &str) -> &str {
    let name = message.split_once(" is not ").map(|(name, _)| name);
    name.or(message.split_whitespace().next()).unwrap_or("")
}

/// Returns the job and the description of an `alert` finding.
pub fn alert(message: &str) -> Option<(&str, &str)> {
    message.strip_prefix("alert in job ")?.split_once(": ")
}
