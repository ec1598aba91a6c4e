//! Test helpers shared by all crates.
//!
//! - [`skip`] skips tests that need more than Rust, unless they are enabled.
//! - [`eventually`] polls a condition, and [`ChildProcess`] runs a program and captures its output.
//! - [`plugin_build`] builds third-party plugins.
//! - [`Port`] reserves a free port.
//! - [`Pushgateway`] runs a real Pushgateway.

mod child_process;
pub mod dirs;
pub mod plugin_build;
mod port_reservation;
mod pushgateway;
mod skip_unless_enabled;

pub use child_process::{ChildProcess, ProcessOutput, WAIT_TIMEOUT, eventually, send_signal};
pub use port_reservation::Port;
pub use pushgateway::Pushgateway;
pub use skip_unless_enabled::{TESTS_ENV_VAR, skip, skip_without};
