//! What a run learns about the servers during its measurement.

pub(crate) mod diagnosis;
pub mod observe;
pub mod server_metrics;
