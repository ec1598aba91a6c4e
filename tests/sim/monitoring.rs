//! Server metrics, observed components and the diagnosis.

mod component_results;
mod diagnosis;
mod observe_benchmarks;
mod observe_endpoints;
mod observe_input;
mod observe_periods;
mod observe_programs;
mod observe_routes;
pub(crate) mod server_metrics;
