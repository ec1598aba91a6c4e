//! `kperf-host net`: network benchmarks with tools such as iperf3.

use clap::Subcommand;

use crate::{
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError},
};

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

pub fn run(command: NetCommand, live: &LiveView) -> Result<Exit, ExitError> {
    match command {
        NetCommand::Run(args) => local_run::run(&args, live),
        NetCommand::Worker(args) => worker::run(*args),
        NetCommand::Orchestrator(args) => orchestrator::run(&args, live),
        NetCommand::Launch(args) => launch::run(*args, live),
        NetCommand::Report(args) => report_command::run(&args),
        NetCommand::Parse(args) => parse_tool_output::run(&args),
    }
}

#[derive(Debug, Subcommand)]
pub enum NetCommand {
    /// Run a network benchmark between local worker processes; needs no cluster.
    Run(Box<local_run::RunArgs>),
    /// Start a worker, which runs an orchestrator's commands if the allow list permits them.
    Worker(Box<worker::WorkerArgs>),
    /// Start an orchestrator, which pairs workers, runs the measurements, and stores and publishes the results.
    Orchestrator(Box<orchestrator::OrchestratorArgs>),
    /// Run a network benchmark between pods in a cluster: deploy, wait, fetch the results and clean up.
    Launch(Box<launch::LaunchArgs>),
    /// Evaluate, print and export the results file of an earlier run, written by kperf-host or another program.
    Report(report_command::ReportArgs),
    /// Parse the output of a measurement tool and print the result as one JSON object.
    Parse(parse_tool_output::ParseArgs),
}
