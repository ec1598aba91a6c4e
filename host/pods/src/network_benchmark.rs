//! Network benchmarks in a cluster: a namespace with an orchestrator, and workers on the selected nodes.
//!
//! ```text
//! preflight (RBAC, nodes) → LaunchSpec → manifests → launch: create, wait (pods), read (results) → cleanup
//!                       in the pod of the orchestrator: post (progress), deliver (results) ──┘
//! ```
//! Once created, the pods do not depend on the launcher. Results are passed through the [`crate::Store`]: the launcher
//! creates its ConfigMaps, and only the orchestrator may write to them.

mod launch;
mod manifests;
mod node_selection;
mod permissions;
mod spec;

pub use launch::{LaunchEvent, LaunchOutcome, launch};
pub use manifests::{PlannedWorker, REPORT_PARTS, STORE_NAME, objects, planned_workers};
pub use node_selection::{ExcludedNode, NodeSelection, SelectedNode, find_nodes, select_nodes};
pub use permissions::{check_permissions, required_permissions};
pub use spec::{Credentials, LaunchSpec, SpecError, TaskPath, ToolPort};
