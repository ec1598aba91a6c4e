//! Access control: which requests a run may send, and which objects it owns.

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
pub(crate) mod test_data;
pub mod upserts;
