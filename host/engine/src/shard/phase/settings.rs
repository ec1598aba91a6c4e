//! The settings that a phase reads for each request.

use std::time::Duration;

use crate::{
    config::{EngineConfig, PhaseConfig, Protocol},
    measure::generator_self_check::limit,
    rate_limiter::clock::as_ns,
    shard::request_templates::Templates,
};

/// Values derived from the phase's and the engine's configuration. They do not change during the phase.
pub(super) struct PhaseSettings {
    pub(super) deadline: Option<Duration>,
    pub(super) max_retries: u32,
    /// A request that is sent more than this long after its scheduled time counts as late.
    pub(super) late_after_ns: u64,
    /// True if responses may be read long after they arrive. Never true for HTTP/1.1, where a request fails on a socket
    /// that the server has closed in the meantime, or for workflows, whose next step would be delayed.
    pub(super) allows_delayed_reads: bool,
    /// True if the same applies to the events of held watches.
    pub(super) allows_delayed_events: bool,
    /// True if only the number of requests ends the phase.
    pub(super) ends_by_count: bool,
    pub(super) is_open_loop: bool,
    /// The planned duration; `u64::MAX` without one.
    pub(super) duration_ns: u64,
}

impl PhaseSettings {
    pub(super) fn new(
        phase_config: &PhaseConfig,
        config: &EngineConfig,
        templates: &Templates,
    ) -> Self {
        let allows_delayed_reads = !config.effective_coalescing_window().is_zero()
            && config.protocol == Protocol::Http2
            && !templates.has_workflows();
        Self {
            deadline: config.deadline,
            max_retries: phase_config.max_retries,
            late_after_ns: as_ns(config.tick.max(limit::LATE)),
            allows_delayed_reads,
            allows_delayed_events: allows_delayed_reads && templates.only_counts_events(),
            ends_by_count: phase_config.total.is_some() && phase_config.duration.is_none(),
            is_open_loop: phase_config.pacing.is_open_loop(),
            duration_ns: phase_config.duration.map_or(u64::MAX, as_ns),
        }
    }
}
