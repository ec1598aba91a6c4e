//! Access control: which requests a run may send, and which objects it owns.
//!
//! Each of these modules uses only those to its right:
//!
//! ```text
//! authorization_gate → shared_ledger → cleanup_scope, upserts → load_objects → ledger → grant
//! ```

pub mod authorization_gate;
pub mod cleanup_scope;
pub mod field_managers;
pub mod grant;
pub mod ledger;
pub mod load_objects;
pub mod policy;
pub(crate) mod protected_metadata;
pub mod rbac_preflight;
pub mod request_body;
pub(crate) mod run_id;
pub(crate) mod run_start;
pub mod shared_ledger;
pub(crate) mod test_data;
pub mod upserts;
