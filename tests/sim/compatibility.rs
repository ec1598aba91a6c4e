//! Agreement with earlier releases, other tools and real API servers.

mod backward_compatibility;
mod conformance;
pub(crate) mod external_tool_compatibility;
mod upstream_parity;
