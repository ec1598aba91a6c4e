//! A load that this process sends: turns the specs of a profile into phases and runs them on the engine.

pub mod check_operations;
mod check_probes;
pub mod concurrent_loads;
pub mod declared_grants;
pub mod default_account;
pub mod generator_request_source;
pub mod kind_discovery;
mod measurement;
pub mod object_hints;
mod owner_references;
pub mod phases;
pub mod preflight;
pub mod prepare_phases;
pub mod preview;
pub mod required_grants;
mod run_labelling;
pub mod workflow_sampling;

pub use self::{
    check_probes::Probes,
    measurement::{GroupMember, Load, Preparation, Role, job_from_profile},
};
