//! `kperf-host runnergroup` (`rg`): kperf's runner group commands, without an in-cluster server.

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use kperf_input::plugins::shorthands;
use kperf_pods::runner_group::{FlowControl, NAMESPACE};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{Invocation, output::live_progress::LiveView, target::ClusterConnection};
use kperf_workloads::runner_group::{MAX_LOCAL_RUNNERS, connect, delete_groups};

use super::runner_resource_flags::RunnerResourceArgs;
use crate::cli::{
    TargetArgs,
    common_flags::{CleanupArgs, LabelArgs, ParameterArgs, ThresholdArgs},
    given_flags::GivenFlags,
    grant_flags::GrantArgs,
    output_flags::OutputArgs,
    server_metrics_flags::ServerArgs,
    table::ListFormat,
};

mod run;
mod status;

pub fn run(
    args: RunnerGroupArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let mut command = args.command;
    let target = match &mut command {
        RunnerGroupCommand::Run(args) => &mut args.place.target,
        RunnerGroupCommand::Status(args) => &mut args.place.target,
        RunnerGroupCommand::Result(args) => &mut args.place.target,
        RunnerGroupCommand::Delete(args) => &mut args.place.target,
    };
    target
        .set_default_kubeconfig(args.kubeconfig)
        .or_exit(Exit::Usage)?;
    target.treat_empty_kubeconfig_as_in_cluster();
    match command {
        RunnerGroupCommand::Run(args) => run::run(*args, invocation, live),
        RunnerGroupCommand::Status(args) => status::run(&args, invocation),
        RunnerGroupCommand::Result(args) => run::result(*args, invocation, live),
        RunnerGroupCommand::Delete(args) => delete_groups(
            &args.place.connect(invocation)?,
            &args.place.namespace,
            &args.groups,
            args.timeout,
            live,
        ),
    }
}

/// Flags that may precede the subcommand, as in kperf.
#[derive(Debug, Args)]
pub struct RunnerGroupArgs {
    /// Path to the kubeconfig file; same as --kubeconfig after the subcommand.
    #[arg(long = "kubeconfig", id = "group_kubeconfig", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    #[command(subcommand)]
    pub command: RunnerGroupCommand,
}

#[derive(Debug, Subcommand)]
pub enum RunnerGroupCommand {
    /// Run the same load from many pods or local processes, with a synchronised start.
    Run(Box<RunArgs>),
    /// Show the status of runner groups.
    Status(StatusArgs),
    /// Merge the runners' reports and print the result.
    Result(Box<ResultArgs>),
    /// Delete runner groups and all their objects.
    #[command(alias = "del")]
    Delete(DeleteArgs),
}

/// The cluster and namespace of the runner groups.
#[derive(Clone, Debug, Args)]
pub struct LocationArgs {
    /// Namespace of the groups.
    ///
    /// `rg run` creates the namespace, and `rg delete` deletes it with the last group.
    #[arg(long, value_name = "NAME", default_value = NAMESPACE)]
    pub namespace: String,
    #[command(flatten)]
    pub target: TargetArgs,
}

impl LocationArgs {
    fn connect(&self, invocation: &Invocation) -> Result<ClusterConnection, ExitError> {
        connect(
            &self
                .target
                .choice(&invocation.warnings)
                .or_exit(Exit::Usage)?,
            invocation,
        )
    }
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
A runner group file accepts kperf's keys `count`, `loadProfile`, `nodeAffinity`, `serviceAccount` and \
`ownerReference`, plus `name`, `image`, `imagePullPolicy`, `tolerations`, `resources`, `labels`, `grants`, \
`readyTimeout` (seconds) and `reportParts` (the maximum number of 700 KiB chunks in a runner's report).

Examples:
  printf '%s\\n' 'count: 3' 'loadProfile:' '  version: 1' '  specs:' \\
    '  - rate: 50' '    duration: 10s' \\
    '    requests: [request: {path: /version}]' > reads.yaml
  # Run three local processes against the simulator
  kperf-host rg run --runnergroup reads.yaml --local 3 --sim
  # Run pods in the current context; replace the image with your own
  kperf-host rg run --runnergroup reads.yaml --wait \\
    --runner-image registry.example/kperf-host:1")]
