//! `kperf-host runner run`: kperf's command with kperf's flags and kperf's output.

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use kperf_pods::Place;
use serde_json::json;

use crate::{
    cli::{EngineArgs, LoadArgs, TargetArgs, grants::GrantArgs, server::ServerArgs},
    output::{export::ExportTarget, live::Live, sink::Destination},
    plugins::Plugins,
    process::exit::{Exit, Failed, OrExit as _},
    run::job,
    runner_group::pod,
};

pub fn run(command: RunnerCommand, mut live: Live) -> Result<Exit, Failed> {
    let mut args = match command {
        RunnerCommand::Run(args) => args,
        RunnerCommand::Pod(args) => return pod(*args, live),
    };
    args.target.empty_kubeconfig_is_in_cluster();
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let mut profile = job::read_profile(&args.config, args.lenient, &live)?;
    profile.flags = args.load.spec();
    let plugin = plugins.load("kperf_json").or_exit(Exit::Plugin)?;
    let config = plugin
        .resolve_config(Some(json!({
            "format": if args.flat { "flat" } else { "envelope" },
            "errorStats": if args.classic_error_stats { "classic" } else { "map" },
        })))
        .or_exit(Exit::Failure)?;
    let (mut job, specs) = job::of_profile(
        &profile,
        args.engine.settings(args.load.user_agent.as_deref())?,
        args.engine.seed()?,
        args.target.choice().or_exit(Exit::Usage)?,
        &mut plugins,
        &live,
    )?;
    job.access.policy.grants.extend(args.grants.grants);
    job.load.raw = args.raw_data;
    job.server = args.server.when()?;
    args.load.watch(&mut live, &mut job.server);
    job.summary_on_stderr = true;
    job.timeout = args.timeout;
    job.outputs = vec![ExportTarget {
        name: "kperf-json".to_owned(),
        plugin,
        config,
        destination: args
            .result
            .clone()
            .map_or(Destination::Stdout, Destination::File),
        is_bundled: true,
    }];
    crate::run::run_load(job, &specs, live)
}

fn pod(args: RunnerPodArgs, live: Live) -> Result<Exit, Failed> {
    let load = args.engine.settings(None)?;
    let runner = pod::Runner {
        from: args.from,
        work: args.work,
        store: args.store,
        index: args.index,
        name: args.name,
        node: args.node,
        parent: args.parent,
        target: args.target.choice().or_exit(Exit::Usage)?,
        load,
    };
    pod::run(runner, live)
}

#[derive(Debug, Subcommand)]
pub enum RunnerCommand {
    /// Run a load profile and print kperf's result.
    Run(Box<RunnerRunArgs>),
    /// Be one runner of a group: what its pods and processes run.
    #[command(hide = true)]
    Pod(Box<RunnerPodArgs>),
}

#[derive(Debug, Args)]
pub struct RunnerPodArgs {
    /// Folder with what the runner is given.
    #[arg(long, value_name = "DIR")]
    pub from: PathBuf,
    /// Folder of its own, made if need be.
    #[arg(long, value_name = "DIR")]
    pub work: PathBuf,
    /// Where it leaves word: kube:NAMESPACE/GROUP or dir:PATH.
    #[arg(long, value_name = "PLACE")]
    pub store: Place,
    /// Its number, from 0.
    #[arg(long, value_name = "N", env = "JOB_COMPLETION_INDEX")]
    pub index: u32,
    /// Its name, also its user agent.
    #[arg(long, value_name = "NAME", default_value = "")]
    pub name: String,
    /// Where it runs.
    #[arg(long, value_name = "NAME", default_value = "")]
    pub node: String,
    /// The process that it is for: when that is gone, the runner ends, and removes the folder of its store.
    #[arg(long, value_name = "PID", hide = true)]
    pub parent: Option<u32>,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub engine: EngineArgs,
}

#[derive(Debug, Args)]
pub struct RunnerRunArgs {
    /// Load profile, YAML.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Ignore unknown keys of the profile, as kperf does, with a warning.
    #[arg(long)]
    pub lenient: bool,
    /// File for the result; its folder is made [default: stdout].
    #[arg(long, value_name = "FILE")]
    pub result: Option<PathBuf>,
    /// Longest time the load may take; what was measured is in the result.
    #[arg(long, value_name = "TIME", value_parser = super::seconds_or_duration)]
    pub timeout: Option<Duration>,
    /// Add every latency and every error to the result.
    #[arg(long)]
    pub raw_data: bool,
    /// Print one flat report, as kperf did before 0.3.5.
    #[arg(long)]
    pub flat: bool,
    /// Print errorStats as the object it was until December 2024.
    #[arg(long)]
    pub classic_error_stats: bool,
    #[command(flatten)]
    pub grants: GrantArgs,
    #[command(flatten)]
    pub load: LoadArgs,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub engine: EngineArgs,
    #[command(flatten)]
    pub server: ServerArgs,
}
