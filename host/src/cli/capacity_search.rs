//! `kperf-host search`: finds the capacity of a server.

use std::{path::PathBuf, time::Duration};

use clap::{Arg, Args};
use kperf_input::units::{parse_percent, parse_rate};
use kperf_plan::{RunRequest, SearchOptions};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_run::{Invocation, output::live_progress::LiveView};

use super::{
    experiment_flags::{CommandLine, ExperimentArgs},
    misplaced_arguments,
    run_flags::{AllowArgs, LoadRunArgs},
};

const DEFAULT_FROM: f64 = 100.0;

pub fn run(args: &SearchArgs, invocation: &Invocation, live: LiveView) -> Result<Exit, ExitError> {
    let command_line = CommandLine {
        args,
        target: |args| &args.run.common.target,
        to_request: &|args| to_request(args, invocation),
        matches: None,
    };
    command_line.run(&args.experiment, invocation, live)
}

fn to_request(args: &SearchArgs, invocation: &Invocation) -> Result<RunRequest, ExitError> {
    let input = misplaced_arguments::to_input(
        "search",
        args.file.as_slice(),
        args.plugin.clone(),
        args.config.clone(),
        &invocation.plugins,
    )?;
    let mut request = args.run.to_request(invocation, input)?;
    args.allow.add_to(&mut request);
    // Clap ignores `requires = "plugin"` if FILE is present, because FILE conflicts with --plugin.
    if args.config.is_some() {
        request.given_flags.insert("config".to_owned());
    }
    if args.from != DEFAULT_FROM {
        request.given_flags.insert("from".to_owned());
    }
    request.search = Some(SearchOptions {
        from: args.from,
        to: args.to,
        precision_percent: args.precision,
        step: args.step,
        grow: args.grow.clone(),
        condition: args.condition.clone(),
    });
    Ok(request)
}

/// Describes the shared flags that have a special meaning in a search, and hides those that a search rejects.
/// Like `run -h`, `search -h` shows `--allow` and omits the runners.
fn adapt_shared_flag(arg: Arg) -> Arg {
    let (summary, details) = match arg.get_id().as_str() {
        "total" | "duration" | "live" | "allow_url" => return arg.hide(true),
        "allow" => return arg.hide_short_help(false),
        "runner_image" | "local" => return arg.hide_short_help(true),
        "runners" => return arg.default_value("1").hide_short_help(true),
        "thresholds" => (
            "Threshold that each step must pass, as for `run`",
            "An abort ends the step. Applies in addition to the file's thresholds [default: `response p99 < 1s` and \
             `errors ratio < 0.1%`; with `steps`, also `workflow_error_ratio < 0.1%`; for pods, `pod_startup p99 < 5s`; \
             for operators, `create_to_ready p99 < 5s`]. Repeatable.",
        ),
        "timeout" => (
            "Maximum duration of the search",
            "A step starts only if it is expected to finish in time.",
        ),
        _ => return arg,
    };
    arg.help(summary)
        .long_help(format!("{summary}.\n\n{details}"))
        .help_heading("Search")
}

#[derive(Clone, Debug, Args)]
#[command(mut_args(adapt_shared_flag))]
#[command(after_long_help = "\
The rate (with --grow, the number of objects, nodes or watchers) doubles while all thresholds pass, and the search \
then narrows the range. A step lasts 5 s, or up to 60 s if the thresholds require it: long enough to collect ten \
samples above the highest percentile in a threshold, and at least twice the latency that a threshold allows. A step \
also fails if a backlog builds up, even if all thresholds still pass. A failed rate is retried before it becomes the \
upper bound. A pass above the throughput of the failed steps must also pass a step that outlasts the burst of a \
rate limiter. Clients scale with the rate unless --client is a number.

The exit code is 3 if the result is inconclusive: the thresholds pass at every rate or at none, the load generator \
was saturated, or the search timed out before finding the highest rate to within 10 %.

Examples:
  # Find the capacity of a simulator that serves 300 requests per second.
  # On a busy machine, the load generator may saturate first (exit code 3).
  kperf-host search --plugin stale_get --set name=node-1 --sim \\
    --sim-faults capacity=300 --threshold 'response p90 < 100ms' --step 2s \\
    --precision 10
  # Find the highest request rate within your SLOs, in the current context
  kperf-host new load
  kperf-host search load.yaml --from 10 --threshold 'errors ratio < 0.1%'
  # Find the highest pod creation rate
  printf '%s\\n' 'apiVersion: v1' 'kind: Pod' 'metadata: {name: pause}' \\
    'spec: {containers: [{name: app, image: registry.k8s.io/pause:3.10}]}' \\
    > pod.yaml
  kperf-host search pod.yaml --threshold 'pod_startup p99 < 5s'
  # Find the highest number of ready pods, and of virtual nodes
  kperf-host search --grow pod.yaml --condition Ready
  kperf-host search load.yaml --rate 50 --grow nodes")]
pub struct SearchArgs {
    /// Load profile, pod manifest or operator file that defines the load.
    ///
    /// A load profile with one spec, whose rate is overridden. With a pod manifest or an operator file, the search
    /// finds the highest creation rate.
    #[arg(value_name = "FILE", required_unless_present_any = ["plugin", "grow"])]
    pub file: Option<PathBuf>,
    /// Starting rate or count.
    ///
    /// The rate is in requests or objects per second; with --grow, this is the starting count.
    #[arg(long, value_name = "PER_SECOND", default_value_t = DEFAULT_FROM, value_parser = parse_rate, help_heading = "Search")]
    pub from: f64,
    /// Highest rate or count to try.
    #[arg(
        long,
        value_name = "PER_SECOND",
        default_value_t = 100_000.0,
        value_parser = parse_rate,
        help_heading = "Search"
    )]
    pub to: f64,
    /// Required precision of the result, in per cent.
    #[arg(long, value_name = "PERCENT", default_value_t = 3.0, value_parser = parse_percent, help_heading = "Search")]
    pub precision: f64,
    /// Minimum duration of a step.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "5s",
        value_parser = super::parse_seconds_or_duration,
        help_heading = "Search"
    )]
    pub step: Duration,
    /// Search for the highest count of nodes, watchers or objects.
    ///
    /// Replaces the search for the highest rate. WHAT is `nodes` (virtual nodes), `watchers` (of all pods), or the
    /// manifest of any object, of which more and more copies are created. The load runs at a constant --rate meanwhile.
    #[arg(long, value_name = "WHAT", help_heading = "Search")]
    pub grow: Option<PathBuf>,
    /// Status condition that each copy must reach, such as Ready.
    #[arg(
        long,
        value_name = "TYPE",
        requires = "grow",
        help_heading = "Search",
        hide_short_help = true
    )]
    pub condition: Option<String>,
    /// Generator that produces the requests (see `plugin list`).
    ///
    /// A path or the name of a built-in plugin.
    #[arg(
        long,
        value_name = "PLUGIN",
        conflicts_with = "file",
        help_heading = "Input"
    )]
    pub plugin: Option<String>,
    /// Plugin configuration file (YAML or JSON); --set overrides it.
    #[arg(long, value_name = "FILE", requires = "plugin", help_heading = "Input")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub run: LoadRunArgs,
    #[command(flatten)]
    pub allow: AllowArgs,
    #[command(flatten)]
    pub experiment: ExperimentArgs,
}
