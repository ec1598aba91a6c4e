//! Benchmarks against the simulator: their measurements, their permissions, and cleanup however they end.

mod density;
mod file_access;
mod isolation;
mod permissions;
mod pod_startup;
mod termination;
