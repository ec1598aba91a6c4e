//! Server-side metrics of a run, scraped from every API server instance before and after.
//!
//! The input is the run's target. The output for each instance covers cores, CPU time and memory; request counts and
//! latencies by verb and resource; API Priority and Fairness (APF) rejections, queue waits and seats; webhook and etcd
//! latencies; stored objects; and the time that threads waited for a CPU.
//!
//! ```text
//! instance_discovery (DNS and EndpointSlice addresses) → address_scrape (until each instance has responded)
//!   → metrics_request (one GET /metrics) → metrics_response → prometheus_text, kernel_cpu_stats (of a local server)
//!   → snapshot (one instance, one instant) → instance_registry (names, restarts) → delta (two samples)
//! ```
//!
//! Each address is dialled separately, with the server's TLS name and the run's credentials. A run does not depend on
//! these metrics: a server that does not expose them yields a [`ScrapeFailure`] with the reason.

mod address_scrape;
mod connection_times;
mod counters;
mod delta;
mod error;
mod histogram;
pub(crate) mod http_get;
mod instance_discovery;
mod instance_registry;
mod kernel_cpu_stats;
mod metrics_request;
pub(crate) mod metrics_response;
mod scrape;
mod snapshot;
mod start_time;

#[cfg(test)]
mod tests;

pub use crate::api::is_extension_group;
pub use connection_times::connection_times;
pub use counters::{Counters, EtcdKey, RejectedKey, RequestKey, RequestStats, WaitKey, WebhookKey};
pub use delta::{InstanceDelta, ScrapeDelta};
pub use error::ScrapeError;
pub use histogram::{BoundSide, Buckets, QuantileEstimate};
pub use instance_discovery::{Origin, Resolve, SystemResolver};
pub use kernel_cpu_stats::{CpuTimes, listening_sockets::listens_on, own_quota::ThrottlingMonitor};
pub use metrics_response::scrape_path;
pub use prometheus_text::{MetricType, MetricsParseError, Sample, parse_labels};
pub use scrape::{Scrape, ScrapeFailure, Scraper};
pub use snapshot::{Gauges, InstanceSample};
pub use start_time::is_same_start_time;