pub struct RunArgs {
    #[command(flatten)]
    given: GivenFlags,
    /// Runner group file.
    ///
    /// A path, file:///ABSOLUTE/PATH, or configmap://NAME?namespace=default&specName=spec. Repeatable: all groups run
    /// concurrently.
    #[arg(long = "runnergroup", value_name = "URI", required = true)]
    pub groups: Vec<String>,
    /// Run the runners as local processes.
    ///
    /// Waits for the runners and prints the result. --local N is short for --local --runners N.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_LOCAL_RUNNERS)))]
    pub local: Option<Option<u32>>,
    /// Runners per group [default: `count` in the group file].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub runners: Option<u32>,
    /// Runner image, containing kperf-host.
    ///
    /// Defaults to `image` in the group file.
    #[arg(long, value_name = "IMAGE")]
    pub runner_image: Option<String>,
    /// Wait for the result and print it; implied by --local.
    ///
    /// A group that cannot start, or that ends without any report, is deleted.
    #[arg(long)]
    pub wait: bool,
    /// Print the plan without changing anything.
    ///
    /// Also prints the existing objects that would be modified or deleted, and missing permissions.
    #[arg(long, help_heading = "Run")]
    pub dry_run: bool,
    /// Maximum time to wait, 0 = no limit.
    ///
    /// The time includes the start and the warm-up of the runners, unless a threshold has `abort`. It excludes the set-up.
    /// After the timeout, groups in a cluster keep running, unless they have a set-up, a cleanup or an aborting
    /// threshold. Those groups and local runners are stopped, and report partial results.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Duration,
    /// Node affinity of the runners: KEY=VALUE[,VALUE].
    ///
    /// Overrides the group file. Repeatable.
    #[arg(long, value_name = "KEY=VALUES", value_parser = super::node_affinity_flags::parse_key_values)]
    pub affinity: Vec<(String, Vec<String>)>,
    /// API Priority and Fairness (APF) settings for the runners' requests: PRIORITY-LEVEL:MATCHING-PRECEDENCE.
    #[arg(long, value_name = "FLOW", default_value_t = FlowControl::default(), hide_short_help = true)]
    pub runner_flowcontrol: FlowControl,
    #[command(flatten)]
    pub resources: RunnerResourceArgs,
    /// Log verbosity of the runners, as a kperf log level.
    #[arg(
        long,
        value_name = "LEVEL",
        default_value_t = 2,
        hide_short_help = true
    )]
    pub runner_verbosity: u32,
    /// Maximum time that ready runners wait for the others [default: from the group file, or 60s].
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration, hide_short_help = true)]
    pub ready_timeout: Option<Duration>,
    /// Random seed, from which each runner derives its own [default: random].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..1 << 53), hide_short_help = true)]
    pub seed: Option<u64>,
    /// Ignore unknown keys in group files and profiles, as kperf does, but print a warning.
    #[arg(long, hide_short_help = true)]
    pub lenient: bool,
    #[command(flatten)]
    pub place: LocationArgs,
    #[command(flatten)]
    pub output: OutputArgs,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub parameters: ParameterArgs,
    #[command(flatten)]
    pub thresholds: ThresholdArgs,
    #[command(flatten)]
    pub labels: LabelArgs,
    #[command(flatten)]
    pub cleanup: CleanupArgs,
    #[command(flatten)]
    pub grants: GrantArgs,
    #[command(flatten)]
    pub programs: super::run_flags::AllowProgramArgs,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host rg status
  kperf-host rg status --output json")]
pub struct StatusArgs {
    /// Names of the runner groups [default: all].
    #[arg(value_name = "GROUP")]
    pub groups: Vec<String>,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "table")]
    pub output: ListFormat,
    #[command(flatten)]
    pub place: LocationArgs,
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
For this command, kperf-json defaults to kperf's flat group report.

The exit code is 5 if a plugin failed in a runner, 1 if a runner has no report, 130 if a runner was interrupted, and \
3 if a threshold in the profile failed.

Examples:
  # After `rg run` has started the group `reads` in the current context
  kperf-host rg result
  kperf-host rg result reads --output kperf-json
  kperf-host rg result reads --output kperf-json \\
    --output-set kperf-json.format=envelope
  # Write a report for each group, without waiting
  kperf-host rg result --wait=false --output json=result-{group}.json")]
pub struct ResultArgs {
    /// Names of the runner groups [default: all].
    #[arg(value_name = "GROUP")]
    pub groups: Vec<String>,
    /// Wait for all runners.
    ///
    /// With --wait=false, the reports that are available now are merged.
    #[arg(long, num_args = 0..=1, default_value_t = true, default_missing_value = "true", value_name = "BOOL", require_equals = true, action = clap::ArgAction::Set)]
    pub wait: bool,
    /// Maximum time to wait, 0 = no limit.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub place: LocationArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # Delete the group `reads`
  kperf-host rg delete reads
  # Delete all groups
  kperf-host rg delete")]
pub struct DeleteArgs {
    /// Names of the runner groups [default: all].
    #[arg(value_name = "GROUP")]
    pub groups: Vec<String>,
    /// Maximum time for the deletion.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub place: LocationArgs,
}

/// Defaults `kperf-json` to the flat format that kperf prints for groups.
fn with_flat_kperf_json(mut args: OutputArgs) -> OutputArgs {
    let sets = &mut args.output_sets;
    for text in &args.outputs {
        let name = text.split_once('=').map_or(text.as_str(), |(name, _)| name);
        let format = format!("{name}.format=");
        let is_kperf_json =
            name.trim_end_matches(".wasm").replace('-', "_") == shorthands::KPERF_RESULT;
        if is_kperf_json && !sets.iter().any(|set| set.starts_with(&format)) {
            sets.push(format + "flat");
        }
    }
    args
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kperf_json_defaults_to_flat_format_for_runner_groups() {
        let sets = |outputs: &[&str], sets: &[&str]| {
            let args = OutputArgs {
                outputs: outputs.iter().map(|text| (*text).to_owned()).collect(),
                output_sets: sets.iter().map(|text| (*text).to_owned()).collect(),
                ..OutputArgs::default()
            };
            with_flat_kperf_json(args).output_sets
        };
        assert_eq!(sets(&["kperf-json=a"], &[]), ["kperf-json.format=flat"]);
        assert_eq!(sets(&["kperf_json"], &[]), ["kperf_json.format=flat"]);
        let envelope = ["kperf-json.format=envelope"];
        assert_eq!(sets(&["kperf-json"], &envelope), envelope);
        assert!(sets(&["json=x"], &[]).is_empty());
    }
}
