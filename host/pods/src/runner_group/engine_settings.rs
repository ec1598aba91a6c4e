//! The launcher's engine flags, which apply to each runner.

use std::time::Duration;

use kperf_engine::{SUPPORTS_KERNEL_TIMESTAMPS, config::EngineConfig};
use serde::{Deserialize, Serialize};

/// A runner replaces the default user agent with its name.
const DEFAULT_USER_AGENT_PREFIX: &str = concat!("kperf-host/", env!("CARGO_PKG_VERSION"), " (");

/// The fields of an [`EngineConfig`] that a profile does not set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EngineSettings {
    shards: Option<u32>,
    user_agent: Option<String>,
    kernel_timestamps: bool,
    deadline: Option<Duration>,
    drain: Option<Duration>,
    max_outage: Option<Duration>,
    max_backlog: Option<u64>,
    tick: Duration,
    coalescing_window: Duration,
    gzip: bool,
    interval: Duration,
}

impl EngineSettings {
    pub fn from_config(config: &EngineConfig) -> Self {
        let user_agent = String::from_utf8_lossy(config.user_agent.as_bytes()).into_owned();
        Self {
            shards: config.shards,
            user_agent: Some(user_agent)
                .filter(|text| !text.starts_with(DEFAULT_USER_AGENT_PREFIX)),
            // The launcher may run on another operating system.
            kernel_timestamps: config.kernel_timestamps || !SUPPORTS_KERNEL_TIMESTAMPS,
            deadline: config.deadline,
            drain: config.drain,
            max_outage: config.max_outage,
            max_backlog: config.max_backlog,
            tick: config.tick,
            coalescing_window: config.coalescing_window,
            gzip: config.gzip,
            interval: config.interval,
        }
    }

    pub fn configure(&self, config: &mut EngineConfig) {
        config.shards = self.shards.or(config.shards);
        if let Some(Ok(user_agent)) = self.user_agent.as_deref().map(str::parse) {
            config.user_agent = user_agent;
        }
        config.kernel_timestamps &= self.kernel_timestamps;
        config.deadline = self.deadline;
        config.drain = self.drain;
        config.max_outage = self.max_outage;
        config.max_backlog = self.max_backlog;
        config.tick = self.tick;
        config.coalescing_window = self.coalescing_window;
        config.gzip = self.gzip;
        config.interval = self.interval;
    }
}
