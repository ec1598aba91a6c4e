//! Benchmarks against the simulator: their measurements, their permissions, and cleanup however they end.

mod environment_facts;
mod file_access;
mod kubevirt_density;
mod pod_startup;
mod tenant_isolation;
mod termination;
mod third_party_plugins;
