//! The command-line interface. Each command has a module under `cli/` that parses arguments, calls the library and
//! prints the output.
#![allow(
    rustdoc::broken_intra_doc_links,
    rustdoc::invalid_html_tags,
    reason = "doc comments on flags are help texts, where `[ ]` and `< >` are not links or HTML"
)]

use std::ffi::OsString;

use clap::{Args, CommandFactory as _, Parser, Subcommand};
use kperf_input::{duration::parse_seconds_or_duration, plugins::PluginLoader, units};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_run::{Invocation, output::live_progress::LiveView, signals};

use self::help::CommandExt as _;
pub use self::{
    load_flags::{EngineArgs, LoadArgs},
    target_flags::TargetArgs,
};

pub mod bench;
pub mod capacity_search;
pub mod check;
pub mod cleanup;
pub mod cluster_connection;
pub mod common_flags;
pub mod compare;
pub mod completions_and_man;
pub mod data_command;
mod experiment_flags;
mod flag_hints;
mod given_flags;
pub mod grant_flags;
pub mod help;
pub mod kperf_runner_command;
pub mod load_flags;
mod logging;
pub mod merge;
mod misplaced_arguments;
mod namespace_flag;
pub mod net;
pub mod new_test;
pub mod node_affinity_flags;
pub mod output_flags;
pub mod plugin;
pub mod prometheus_audit;
pub mod prometheus_flags;
pub mod report;
pub mod rewrite_args;
pub mod run;
mod run_flags;
pub mod runner_group;
pub mod runner_placement_flags;
pub mod runner_resource_flags;
pub mod server_metrics_flags;
pub mod sim;
pub mod table;
pub mod table_flags;
pub mod target_flags;
pub mod top;
pub mod usage_errors;
pub mod user_selection_flags;
pub mod validate;
pub mod virtual_cluster;
pub mod warmup;

/// Load testing and benchmarking for Kubernetes API servers and clusters.
///
/// Extensible with WebAssembly plugins.
#[derive(Debug, Parser)]
#[command(
    name = "kperf-host",
    version,
    propagate_version = true,
    with_help_pages()
)]
pub struct Cli {
    #[command(flatten)]
    pub global: GlobalArgs,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Args)]
pub struct GlobalArgs {
    /// Show more details and log messages.
    ///
    /// The summary shows all rows, percentiles and notes. The log level on stderr rises:
    /// -v debug (includes plugin logs and output), -vv trace, -vvv also libraries. kperf's levels are accepted too:
    /// -v=2, -v=5, -v=10.
    #[arg(short, long, global = true, action = clap::ArgAction::Count, help_heading = help::GLOBAL_OPTIONS)]
    pub verbose: u8,
    /// Disable the progress bar and colours, even on a terminal.
    #[arg(long, global = true, help_heading = help::GLOBAL_OPTIONS)]
    pub plain: bool,
}

impl Cli {
    /// If `arguments` select `run`, returns a definition without the other commands, and without help pages. Defining all
    /// commands would take a tenth of the time until the first request. clap's `defer` would list the global flags first.
    fn run_definition(arguments: &[OsString]) -> Option<clap::Command> {
        (arguments.get(1)? == "run").then(|| {
            let run = run::RunArgs::augment_args(clap::Command::new("run"));
            GlobalArgs::augment_args(clap::Command::new("kperf-host")).subcommand(run)
        })
    }

