//! Output of results: exporters, their destinations, and the live view of a run.

pub mod live_progress;
pub mod node_pool_progress;
pub mod run_exporters;
pub mod selection;
pub mod sink;
pub mod url_redaction;
