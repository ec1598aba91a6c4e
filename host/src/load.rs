//! The load driver: turns the specs of a profile into phases and runs them on the engine.

pub mod access;
pub mod first_look;
pub mod phases;
pub mod preview;
mod protected;
pub mod run_id;
pub mod source;
pub mod specs;
pub mod target;
