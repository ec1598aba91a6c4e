//! Server-side metrics in the report, and thresholds on Prometheus queries.

mod cpu_and_memory;
pub(crate) mod prometheus;
mod replicas;
mod request_stages;
mod simulator;
