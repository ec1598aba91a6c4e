//! Runner groups: the same load from many pods or local processes, started at the same time.
//!
//! ```text
//! GroupSpec → objects → launch ─────────────────────────────┐                      status, collect → merged elsewhere
//!    Bundle (plan, profile, components in parts) ──┐        │                        │
//! in each pod: unpack (digests) → connect → start barrier (ready, agreed start) → run → deliver (report in parts)
//! ```
//!
//! An Indexed Job runs the pods. All objects of a group carry the group's label, which is used to find them.

mod collect_results;
mod create_list_delete;
mod diagnosis;
mod end_barrier;
mod engine_settings;
mod job_creation;
mod manifests;
mod permissions;
mod plan_file;
mod runner_files;
mod spec;
mod start_barrier;
mod start_margin;
mod status;
mod wait;

pub use collect_results::{CollectedRunner, RunnerOutcome, collect};
pub use create_list_delete::{
    GroupRef, create, delete, delete_namespace, list_groups, namespace_exists,
};
pub use diagnosis::{MissingRunner, StartProblems, diagnose_missing_runners, diagnose_start};
pub use end_barrier::wait_for_other_loads;
pub use engine_settings::EngineSettings;
pub use manifests::{GROUP_DIR, GROUP_LABEL, NAMESPACE, objects};
pub use permissions::{add_intents, check_permissions, required_permissions};
pub use plan_file::{PackedComponent, Plan};
pub use runner_files::{Bundle, BundleError, Component, PROFILE_FILE, unpack};
pub use spec::{FlowControl, GroupSpec, Owner, SpecError};
pub use start_barrier::{BarrierError, agree_on_start};
pub use status::{GroupState, GroupStatus, list_statuses};
pub use wait::wait_until_finished;
