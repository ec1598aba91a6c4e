//! `kperf-host run`: runs the load test or benchmark that a file or a plugin defines.

use std::path::PathBuf;

use clap::{Arg, Args};
use kperf_formats::status_pattern::StatusPattern;
use kperf_input::{overrides::Override, settings::Origin, units::parse_factor};
use kperf_plan::{Input, RunRequest};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_run::{Invocation, output::live_progress::LiveView};
use serde_json::Value;

use super::{
    experiment_flags::{CommandLine, ExperimentArgs},
    misplaced_arguments,
    run_flags::{AllowArgs, LoadRunArgs},
    user_selection_flags::{UserSelectionArgs, parse_user_factor},
};

pub fn run(args: &RunArgs, invocation: &Invocation, live: LiveView) -> Result<Exit, ExitError> {
    let command_line = CommandLine {
        args,
        target: |args| &args.run.common.target,
        to_request: &|args| to_request(args, invocation),
        matches: None,
    };
    command_line.run(&args.experiment, invocation, live)
}

fn to_request(args: &RunArgs, invocation: &Invocation) -> Result<RunRequest, ExitError> {
    let args = args.clone();
    let input = match args.profile {
        Some(path) => Input::Profile(path),
        None => misplaced_arguments::to_input(
            "run",
            &args.inputs,
            args.plugin,
            args.config,
            &invocation.plugins,
        )?,
    };
    let mut request = args.run.to_request(invocation, input)?;
    args.allow.add_to(&mut request);
    let speed = args
        .speed
        .map(|speed| Override::typed("speed", speed.to_string(), Origin::flag("--speed")));
    request.parameters.sets.0.extend(speed);
    request.load.expect = args.expect;
    request.load.users = args.users.to_overrides();
    if !args.scale_users.is_empty() {
        let factors = Value::from_iter(args.scale_users);
        request.load.users.0.push(Override::addition(
            "scale_users",
            factors,
            Origin::flag("--scale-user"),
        ));
    }
    Ok(request)
}

#[derive(Clone, Debug, Args)]
#[command(after_long_help = "Examples:
  # Write a load profile, and run it against the simulator
  kperf-host new load
  kperf-host run load.yaml --sim
  # Preview the load on the current kubectl context, run it, and write reports
  kperf-host run load.yaml --dry-run
  kperf-host run load.yaml --output report.json --output report.html
  # Send 200 requests per second from a built-in generator, and check an SLO
  kperf-host run --plugin stale_get --set name=node-1 --sim --rate 200 \\
    --duration 10s --threshold 'response p99 < 1s'
  # Compare two variants in an experiment
  kperf-host run --plugin stale_get --set name=node-1 --sim --total 100 \\
    --vary client=1,4 --repeat 3
  # Measure the impact of an incident
  kperf-host new event-storm
  kperf-host run event-storm.yaml --sim
  # Run a built-in benchmark
  kperf-host run --plugin pod_startup_latency --sim \\
    --threshold 'pod_startup p99 <= 5s'
  # Push the results to a Pushgateway
  kperf-host run --plugin quorum_list --sim --total 1000 \\
    --output pushgateway=http://127.0.0.1:9091")]
#[command(
    mut_args(select_for_short_help),
    mut_arg("only_users", |arg| arg.hide_short_help(true)),
    mut_arg("exclude_users", |arg| arg.hide_short_help(true))
)]
pub struct RunArgs {
    /// Load profiles, workloads or audit logs to run, in order.
    ///
    /// The format is detected automatically: a load profile, a perfscale-load-generator workload, a ClusterLoader2 test
    /// config or suite, a kube-burner configuration, an API server audit log, or a file type of an installed plugin.
    /// With --plugin, only that plugin's file types are detected. With several files, each file's name is appended to
    /// the names of its result files.
    #[arg(value_name = "FILE", conflicts_with_all = ["config", "profile"])]
    pub inputs: Vec<PathBuf>,
    /// Generator or benchmark to run (see `plugin list`).
    ///
    /// A path or the name of a built-in plugin. The objects that a built-in generator requests must exist, which a
    /// preflight check verifies; use a load profile to request missing objects.
    #[arg(
        long,
        value_name = "PLUGIN",
        conflicts_with = "profile",
        help_heading = "Input"
    )]
    pub plugin: Option<String>,
    /// Plugin configuration file (YAML or JSON).
    ///
    /// --set overrides the file. For a benchmark, the host reads the common keys, such as `thresholds`.
    /// Built-in plugins resolve paths relative to this file; other plugins need --files.
    #[arg(
        long,
        value_name = "FILE",
        requires = "plugin",
        conflicts_with = "profile",
        help_heading = "Input"
    )]
    pub config: Option<PathBuf>,
    /// HTTP statuses that count as successes, such as 404 or 2xx,409 [default: 2xx].
    ///
    /// Applies to the generator of --plugin. Any other status is a failure. In a load profile, set `expect` in an entry.
    #[arg(
        long,
        value_name = "STATUSES",
        value_delimiter = ',',
        conflicts_with = "profile",
        help_heading = "Input",
        hide_short_help = true
    )]
    pub expect: Vec<StatusPattern>,
    /// Load profile to run; unrelated to Go's pprof profiles.
    ///
    /// Like FILE, but always read as a load profile (kperf's format, plus `plugin:` entries).
    #[arg(
        long,
        value_name = "FILE",
        help_heading = "Input",
        hide_short_help = true
    )]
    pub profile: Option<PathBuf>,
    /// Replay an audit log at this multiple of its recorded speed; short for --set speed=FACTOR.
    #[arg(
        long,
        value_name = "FACTOR",
        conflicts_with = "profile",
        value_parser = parse_factor,
        help_heading = "Input",
        hide_short_help = true
    )]
    pub speed: Option<f64>,
    #[command(flatten)]
    pub users: UserSelectionArgs,
    /// Multiply the number of this user's requests in an audit log.
    ///
    /// Other users are replayed as recorded. FACTOR is between 0.01 and 1000. `*` in USER matches any text, and the
    /// longest matching pattern applies. Repeatable.
    #[arg(
        long = "scale-user",
        value_name = "USER=FACTOR",
        value_parser = parse_user_factor,
        help_heading = "Input",
        hide_short_help = true
    )]
    pub scale_users: Vec<(String, f64)>,
    #[command(flatten)]
    pub run: LoadRunArgs,
    #[command(flatten)]
    pub allow: AllowArgs,
    #[command(flatten)]
    pub experiment: ExperimentArgs,
}

/// Selects the shared flags that `run -h` shows. Most runs need no runners.
fn select_for_short_help(arg: Arg) -> Arg {
    match arg.get_id().as_str() {
        "allow" | "observe" | "tolerances" => arg.hide_short_help(false),
        "runner_image" | "local" | "runners" => arg.hide_short_help(true),
        _ => arg,
    }
}
