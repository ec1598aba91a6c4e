//! The settings that a phase reads for each request.

use std::time::Duration;

use crate::{
    measure::self_check::limit,
    pace::clock::as_ns,
    plan::{EngineConfig, PhasePlan, Protocol},
};

/// Values derived from the phase's and the engine's configuration. They do not change during the phase.
pub(super) struct Settings {
    pub(super) deadline: Option<Duration>,
    pub(super) max_retries: u32,
    /// A request that is sent more than this long after its scheduled time counts as late.
    pub(super) late_after_ns: u64,
    /// True if responses may be read long after they arrive. Never true for HTTP/1.1, where a request fails on a socket
    /// that the server has closed in the meantime.
    pub(super) may_read_late: bool,
    /// True if only the number of requests ends the phase.
    pub(super) ends_by_count: bool,
}

impl Settings {
    pub(super) fn new(plan: &PhasePlan, config: &EngineConfig) -> Self {
        Self {
            deadline: config.deadline,
            max_retries: plan.max_retries,
            late_after_ns: as_ns(config.tick.max(limit::LATE)),
            may_read_late: !config.usable_pile_up().is_zero() && config.protocol == Protocol::Http2,
            ends_by_count: plan.total.is_some() && plan.duration.is_none(),
        }
    }
}
