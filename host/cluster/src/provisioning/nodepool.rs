//! Pools of virtual nodes simulated by KWOK: creation, lookup by label, and deletion.
//!
//! ```text
//! add:    PoolSpec → shared → controller (record, ServiceAccount, KWOK) → nodes (rate-limited) → wait until ready
//! list:   records, nodes and controllers
//! delete: nodes → their pods → controllers → shared
//! ```
//!
//! All state is in the cluster: a ConfigMap, the pool's *record*, stores the requested spec, and labels identify the
//! pool of each object. No object contains the state of two pools, so pools cannot conflict. Shared objects belong to
//! no pool. Pools that kperf created are never modified.

mod add;
mod delete;
mod error;
mod kwok_controller;
mod list;
mod names;
mod node_manifest;
mod ownership;
mod permissions;
mod shared_objects;
mod spec;

use std::time::Duration;

pub use add::{AddSummary, add};
pub use delete::{DeleteSummary, delete};
pub use error::PoolError;
pub use list::{ClaimedPool, Pool, PoolStatus, list, list_claimed};
pub use names::{
    CONTROLLER_LABEL, KWOK_IMAGE, NAMESPACE, NODES_PER_CONTROLLER, POOL_LABEL, TAINT_KEY,
    TAINT_VALUE, TYPE_LABEL, TYPE_VALUE, node_selector,
};
pub use ownership::claim;
pub use permissions::add_intents;
pub use spec::PoolSpec;

/// Describes the effects on a cluster that no field of a virtual node can prevent.
pub fn side_effects_warning(nodes: u64) -> String {
    format!(
        "if the cluster allocates pod CIDRs, each virtual node ({nodes} in total) uses a CIDR until it is deleted, and real nodes that \
         join after the CIDR range is exhausted get no pod network. DaemonSets that tolerate every taint create a pod for each virtual node. \
         A cloud provider may delete virtual nodes while their KWOK controller is down"
    )
}

#[derive(Clone, Debug, PartialEq)]
pub struct PoolOptions {
    /// Nodes created per second. 0 disables the rate limit, with up to 20 concurrent requests.
    pub rate_per_sec: f64,
    /// The number of nodes that may be created immediately at the start.
    pub burst: u32,
    /// Timeout for all nodes to become ready, or to be deleted.
    pub timeout: Duration,
    /// Whether a KWOK outside the cluster manages all nodes, so that the pool needs no controllers.
    pub has_external_kwok: bool,
}

impl Default for PoolOptions {
    /// The timeout is 30 minutes, as in kperf.
    fn default() -> Self {
        Self {
            rate_per_sec: 100.0,
            burst: 10,
            timeout: Duration::from_secs(1800),
            has_external_kwok: false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolEvent {
    /// The controllers are being created. The nodes follow once the controllers are running.
    Controllers {
        count: u32,
    },
    Creating {
        done: u64,
        total: u64,
    },
    /// All nodes have been created, but not all are ready.
    Waiting {
        ready: u32,
        total: u32,
    },
    /// No node has become ready for a while.
    Stalled {
        /// The status of the controller pods.
        reason: String,
    },
    Deleting {
        /// The remaining objects, for example `12 nodes` or `30 pods`.
        remaining: String,
    },
}

pub type Progress<'a> = &'a (dyn Fn(&PoolEvent) + Sync);
