//! Loads that this process sends.

mod basic_load;
mod compressed_watches;
pub(crate) mod concurrent_loads;
mod content_types;
mod default_account;
mod http2_stream_limit;
mod load_safety;
mod load_termination;
mod many_request_types;
mod preflight;
mod rates_and_clients;
mod request_entries;
mod server_faults;
mod server_messages;
mod slow_replica;
mod socket_limits;
mod stages;
mod stalled_watches;
mod watches;
mod workflow_diagnostics;
mod workflows;
pub(crate) mod yaml_requests;
