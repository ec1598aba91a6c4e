//! `kperf-host runner run`: kperf's command, with compatible flags and output.

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use kperf_input::plugins::shorthands;
use kperf_plan::{Input, Resolver, Warning};
use kperf_pods::StoreLocation;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_results::threshold::FailureLimit;
use kperf_run::{
    Invocation,
    earlier_reports::{self, InputLoading},
    output::{
        live_progress::LiveView, run_exporters::ExportTarget, selection::protect_inputs_from,
        sink::Destination,
    },
};
use kperf_workloads::runner_group::runner_process;
use serde_json::json;

use crate::cli::{
    EngineArgs, LoadArgs, TargetArgs,
    common_flags::ParameterArgs,
    grant_flags::GrantArgs,
    run_flags::{CommonArgs, defaults},
    server_metrics_flags::ServerArgs,
};

pub fn run(
    command: RunnerCommand,
    invocation: &Invocation,
    live: LiveView,
) -> Result<Exit, ExitError> {
    let mut args = match command {
        RunnerCommand::Run(args) => *args,
        RunnerCommand::Pod(args) => return run_pod(*args, invocation, live),
    };
    // Until `loading` is dropped, a signal waits for the outputs to be known.
    let loading = args
        .result
        .is_some()
        .then(|| InputLoading::begin(invocation));
    args.target.treat_empty_kubeconfig_as_in_cluster();
    let common = CommonArgs {
        parameters: args.parameters,
        target: args.target,
        timeout: args.timeout,
        server: args.server,
        grants: args.grants,
        ..defaults()?
    };
    let mut request = common.to_request(
        invocation,
        Input::Profile(args.config),
        &args.load,
        &args.engine,
    )?;
    request.failure_limit = FailureLimit::Off;
    request.is_kperf_command = true;
    request.allowed_programs = args.programs.allow;
    request.parameters.is_lenient = args.lenient;
    request.engine.raw = args.raw_data;
    request.summary_on_stderr = true;
    if let Some(path) = &args.result {
        protect_inputs_from("--result", path, &request.protected_files())?;
    }
    let mut plugins = request.new_plugins()?;
    let plugin = plugins
        .load(shorthands::KPERF_RESULT)
        .or_exit(Exit::Plugin)?;
    let config = plugin
        .resolve_config(Some(json!({
            "format": if args.flat { "flat" } else { "envelope" },
            "errorStats": if args.classic_error_stats { "classic" } else { "map" },
        })))
        .or_exit(Exit::Failure)?;
    let outputs = vec![ExportTarget {
        name: shorthands::KPERF_RESULT.replace('_', "-"),
        plugin,
        config,
        destination: args.result.map_or(Destination::Stdout, Destination::File),
        facts: Vec::new(),
    }];
    earlier_reports::track(invocation, loading, &outputs);
    let warn = &mut |warning: Warning| live.warn(warning);
    let mut plan = Resolver::new(&request, plugins, warn).resolve(None)?;
    plan.job.outputs = outputs;
    Ok(plan.run(live)?.exit)
}

fn run_pod(
    args: RunnerPodArgs,
    invocation: &Invocation,
    live: LiveView,
) -> Result<Exit, ExitError> {
    let load = args.engine.to_engine_config(None)?;
    let runner = runner_process::RunnerConfig {
        invocation: invocation.clone(),
        bundle_dir: args.from,
        work_dir: args.work,
        store: args.store,
        index: args.index,
        name: args.name,
        node: args.node,
        parent: args.parent,
        target: args
            .target
            .choice(&invocation.warnings)
            .or_exit(Exit::Usage)?,
        load,
    };
    let exit = runner_process::run(runner, live);
    // Omit the result line, because the launcher of the group reports the result.
    invocation.summaries.discard_results();
    exit
}

#[derive(Debug, Subcommand)]
pub enum RunnerCommand {
    /// Run a load profile and print the result in kperf's format.
    Run(Box<RunnerRunArgs>),
    /// Run as one runner of a group; used by the group's pods and processes.
    #[command(hide = true)]
    Pod(Box<RunnerPodArgs>),
}

#[derive(Debug, Args)]
pub struct RunnerPodArgs {
    /// Directory with the runner's input files.
    #[arg(long, value_name = "DIR")]
    pub from: PathBuf,
    /// Working directory of the runner; created if missing.
    #[arg(long, value_name = "DIR")]
    pub work: PathBuf,
    /// Where to publish status and results: kube:NAMESPACE/GROUP or dir:PATH.
    #[arg(long, value_name = "PLACE")]
    pub store: StoreLocation,
    /// Index of the runner, starting at 0.
    #[arg(long, value_name = "N", env = "JOB_COMPLETION_INDEX")]
    pub index: u32,
    /// Name of the runner, also used as its user agent.
    #[arg(long, value_name = "NAME", default_value = "")]
    pub name: String,
    /// Name of the node that the runner runs on.
    #[arg(long, value_name = "NAME", default_value = "")]
    pub node: String,
    /// Parent process to monitor. When it exits, the runner stops and deletes its store directory.
    #[arg(long, value_name = "PID", hide = true)]
    pub parent: Option<u32>,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub engine: EngineArgs,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host new load
  kperf-host runner run --config load.yaml --sim
  # Override the profile, and load the current kubectl context
  kperf-host runner run --config load.yaml --rate 50 --result result.json")]
pub struct RunnerRunArgs {
    /// Load profile (YAML).
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// File to write the result to [default: stdout].
    ///
    /// Missing directories are created.
    #[arg(long, value_name = "FILE")]
    pub result: Option<PathBuf>,
    /// Maximum duration of the load; after a timeout, partial results are reported.
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Option<Duration>,
    /// Warn about unknown keys in the profile instead of failing.
    ///
    /// The keys are ignored, as in kperf.
    #[arg(long)]
    pub lenient: bool,
    /// Include every latency and every error in the result.
    #[arg(long)]
    pub raw_data: bool,
    /// Print one flat report, as kperf did before 0.3.5.
    #[arg(long)]
    pub flat: bool,
    /// Print errorStats in the object format that kperf used until December 2024.
    #[arg(long, hide_short_help = true)]
    pub classic_error_stats: bool,
    #[command(flatten)]
    pub parameters: ParameterArgs,
    #[command(flatten)]
    pub load: LoadArgs,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub engine: EngineArgs,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub grants: GrantArgs,
    #[command(flatten)]
    pub programs: super::run_flags::AllowProgramArgs,
}
