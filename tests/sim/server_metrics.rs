//! Server-side metrics in the report, and thresholds on Prometheus queries.

pub(crate) mod prometheus;
mod simulator;
