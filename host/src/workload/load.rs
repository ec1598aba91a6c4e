//! The load driver: turns the specs of a profile into phases and runs them on the engine.

pub mod concurrent_loads;
pub mod declared_grants;
pub mod dry_run_preview;
pub mod generator_request_source;
pub mod kind_discovery;
pub mod object_hints;
mod owner_references;
pub mod phases;
pub mod preflight;
pub mod prepare_phases;
pub mod required_grants;
mod run_labelling;
pub mod workflow_sampling;
