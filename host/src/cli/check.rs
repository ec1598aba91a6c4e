//! `kperf-host check`: runs the embedded load profile.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use kperf_input::units::parse_factor;
use kperf_plan::{CheckOptions, Input, RunRequest};
use kperf_process::exit_code::{Exit, ExitError, bail_usage};
use kperf_run::{Invocation, output::live_progress::LiveView};

use super::{
    EngineArgs, TargetArgs,
    common_flags::{CleanupArgs, LabelArgs, ThresholdArgs},
    experiment_flags::{CommandLine, ExperimentArgs},
    given_flags::GivenFlags,
    namespace_flag::parse_namespace,
    output_flags::OutputArgs,
    run_flags::{CommonArgs, defaults},
    server_metrics_flags::ServerArgs,
};

#[derive(Clone, Debug, Args)]
#[command(after_long_help = "Examples:
  # Preview the check of the current kubectl context
  kperf-host check --dry-run
  # Run a short check of the simulator, and write a report
  kperf-host check --sim --duration 3s --output html=check.html")]
// The check always deletes its objects.
#[command(mut_arg("cleanup", |arg| arg.hide(true)))]
pub struct CheckArgs {
    #[command(flatten)]
    given: GivenFlags,
    /// Only for the error that points to `validate`.
    #[arg(hide = true)]
    files: Vec<PathBuf>,
    /// Multiply the request rate, and so the bytes written.
    ///
    /// Between 0.1 and 1000. At 1, the check sends 30 requests per second.
    #[arg(long, value_name = "FACTOR", default_value_t = 1.0, value_parser = parse_scale, help_heading = "Load")]
    scale: f64,
    /// Duration of the measurement [default: 60s].
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration, help_heading = "Load")]
    duration: Option<Duration>,
    #[command(flatten)]
    target: TargetArgs,
    /// Run in this existing namespace.
    ///
    /// By default, the check creates a namespace. If you lack that permission, the check uses the namespace of the context.
    #[arg(long, short, value_name = "NAME", value_parser = parse_namespace, help_heading = "Target")]
    namespace: Option<String>,
    #[command(flatten)]
    thresholds: ThresholdArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    labels: LabelArgs,
    /// Print the plan without changing anything.
    #[arg(long, help_heading = "Run")]
    dry_run: bool,
    /// Warn about input that has no effect, instead of failing.
    #[arg(long, help_heading = "Run", hide_short_help = true)]
    lenient: bool,
    #[command(flatten)]
    cleanup: CleanupArgs,
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    engine: EngineArgs,
    #[command(flatten)]
    experiment: ExperimentArgs,
}

fn parse_scale(text: &str) -> Result<f64, &'static str> {
    let scale = parse_factor(text).ok();
    scale
        .filter(|scale| (0.1..=1000.0).contains(scale))
        .ok_or("expected a number between 0.1 and 1000")
}

pub fn run(args: &CheckArgs, invocation: &Invocation, live: LiveView) -> Result<Exit, ExitError> {
    if let Some(file) = args.files.first() {
        let file = kperf_text::shell_quote(file.to_string_lossy());
        bail_usage!(
            "`check` tests a cluster, and takes no file; use `kperf-host validate {file}` or `kperf-host run {file}`"
        );
    }
    let command_line = CommandLine {
        args,
        target: |args| &args.target,
        to_request: &|args| to_request(args, invocation),
        matches: None,
    };
    command_line.run(&args.experiment, invocation, live)
}

fn to_request(args: &CheckArgs, invocation: &Invocation) -> Result<RunRequest, ExitError> {
    let args = args.clone();
    let common = CommonArgs {
        target: args.target,
        thresholds: args.thresholds,
        output: args.output,
        labels: args.labels,
        dry_run: args.dry_run,
        cleanup: args.cleanup,
        server: args.server,
        ..defaults()?
    };
    let input = Input::Check(CheckOptions {
        scale: args.scale,
        duration: args.duration,
    });
    let mut request = common.to_request(invocation, input, &defaults()?, &args.engine)?;
    request.namespace = args.namespace;
    request.given_flags = args.given.0;
    request.parameters.is_lenient = args.lenient;
    Ok(request)
}
