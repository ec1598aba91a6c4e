//! Timeouts and limits of a tracker. The defaults suit real clusters; tests shorten them.

use std::time::Duration;

use super::TrackerThreads;

#[derive(Clone, Debug)]
pub struct TrackOptions {
    /// The number of objects in one list page.
    pub page_size: u32,
    /// The minimum timeout requested for a watch, in whole seconds. Each watch gets a random timeout of one to two
    /// times this value, so that clients do not all reconnect at once.
    pub min_watch_timeout: Duration,
    /// A watch that has delivered a bookmark is considered dead if it is idle for longer than this, because servers
    /// send a bookmark every minute. They send none for resources without a watch cache, such as Events.
    pub idle_timeout: Duration,
    /// The idle time after which an HTTP/2 keep-alive ping is sent.
    pub ping_interval: Duration,
    /// Timeout for a response: a whole list page, or the headers of a watch.
    pub response_timeout: Duration,
    /// Timeout for the initial list and watch.
    pub start_timeout: Duration,
    /// How long 401, 403 and 404 are tolerated after tracking has started. A starting API server returns them until it
    /// has loaded its RBAC roles and custom resources.
    pub rejection_grace_period: Duration,
    /// The delay after the first failure. It doubles after each further failure.
    pub initial_backoff: Duration,
    pub max_backoff: Duration,
    /// Maximum size of a watch event.
    pub max_line_bytes: usize,
    /// Maximum size of a list page.
    pub max_page_bytes: usize,
    /// Maximum number of objects, including deleted ones.
    pub max_objects: usize,
    /// Maximum total size of distinct captured values. Further values are dropped and counted.
    pub max_capture_bytes: usize,
    /// Trackers of one resource share a thread if their options are clones.
    pub threads: TrackerThreads,
}

impl Default for TrackOptions {
    fn default() -> Self {
        Self {
            page_size: 500,
            min_watch_timeout: Duration::from_secs(300),
            idle_timeout: Duration::from_secs(150),
            // As in client-go.
            ping_interval: Duration::from_secs(30),
            response_timeout: Duration::from_secs(60),
            start_timeout: Duration::from_secs(60),
            rejection_grace_period: Duration::from_secs(10),
            initial_backoff: Duration::from_millis(50),
            // Objects that change during a longer delay would have no latency.
            max_backoff: Duration::from_secs(2),
            max_line_bytes: 32 << 20,
            max_page_bytes: 512 << 20,
            max_objects: 1_000_000,
            max_capture_bytes: 64 << 20,
            threads: TrackerThreads::default(),
        }
    }
}
