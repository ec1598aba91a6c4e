//! The interface to a benchmark tool: the commands to run, and the readings parsed from their output. It uses plain
//! types, so that this crate does not depend on plugins and their runtime.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

/// A benchmark program with its parameters.
pub trait Tool: Send + Sync {
    /// Returns the commands and timeouts for a measurement. `server_host` is an IP address or a DNS name.
    fn plan(&self, server_host: &str) -> Result<Plan, ToolError>;

    /// Parses the output of a client that has exited.
    fn parse(&self, output: Output) -> Result<Vec<Reading>, ToolError>;
}

/// A program with its arguments. No shell is involved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// Name without a path; the worker searches its `PATH`.
    pub program: String,
    pub arguments: Vec<String>,
    /// Environment variables (name and value), in addition to `PATH` and `LC_ALL=C`.
    pub environment: Vec<(String, String)>,
}

/// A port that a server listens on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    pub number: u16,
    /// `tcp` or `udp`.
    pub protocol: String,
    /// `control`, `data` or `control-and-data`.
    pub purpose: String,
}

/// A measurement between two hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Command of the server, which runs until it is stopped.
    pub server: Command,
    /// Command of the client, which exits on its own. Its output is parsed.
    pub client: Command,
    /// All ports that the server needs, for Services and firewalls.
    pub ports: Vec<Port>,
    /// How to detect that the server is ready: `connect:PORT`, `line:TEXT`, or empty if it is ready immediately.
    pub ready: String,
    /// Minimum timeout for the client.
    pub min_time_limit_ms: u64,
    /// Whether the server can serve only one client at a time. The orchestrator never runs more than one.
    pub one_client_at_a_time: bool,
    /// Why client and server must not be in a service mesh; empty if they may be.
    pub mesh_refused: String,
    /// Name of the reading to show in tables.
    pub main_metric: String,
}

/// The output and exit status of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    pub arguments: Vec<String>,
    /// Standard output; bytes that are not UTF-8 are replaced.
    pub stdout: String,
    /// Standard error; bytes that are not UTF-8 are replaced.
    pub stderr: String,
    /// `None` if the client did not exit on its own.
    pub exit_code: Option<i32>,
    /// The signal that terminated the client, such as `SIGTERM`; empty if there was none.
    pub signal: String,
    /// Whether the client was terminated because it timed out.
    pub timed_out: bool,
    /// Whether the output was truncated.
    pub clipped: bool,
}

/// A measured value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reading {
    /// Name of the metric, such as `bandwidth_bits_per_second`.
    pub name: String,
    /// In the base unit; finite and not negative.
    pub value: f64,
    /// Such as `bits-per-second` or `seconds`.
    #[serde(deserialize_with = "unit")]
    pub unit: String,
    /// Labels that distinguish readings with the same name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

/// Deserialises a unit. Results from before the first release have symbols instead of names; they are converted,
/// because the unit determines whether higher is better.
fn unit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let unit = String::deserialize(deserializer)?;
    let name = match unit.as_str() {
        "s" => "seconds",
        "bit/s" => "bits-per-second",
        "1/s" => "per-second",
        "byte" => "bytes",
        _ => return Ok(unit),
    };
    Ok(name.to_owned())
}

/// The reason why a task has no readings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolError {
    /// The error class, from an open set. Tools return classes such as `connection_refused` and `malformed`; this crate
    /// adds `refused`, `not_installed`, `server_failed`, `worker_lost`, `cancelled`, `timed_out` and `plan`.
    pub class: String,
    pub message: String,
}

impl ToolError {
    /// The class of a task that was interrupted or never started, because the run ended.
    pub const CANCELLED: &'static str = "cancelled";
    /// The class of a task whose program is missing on a worker.
    pub const NOT_INSTALLED: &'static str = "not_installed";

    pub fn new(class: &str, message: impl Into<String>) -> Self {
        Self {
            class: class.to_owned(),
            message: message.into(),
        }
    }
}
