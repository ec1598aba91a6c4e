//! Server-side metrics in the report, and thresholds on Prometheus queries.

mod load_balancer;
pub(crate) mod prometheus;
mod simulator;
