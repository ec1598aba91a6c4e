//! The kinds of work that a run measures.

mod benchmarks;
pub(crate) mod load;
mod network;
mod pod_manifests;
mod runner_groups;
