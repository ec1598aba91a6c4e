//! From the specs of a profile to phases on connections.

pub mod access;
pub mod first_look;
pub mod phases;
pub mod preview;
mod protected;
pub mod run_id;
pub mod source;
pub mod specs;
pub mod target;
