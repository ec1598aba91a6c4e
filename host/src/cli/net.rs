//! `kperf-host net`: network benchmarks with tools such as iperf3.

use clap::Subcommand;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_run::{Invocation, output::live_progress::LiveView};

pub mod launch;
pub mod local_run;
pub mod measurement_flags;
pub mod orchestrator;
pub mod parse_tool_output;
pub mod progress;
pub mod report_command;
pub mod result_output;
pub mod worker;

pub use parse_tool_output::to_json;

pub fn run(
    command: NetCommand,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    match command {
        NetCommand::Run(args) => local_run::run(&args, invocation, live),
        NetCommand::Worker(args) => worker::run(*args, invocation),
        NetCommand::Orchestrator(args) => orchestrator::run(&args, invocation, live),
        NetCommand::Launch(args) => launch::run(*args, invocation, live),
        NetCommand::Report(args) => report_command::run(&args, invocation),
        NetCommand::Parse(args) => parse_tool_output::run(&args, invocation),
    }
}

/// Help text for `net orchestrator` and `net worker`.
const MANUAL_START_EXAMPLES: &str = "Examples:
  # Start an orchestrator and two workers on this machine
  echo 'benchmark: iperf3-tcp' > measurement.yaml
  kperf-host net orchestrator --config measurement.yaml --workers 2 \\
    --listen 127.0.0.1:6000 --tls certificates --state state \\
    --results results.json &
  until [ -e certificates/worker.key ]; do sleep 1; done
  for name in a b; do
    kperf-host net worker --orchestrator 127.0.0.1:6000 --tls certificates \\
      --name $name --node $name --address host=127.0.0.1 &
  done
  wait";

#[derive(Debug, Subcommand)]
pub enum NetCommand {
    /// Run a network benchmark between local worker processes; needs no cluster.
    Run(Box<local_run::RunArgs>),
    /// Start a worker, which runs an orchestrator's commands if the allow list permits them.
    Worker(Box<worker::WorkerArgs>),
    /// Start an orchestrator, which pairs workers and runs the measurements.
    ///
    /// The orchestrator also stores and publishes the results.
    Orchestrator(Box<orchestrator::OrchestratorArgs>),
    /// Run a network benchmark between pods in a cluster.
    ///
    /// Deploys the pods, waits, fetches the results and cleans up.
    Launch(Box<launch::LaunchArgs>),
    /// Evaluate, print and export the results file of an earlier run.
    ///
    /// The file may be written by kperf-host or another program.
    Report(report_command::ReportArgs),
    /// Parse the output of a measurement tool and print the result as one JSON object.
    Parse(parse_tool_output::ParseArgs),
}
