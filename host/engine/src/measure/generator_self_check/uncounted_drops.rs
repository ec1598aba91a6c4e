//! Reports that the count of dropped arrivals is only a lower bound.

use super::{Finding, Severity, count};
use crate::{
    names::code,
    phase_result::{PhaseResult, counter},
};

pub(super) fn check(result: &PhaseResult) -> Option<Finding> {
    let is_incomplete = result.shards.iter().any(|shard| shard.has_uncounted_drops);
    let dropped = count(result, counter::DROPPED);
    // Without a dropped arrival, the source has failed before it provided a time, and that has its own finding.
    (is_incomplete && dropped > 0).then(|| Finding {
        severity: Severity::Warning,
        code: code::SELF_CHECK_UNCOUNTED_DROPS,
        message: format!(
            "the count of {dropped} dropped requests is a lower bound, because the generator plugin could not list all \
             of them at the end of the load; add clients, or lower the load"
        ),
    })
}
