//! Access control: which requests a run may send, and which objects it owns.

pub mod gate;
pub mod grant;
pub mod permissions;
pub mod policy;
pub(crate) mod protected_metadata;
pub(crate) mod run_id;
