//! Test helpers shared by all crates.
//!
//! - [`require_programs`] fails a test if a program is not installed.
//! - [`eventually`] polls a condition, and [`ChildProcess`] runs a program and captures its output.
//! - [`plugin_build`] builds third-party plugins.
//! - [`Port`] reserves a free port.
//! - [`Pushgateway`] runs a real Pushgateway.

mod child_process;
pub mod dirs;
mod fuzzing;
pub mod plugin_build;
mod port_reservation;
mod prerequisites;
mod pushgateway;

pub use child_process::{ChildProcess, ProcessOutput, WAIT_TIMEOUT, eventually, send_signal};
pub use fuzzing::{fuzz, fuzz_text};
pub use port_reservation::Port;
pub use prerequisites::require_programs;
pub use pushgateway::Pushgateway;
