//! Test helpers shared by all crates.
//!
//! - [`skip`] skips tests that need more than Rust, unless they are enabled.
//! - [`eventually`] polls a condition, and [`ChildProcess`] runs a program and captures its output.
//! - [`plugin`] builds third-party plugins.
//! - [`Port`] reserves a free port.
//! - [`Pushgateway`] runs a real Pushgateway.

mod child_process;
pub mod dirs;
mod opt_in;
pub mod plugin;
mod port;
mod pushgateway;

pub use child_process::{ChildProcess, ProcessOutput, WAIT_TIMEOUT, eventually, send_signal};
pub use opt_in::{TESTS_ENV_VAR, skip, skip_without};
pub use port::Port;
pub use pushgateway::Pushgateway;
