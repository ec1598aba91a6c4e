//! Network benchmarks with tool plugins.
//!
//! [`Measurement`] (the configuration, for local and cluster runs) → [`PreparedMeasurement`] (plugin loaded, settings
//! validated) → `kperf_network` (measures) → [`conclude`] (report and exit code).
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

use std::time::SystemTime;

use kperf_network as net;
use kperf_results::report_builder::RunMetadata;
use kperf_runtime as runtime;

mod final_report;
mod measurement_config;
mod progress;
mod result_publisher;

pub use final_report::{Conclusion, WORKER_IMAGE_KEY, conclude};
pub use measurement_config::{
    Axis, Measurement, MeasurementError, PassCriteria, PreparedMeasurement, load_tool, result_name,
};
pub use progress::progress_line;
pub use result_publisher::{ProgressPublisher, ProgressSender, ProgressStore};

/// Adapts a tool plugin to the orchestrator's `Tool` trait.
pub struct PluginTool(pub runtime::Tool);

impl net::Tool for PluginTool {
    fn plan(&self, server_host: &str) -> Result<net::Plan, net::ToolError> {
        let plan = self
            .0
            .plan(server_host)
            .map_err(|error| net::ToolError::new("plan", error.to_string()))?;
        Ok(net::Plan {
            server: to_net_command(plan.server),
            client: to_net_command(plan.client),
            ready: plan.ready,
            min_time_limit_ms: plan.min_time_limit_ms,
            main_metric: plan.main_metric,
            ports: plan
                .ports
                .into_iter()
                .map(|port| net::Port {
                    number: port.number,
                    protocol: port.protocol,
                    purpose: port.purpose,
                })
                .collect(),
            one_client_at_a_time: plan.one_client_at_a_time,
            mesh_refused: plan.mesh_refused,
        })
    }

    fn parse(&self, output: net::Output) -> Result<Vec<net::Reading>, net::ToolError> {
        let parsed = self.0.parse(runtime::ToolOutput {
            arguments: output.arguments,
            stdout: output.stdout,
            stderr: output.stderr,
            exit_code: output.exit_code,
            signal: output.signal,
            timed_out: output.timed_out,
            clipped: output.clipped,
            labels: Vec::new(),
        });
        match parsed {
            Ok(readings) => Ok(readings
                .into_iter()
                .map(|reading| net::Reading {
                    name: reading.name,
                    value: reading.value,
                    unit: reading.unit,
                    labels: reading
                        .labels
                        .into_iter()
                        .map(|label| (label.key, label.value))
                        .collect(),
                })
                .collect()),
            Err(error) => Err(net::ToolError::new(&error.code, error.message)),
        }
    }
}

fn to_net_command(command: runtime::ToolCommand) -> net::Command {
    net::Command {
        program: command.program,
        arguments: command.arguments,
        environment: command
            .environment
            .into_iter()
            .map(|label| (label.key, label.value))
            .collect(),
    }
}

/// Builds the facts of a network run. `server` describes where it ran. `plugin` is `None` for results that are read
/// from a file.
pub fn run_facts(
    run_id: String,
    start: SystemTime,
    plugin: Option<&runtime::Plugin>,
    server: &str,
) -> RunMetadata {
    RunMetadata {
        run_id,
        description: String::new(),
        labels: Vec::new(),
        server: server.to_owned(),
        environment: kperf_run::environment(server),
        plugins: kperf_run::describe_plugins(plugin.into_iter()),
        start,
    }
}
