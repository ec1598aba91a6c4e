//! Pools of virtual nodes, which KWOK plays: made, found by their labels, removed.
//!
//! ```text
//! PoolSpec → add: shared → controller (record, account, KWOK) → node, at a pace → wait until ready
//!            list: records, nodes and controllers      delete: nodes → pods on them → controllers → shared
//! ```
//!
//! All state is in the cluster: a ConfigMap records what was asked for, and labels say to which pool an object belongs.
//! No object has the state of two pools, so that they cannot conflict; what pools share belongs to none of them. Pools
//! that kperf made are left alone.

mod add;
mod claim;
mod controller;
mod delete;
mod error;
mod list;
mod names;
mod node;
mod shared;
mod spec;

use std::time::Duration;

pub use add::{Added, add};
pub use claim::claim;
pub use delete::{Deleted, delete};
pub use error::PoolError;
pub use list::{Claimed, Pool, PoolStatus, claimed, list};
pub use names::{
    CONTROLLER_LABEL, KWOK_IMAGE, NAMESPACE, NODES_PER_CONTROLLER, POOL_LABEL, TAINT_KEY,
    TAINT_VALUE, TYPE, TYPE_LABEL, nodes_of,
};
pub use spec::PoolSpec;

/// Describes the effects on a cluster that no field of a virtual node can prevent.
pub fn side_effects_warning(nodes: u64) -> String {
    format!(
        "if the cluster allocates pod CIDRs, each virtual node ({nodes} in total) uses one until it is deleted, and real nodes that \
         join after the range is exhausted get no pod network; DaemonSets that tolerate every taint create a pod for each virtual node"
    )
}

#[derive(Clone, Debug, PartialEq)]
pub struct PoolOptions {
    /// Nodes created a second; 0 = as fast as the server answers twenty at a time.
    pub rate_per_sec: f64,
    /// Nodes that are due at once at the start.
    pub burst: u32,
    /// Longest time until all nodes are ready, or gone.
    pub timeout: Duration,
}

impl Default for PoolOptions {
    /// Half an hour, as in kperf.
    fn default() -> Self {
        Self {
            rate_per_sec: 100.0,
            burst: 10,
            timeout: Duration::from_secs(1800),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolEvent {
    /// Controllers are created; nodes follow when these run.
    Controllers {
        count: u32,
    },
    Creating {
        done: u64,
        total: u64,
    },
    /// All nodes are created, but not all are ready.
    Waiting {
        ready: u32,
        total: u32,
    },
    /// No node has got ready for a while.
    Trouble {
        /// What the controllers' pods say.
        why: String,
    },
    Deleting {
        /// `12 nodes`, `30 pods`.
        left: String,
    },
}

pub type Progress<'a> = &'a (dyn Fn(&PoolEvent) + Sync);
