//! Arguments as typed. Each command is a file below `cli/`: arguments → library call → output.
#![allow(
    rustdoc::broken_intra_doc_links,
    rustdoc::invalid_html_tags,
    reason = "comments on flags are their help texts, in which `[ ]` and `< >` have a meaning of their own"
)]

use clap::{Parser, Subcommand};

pub use self::{
    load::{EngineArgs, LoadArgs},
    target::TargetArgs,
};
use crate::{
    input::duration::seconds_or_duration,
    output::live::Live,
    process::exit::{Exit, Failed},
};

pub mod affinity;
pub mod audit;
pub mod bench;
pub mod benchmark;
pub mod cleanup;
pub mod cluster;
pub mod compare;
pub mod config;
pub mod data;
pub mod grants;
pub mod load;
mod log;
pub mod merge;
pub mod net;
pub mod node_pool;
pub mod output;
pub mod plugin;
pub mod prometheus;
pub mod reports;
pub mod run;
pub mod runner;
pub mod runner_group;
pub mod runners;
pub mod search;
pub mod server;
pub mod shell;
pub mod sim;
pub mod table;
pub mod target;
pub mod usage;
pub mod validate;
pub mod vc;
pub mod warmup;
pub mod words;

/// Benchmarks for Kubernetes API servers and clusters, with plugins as WebAssembly components.
#[derive(Debug, Parser)]
#[command(name = "kperf-host", version, propagate_version = true, after_help = Exit::table())]
pub struct Cli {
    /// More log lines on stderr: -v debug, what plugins log and print among them, -vv trace, -vvv of libraries too.
    /// kperf's levels are taken too: -v=2, -v=5, -v=10.
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// No progress bar and no colours, also on a terminal.
    #[arg(long, global = true)]
    pub plain: bool,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Drive load with a plugin or a profile, or run a benchmark, and report what was measured.
    Run(Box<run::RunArgs>),
    /// Find the highest rate at which limits hold, and what gives in first.
    Search(Box<search::SearchArgs>),
    /// Run a scenario of kperf's, or a benchmark of your own, with kperf's output.
    Bench(bench::BenchArgs),
    /// kperf's own commands, with kperf's flags and output.
    Runner {
        #[command(subcommand)]
        command: runner::RunnerCommand,
    },
    /// Check limits on what a Prometheus saw in a window of time.
    Audit(Box<audit::AuditArgs>),
    /// Runner groups: the same load from many pods, or from many processes of this machine, started together.
    #[command(name = "runnergroup", alias = "rg")]
    RunnerGroup(runner_group::RunnerGroupArgs),
    /// Delete what an earlier run created and did not delete.
    Cleanup(cleanup::CleanupArgs),
    /// Merge reports of shards, pods and days into one.
    Merge(Box<merge::MergeArgs>),
    /// Say what became worse or better from runs before a change to runs after it.
    Compare(Box<compare::CompareArgs>),
    /// Network benchmarks by measuring programs such as iperf3.
    Net {
        #[command(subcommand)]
        command: net::NetCommand,
    },
    /// Virtual nodes, with kperf's flags.
    #[command(name = "virtualcluster", visible_alias = "vc")]
    Vc {
        #[command(subcommand)]
        command: vc::VcCommand,
    },
    /// Fill a server with objects, with kperf's flags.
    Data {
        #[command(subcommand)]
        command: data::DataCommand,
    },
    /// Warm up a managed control plane, so that it has scaled before you measure.
    Warmup(Box<warmup::WarmupArgs>),
    /// Check files before they are run; needs no cluster.
    Validate(validate::ValidateArgs),
    /// List, inspect and start plugins.
    Plugin {
        #[command(subcommand)]
        command: plugin::PluginCommand,
    },
    /// Serve the in-memory API server until Ctrl-C.
    Sim(sim::SimArgs),
    /// Print the completions of a shell.
    Completions(shell::CompletionsArgs),
    /// Print the manual page, or write all of them.
    Man(shell::ManArgs),
}

/// Starts the log and runs the command.
pub fn dispatch(cli: Cli) -> Result<Exit, Failed> {
    log::start(cli.verbose, cli.plain);
    let live = Live::new(cli.plain);
    match cli.command {
        Command::Run(args) => run::run(*args, live),
        Command::Search(args) => search::run(&args, &live),
        Command::Bench(args) => bench::run(&args, &live),
        Command::Runner { command } => runner::run(command, live),
        Command::Audit(args) => audit::run(&args),
        Command::RunnerGroup(args) => runner_group::run(args, &live),
        Command::Cleanup(args) => cleanup::run(&args, &live),
        Command::Merge(args) => merge::run(&args, &live),
        Command::Compare(args) => compare::run(&args, &live),
        Command::Net { command } => net::run(command, &live),
        Command::Data { command } => data::run(command, &live),
        Command::Vc { command } => vc::run(command, &live),
        Command::Warmup(args) => warmup::run(&args, &live),
        Command::Validate(args) => validate::run(&args, &live),
        Command::Plugin { command } => plugin::run(&command),
        Command::Sim(args) => sim::run(&args),
        Command::Completions(args) => shell::completions(&args),
        Command::Man(args) => shell::man(&args),
    }
}

/// A number a second, from 0.
fn rate(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(rate) if rate.is_finite() && rate >= 0.0 => Ok(rate),
        _ => Err("give a number from 0".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn arguments_are_consistent() {
        Cli::command().debug_assert();
    }
}
