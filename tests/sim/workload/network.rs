//! Network benchmarks, without measurement programs or nodes.

mod network_benchmarks;
mod network_launch;
