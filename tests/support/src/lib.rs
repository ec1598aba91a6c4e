//! Test helpers shared by all crates.
//!
//! - [`skip`] skips tests that need more than Rust, unless they are enabled.
//! - [`eventually`] polls a condition, and [`ChildProcess`] runs a program and captures its output.
//! - [`plugin`] builds third-party plugins.
//! - [`Port`] reserves a free port.
//! - [`Pushgateway`] runs a real Pushgateway.

pub mod folders;
pub mod plugin;
mod port;
mod program;
mod pushgateway;
mod switch;

pub use port::Port;
pub use program::{LONGEST, Program, Ran, eventually, signal};
pub use pushgateway::Pushgateway;
pub use switch::{SWITCH, skip, skip_without};
