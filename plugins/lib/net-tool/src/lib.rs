//! Code shared by the plugins for network benchmark tools.
//!
//! A tool is a side-effect-free description of a program such as `iperf3`: [`Tool::plan`] turns parameters into server
//! and client commands, and [`Tool::parse`] turns the client's output into [`Metric`]s in base units or exactly one
//! [`ToolError`]. This crate does not start processes, read files or read the clock: the host runs the commands.
//!
//! Every tool follows two rules. Output that is invalid, truncated, interleaved or malicious yields an error, never a
//! panic or a metric. Only measured values are reported: a 0 or -1 that means "unknown" is omitted.

mod command_output;
mod command_plan;
mod error;
pub mod json_extraction;
mod metric;
pub mod names;
pub mod number_parser;
mod output_normalisation;
mod server_address;
mod wit_adapter;

pub use command_output::{Exit, Output, option_value};
pub use command_plan::{Command, Mesh, ParamError, Plan, Port, Purpose, Ready};
pub use error::{ErrorClass, ToolError};
pub use kperf_formats::report_names::MetricName;
pub use metric::{Metric, Metrics};
pub use server_address::Host;
pub use wit_adapter::Component;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A benchmark that is run with a network tool.
pub trait Tool {
    /// The parameters that a user can set. The defaults must give a useful run.
    type Params: DeserializeOwned + Serialize + JsonSchema + Default;

    /// Name of the benchmark, such as `iperf3_tcp`.
    const NAME: &'static str;

    /// The metric to show in tables.
    const MAIN_METRIC: &'static str;

    /// Returns the commands, ports and limits of a run against `server`.
    fn plan(params: &Self::Params, server: &Host) -> Result<Plan, ParamError>;

    /// Parses the output of a finished client. The metrics include at least the benchmark's main metric.
    fn parse(output: &Output) -> Result<Vec<Metric>, ToolError>;
}
