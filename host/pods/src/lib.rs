//! Groups of cooperating pods, or local processes: they receive the same files, start at the same time, report their
//! results, and are then deleted.
//!
//! Kubernetes runs the pods, and their results are stored through its API; there is no controller and no additional
//! server. Pods exchange messages with the command that launched them through a [`Store`]: ConfigMaps or a directory.
//! All objects carry the label of their run, so `kperf-host cleanup` finds leftover objects after a command was killed.
//!
//! There are two kinds of groups:
//!
//! - [`runner_group`]: many runners that send the same load, in one Job;
//! - [`network_benchmark`]: an orchestrator and workers that measure the network between nodes.

mod create_and_list;
mod error;
mod manifest_fragments;
pub mod network_benchmark;
mod permissions;
mod report_store;
pub mod runner_group;
mod status_messages;

pub use error::LaunchError;
pub use manifest_fragments::discover_pod_user;
pub use report_store::{
    ClusterStore, DeliverError, DirectoryStore, ParseStoreError, Store, StoreError, StoreLocation,
};
pub use status_messages::{AgreedStart, Command, PodState, StatusMessage};
