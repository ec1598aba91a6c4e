//! The command-line interface. Each command has a module under `cli/` that parses arguments, calls the library and
//! prints the output.
#![allow(
    rustdoc::broken_intra_doc_links,
    rustdoc::invalid_html_tags,
    reason = "doc comments on flags are help texts, where `[ ]` and `< >` are not links or HTML"
)]

use clap::{Parser, Subcommand};

pub use self::{
    load_flags::{EngineArgs, LoadArgs},
    target_flags::TargetArgs,
};
use crate::{
    input::{duration::parse_seconds_or_duration, units},
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError},
};

pub mod bench;
pub mod benchmark_flags;
pub mod capacity_search;
pub mod cleanup;
pub mod cluster_access;
pub mod compare;
pub mod completions_and_man;
pub mod data_command;
mod flag_hints;
pub mod grant_flags;
pub mod kperf_runner_command;
pub mod load_flags;
mod logging;
pub mod merge;
mod misplaced_arguments;
pub mod net;
pub mod node_affinity;
pub mod node_pool_progress;
pub mod output_flags;
pub mod plugin;
pub mod plugin_config;
pub mod prometheus_audit;
pub mod prometheus_flags;
pub mod report;
pub mod report_files;
pub mod rewrite_args;
pub mod run;
pub mod runner_group;
pub mod runner_placement;
pub mod server_metrics_flags;
pub mod sim;
pub mod table;
pub mod target_flags;
pub mod usage_errors;
pub mod validate;
pub mod virtual_cluster;
pub mod warmup;

/// Benchmarks for Kubernetes API servers and clusters, extensible with WebAssembly plugins.
#[derive(Debug, Parser)]
#[command(name = "kperf-host", version, propagate_version = true, after_help = Exit::table())]
pub struct Cli {
    /// Increase log verbosity on stderr: -v debug (includes plugin logs and output), -vv trace, -vvv also libraries.
    /// kperf's levels are accepted too: -v=2, -v=5, -v=10.
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Disable the progress bar and colours, even on a terminal.
    #[arg(long, global = true)]
    pub plain: bool,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a load test from a plugin or a profile, or run a benchmark, and report the results.
    Run(Box<run::RunArgs>),
    /// Find the highest request rate at which all thresholds pass, and identify the bottleneck.
    Search(Box<capacity_search::SearchArgs>),
    /// Run a kperf scenario or your own benchmark, with kperf-compatible output.
    Bench(bench::BenchArgs),
    /// kperf's runner commands, with kperf-compatible flags and output.
    Runner {
        #[command(subcommand)]
        command: kperf_runner_command::RunnerCommand,
    },
    /// Evaluate thresholds on Prometheus queries over a time window.
    Audit(Box<prometheus_audit::AuditArgs>),
    /// Manage runner groups: distributed load from many pods or local processes, with a synchronised start.
    #[command(name = "runnergroup", alias = "rg")]
    RunnerGroup(runner_group::RunnerGroupArgs),
    /// Delete leftover objects of an earlier run.
    Cleanup(cleanup::CleanupArgs),
    /// Render a saved report in any format.
    Report(Box<report::ReportArgs>),
    /// Merge reports from several shards, pods or runs into one.
    Merge(Box<merge::MergeArgs>),
    /// Compare runs before and after a change to detect regressions and improvements.
    Compare(Box<compare::CompareArgs>),
    /// Run network benchmarks with tools such as iperf3.
    Net {
        #[command(subcommand)]
        command: net::NetCommand,
    },
    /// Manage virtual nodes, with kperf-compatible flags.
    #[command(name = "virtualcluster", visible_alias = "vc")]
    Vc {
        #[command(subcommand)]
        command: virtual_cluster::VirtualClusterCommand,
    },
    /// Populate a cluster with test objects, with kperf-compatible flags.
    Data {
        #[command(subcommand)]
        command: data_command::DataCommand,
    },
    /// Warm up a managed control plane so that it scales up before you measure.
    Warmup(Box<warmup::WarmupArgs>),
    /// Validate input files without running them; needs no cluster.
    Validate(validate::ValidateArgs),
    /// List, inspect and create plugins.
    Plugin {
        #[command(subcommand)]
        command: plugin::PluginCommand,
    },
    /// Run the simulator, an in-memory API server, until Ctrl-C.
    Sim(sim::SimArgs),
    /// Print a shell completion script.
    Completions(completions_and_man::CompletionsArgs),
    /// Print the man page, or write the man pages of all commands.
    Man(completions_and_man::ManArgs),
}

/// Initialises logging and runs the command.
pub fn dispatch(cli: Cli) -> Result<Exit, ExitError> {
    logging::init(cli.verbose, cli.plain);
    let live = LiveView::new(cli.plain);
    match cli.command {
        Command::Run(args) => run::run(*args, live),
        Command::Search(args) => capacity_search::run(&args, &live),
        Command::Bench(args) => bench::run(&args, &live),
        Command::Runner { command } => kperf_runner_command::run(command, live),
        Command::Audit(args) => prometheus_audit::run(&args),
        Command::RunnerGroup(args) => runner_group::run(args, &live),
        Command::Cleanup(args) => cleanup::run(&args, &live),
        Command::Report(args) => report::run(&args),
        Command::Merge(args) => merge::run(&args, &live),
        Command::Compare(args) => compare::run(&args, &live),
        Command::Net { command } => net::run(command, &live),
        Command::Data { command } => data_command::run(command, &live),
        Command::Vc { command } => virtual_cluster::run(command, &live),
        Command::Warmup(args) => warmup::run(&args, &live),
        Command::Validate(args) => validate::run(&args, &live),
        Command::Plugin { command } => plugin::run(&command),
        Command::Sim(args) => sim::run(&args),
        Command::Completions(args) => completions_and_man::completions(&args),
        Command::Man(args) => completions_and_man::man(&args),
    }
}

/// Parses a non-negative rate per second.
fn parse_rate(text: &str) -> Result<f64, String> {
    match units::parse_rate(text)? {
        rate if rate.is_finite() && rate >= 0.0 => Ok(rate),
        _ => Err("expected a non-negative number".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn clap_definitions_are_consistent() {
        Cli::command().debug_assert();
    }
}
