//! The load driver: turns the specs of a profile into phases and runs them on the engine.

pub mod generator_source;
pub mod phases;
pub mod preflight;
pub mod prepare;
pub mod preview;
mod protected_contexts;
pub mod required_grants;
pub mod run_id;
pub mod target;
