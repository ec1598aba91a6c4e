//! Output of results: exporters, their destinations, and the live view of a run.

pub mod export;
pub mod live;
pub mod sink;
