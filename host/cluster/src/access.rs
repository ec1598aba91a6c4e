//! Access control: which requests a run may send, and which objects it owns.

pub mod gate;
pub mod grant;
pub(crate) mod guarded;
pub mod policy;
pub mod rights;
pub(crate) mod run;