    /// Returns the definition of the commands with complete help pages. Reads the manifests of all plugins.
    pub fn with_help(loader: &PluginLoader) -> clap::Command {
        Self::command().mut_subcommands(|command| match command.get_name() {
            "bench" => bench::list_scenarios(command, loader),
            _ => command,
        })
    }
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Measure a control plane under a light load for a minute.
    ///
    /// Times GET, LIST, create, patch, delete, watch delivery and the admission of a pod, and applies the limits of the
    /// Kubernetes SLOs. Needs only the role `edit` in one namespace, starts no pod, and leaves nothing behind. The result
    /// shows neither the capacity of the cluster nor its compliance with the SLOs.
    Check(Box<check::CheckArgs>),
    /// Run a load test or a benchmark, and report the results.
    ///
    /// A load test is defined by a profile or a generator plugin.
    Run(Box<run::RunArgs>),
    /// Find the highest rate at which all thresholds pass.
    ///
    /// The search also identifies the bottleneck.
    Search(Box<capacity_search::SearchArgs>),
    /// Run a kperf scenario or your own benchmark.
    ///
    /// The output is compatible with kperf.
    Bench(bench::BenchArgs),
    /// Run a load profile with kperf's flags and output.
    Runner {
        #[command(subcommand)]
        command: kperf_runner_command::RunnerCommand,
    },
    /// Evaluate thresholds on Prometheus queries, not audit logs.
    ///
    /// The queries cover a time window that you select with --start or --last.
    Audit(Box<prometheus_audit::AuditArgs>),
    /// Run distributed load from many pods or local processes.
    ///
    /// The runners of a runner group have a synchronised start.
    #[command(name = "runnergroup", visible_alias = "rg")]
    RunnerGroup(runner_group::RunnerGroupArgs),
    /// Delete leftover objects of an earlier run.
    Cleanup(cleanup::CleanupArgs),
    /// Render a saved report, or tabulate many reports.
    Report(Box<report::ReportArgs>),
    /// Merge reports from several shards, pods or runs.
    Merge(Box<merge::MergeArgs>),
    /// Compare runs to detect regressions and improvements.
    ///
    /// Compares runs before and after a change, or finds the change points in a history of runs.
    Compare(Box<compare::CompareArgs>),
    /// List the most expensive users and requests in an audit log.
    ///
    /// Ranks users, user agents and request types by server time and by count. Needs no cluster.
    Top(top::TopArgs),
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
    /// Populate a cluster with test objects.
    ///
    /// The flags are compatible with kperf.
    Data {
        #[command(subcommand)]
        command: data_command::DataCommand,
    },
    /// Make a managed control plane scale up before you measure.
    Warmup(Box<warmup::WarmupArgs>),
    /// Write an example test, or list the examples.
    ///
    /// Never overwrites a file.
    New(new_test::NewArgs),
    /// Validate input files without running them.
    ///
    /// Needs no cluster.
    Validate(validate::ValidateArgs),
    /// List, inspect, create and publish plugins.
    Plugin {
        #[command(subcommand)]
        command: plugin::PluginCommand,
    },
    /// Run the simulator, an in-memory API server, until Ctrl-C.
    Sim(sim::SimArgs),
    /// Print a shell completion script.
    Completions(completions_and_man::CompletionsArgs),
    /// Print the man page, or write all man pages.
    Man(completions_and_man::ManArgs),
}

impl Command {
    fn may_run_test(&self) -> bool {
        matches!(
            self,
            Self::Check(_)
                | Self::Run(_)
                | Self::Search(_)
                | Self::Bench(_)
                | Self::Runner { .. }
                | Self::Audit(_)
                | Self::RunnerGroup(_)
                | Self::Net { .. }
                | Self::Warmup(_)
        )
    }
}

/// Initialises logging and runs the command.
pub fn dispatch(cli: Cli, invocation: &Invocation) -> Result<Exit, ExitError> {
    let GlobalArgs {
        mut verbose,
        mut plain,
    } = cli.global;
    if let Command::Bench(args) = &cli.command {
        verbose = verbose.saturating_add(args.verbosity());
        plain |= args.is_plain();
    }
    logging::init(verbose, plain, &invocation.warnings);
    kperf_process::terminal::init(verbose > 0, plain);
    let live = LiveView::new(plain, &invocation.warnings);
    if cli.command.may_run_test() {
        signals::start_listener(invocation);
    }
    match cli.command {
        Command::Check(args) => check::run(&args, invocation, live),
        Command::Run(args) => run::run(&args, invocation, live),
        Command::Search(args) => capacity_search::run(&args, invocation, live),
        Command::Bench(args) => bench::run(&args, invocation, live),
        Command::Runner { command } => kperf_runner_command::run(command, invocation, live),
        Command::Audit(args) => prometheus_audit::run(&args, invocation),
        Command::RunnerGroup(args) => runner_group::run(args, invocation, &live),
        Command::Cleanup(args) => cleanup::run(&args, invocation, &live),
        Command::Report(args) => report::run(&args, invocation),
        Command::Merge(args) => merge::run(&args, invocation, &live),
        Command::Compare(args) => compare::run(&args, invocation, &live),
        Command::Top(args) => top::run(&args, invocation),
        Command::Net { command } => net::run(command, invocation, &live),
        Command::Data { command } => data_command::run(command, invocation, &live),
        Command::Vc { command } => virtual_cluster::run(command, invocation, &live),
        Command::Warmup(args) => warmup::run(&args, invocation, &live),
        Command::New(args) => new_test::run(&args),
        Command::Validate(args) => validate::run(&args, invocation, &live),
        Command::Plugin { command } => plugin::run(&command, invocation),
        Command::Sim(args) => sim::run(&args),
        Command::Completions(args) => completions_and_man::completions(&args),
        Command::Man(args) => completions_and_man::man(&args, invocation),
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
    use super::*;

    #[test]
    fn clap_definitions_are_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn definition_of_run_alone_has_the_same_flags() {
        let flags = |mut root: clap::Command| -> Vec<String> {
            root.build();
            let all = root.find_subcommand("run").unwrap().get_arguments();
            all.filter(|flag| !matches!(flag.get_id().as_str(), "help" | "version"))
                .map(|flag| format!("{flag:?}"))
                .collect()
        };
        let alone = Cli::run_definition(&["kperf-host".into(), "run".into()]).unwrap();
        assert_eq!(flags(alone), flags(Cli::command()));
    }
}
