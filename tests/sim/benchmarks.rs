//! Benchmarks against the simulator: their measurements, their permissions, and cleanup however they end.

mod density;
mod ends;
mod files;
mod harm;
mod pod_startup;
mod powers;
