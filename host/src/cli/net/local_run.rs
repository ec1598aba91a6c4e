//! `kperf-host net run`: runs the orchestrator and the workers as local processes, with real tools and no cluster.

use std::{
    path::PathBuf,
    process::Command,
    time::{Duration, SystemTime},
};

use anyhow::Context as _;
use clap::Args;
use kperf_engine::StopSignal;
use kperf_input::plugins::Plugins;
use kperf_network::{NetworkRun, local_run, orchestrator::OrchestratorOptions};
use kperf_network_benchmark::PreparedMeasurement;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
};
use kperf_run::{
    Invocation,
    earlier_reports::{self, InputLoading},
    output::live_progress::LiveView,
    run_id, signals,
};

use crate::cli::{
    net::{
        measurement_flags::{MeasureArgs, TOLERANCES_HELP},
        progress::TaskProgress,
        result_output::{
            RunReporter, abort_signal, check_results_writable, run_or_failure, write_results,
        },
    },
    output_flags::{self, OutputArgs},
};

pub fn run(args: &RunArgs, invocation: &Invocation, live: &LiveView) -> Result<Exit, ExitError> {
    // Until `loading` is dropped, a signal waits for the outputs to be known.
    let loading = InputLoading::begin(invocation);
    loading.track_selection(&args.output.to_selection(), Vec::new());
    earlier_reports::track_result_file(invocation, args.results.as_deref());
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let mut measurement = args.measure.to_measurement()?;
    if measurement.pairs.paths.is_empty() {
        measurement.pairs.paths.push(local_run::LOOPBACK.to_owned());
    }
    let prepared = measurement.prepare(&mut plugins)?;
    local_run::plan_workers(usize::from(args.workers), &prepared.selection).or_exit(Exit::Usage)?;
    let mut outputs = output_flags::prepare(&args.output, &mut plugins)?;
    super::result_output::name_benchmark(&mut outputs, &prepared.benchmark);
    let tracked = earlier_reports::track(invocation, Some(loading), &outputs);
    check_results_writable(args.results.as_deref()).or_exit(Exit::Usage)?;
    let stop = signals::new_stop(invocation);
    let start = SystemTime::now();
    let run_id = run_id::new(start, run_id::random_seed());
    let tool = Some(&*prepared.plugin);
    // The input is valid, so the output files must no longer show an earlier run.
    tracked.replace();
    let reporter = RunReporter::new(outputs, run_id, start, tool, "this machine", invocation)?;
    let thresholds = prepared.criteria.clone();
    let run = measure(args, prepared, stop, live)?;
    let is_written = write_results(&run, args.results.as_deref(), live);
    Ok(reporter
        .with_results_file(is_written)
        .finish(&run, &thresholds))
}

#[derive(Debug, Args)]
#[command(after_long_help = format!("\
Local network paths: loopback (IPv4, the default) and loopback6 (IPv6).

On macOS, killing a worker with SIGKILL leaves its measurement tool running: kill the tool too.

{TOLERANCES_HELP}
Examples:
  # The measurement tool must be installed
  kperf-host net run --benchmark iperf3-tcp --workers 3 --set durationSeconds=1
  kperf-host net run --benchmark qperf-tcp --samples 5 --output json=net.json
  # Measure a matrix of parameters
  kperf-host net run --benchmark iperf3-tcp --vary streams=1,4 \\
    --vary writeSizeBytes=1024,131072
  # Compare IPv6 with IPv4
  kperf-host net run --benchmark iperf3-tcp --path loopback,loopback6 \\
    --samples 5 --tolerance 'loopback6 within 50% of loopback'"))]
pub struct RunArgs {
    #[command(flatten)]
    pub measure: MeasureArgs,
    /// Number of worker processes.
    ///
    /// Every ordered pair of workers is measured.
    #[arg(
        long,
        value_name = "N",
        default_value_t = 2,
        value_parser = clap::value_parser!(u8).range(2..=100),
        help_heading = "Workers"
    )]
    pub workers: u8,
    /// Write a results file at the end.
    ///
    /// The file has every task and the full tool output; `net report` reads it. Until then, measurements are stored in
    /// the journal in --state.
    #[arg(long, value_name = "FILE", help_heading = "Workers")]
    pub results: Option<PathBuf>,
    /// Directory for the journal and the results.
    ///
    /// An interrupted run resumes from this directory, and a finished run is only reported again.
    #[arg(long, value_name = "DIR", help_heading = "Workers")]
    pub state: Option<PathBuf>,
    /// Maximum time to wait for workers to register.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "30s",
        value_parser = crate::cli::parse_seconds_or_duration,
        help_heading = "Workers"
    )]
    pub timeout: Duration,
    /// Maximum duration of the whole run.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "30m",
        value_parser = crate::cli::parse_seconds_or_duration,
        help_heading = "Workers"
    )]
    pub deadline: Duration,
    #[command(flatten)]
    pub output: OutputArgs,
}

fn measure(
    args: &RunArgs,
    prepared: PreparedMeasurement,
    stop: StopSignal,
    live: &LiveView,
) -> Result<NetworkRun, ExitError> {
    let temporary = tempfile::tempdir()
        .context("cannot create a temporary directory for the run")
        .or_exit(Exit::Failure)?;
    let directory = args.state.as_deref().unwrap_or(temporary.path());
    let binary = std::env::current_exe()
        .context("cannot determine the path of the kperf-host executable")
        .or_exit(Exit::Failure)?;
    let display = TaskProgress::new(live, &prepared.main_metric);
    let options = OrchestratorOptions {
        registration_timeout: args.timeout,
        deadline: args.deadline,
        progress: display.callback(),
        abort: abort_signal(&stop),
        ..prepared.options(usize::from(args.workers), directory)
    };
    let extra_programs = prepared.allow.extra_programs;
    let deadline = args.deadline;
    let worker_command = move |launch: &local_run::WorkerLaunch| {
        let mut command = Command::new(&binary);
        command
            .args(["net", "worker", "--no-rejoin", "--orchestrator"])
            .arg(launch.orchestrator.to_string())
            .arg("--name")
            .arg(&launch.info.name)
            .arg("--node")
            .arg(&launch.info.hostname)
            .arg("--tls")
            .arg(launch.certificates.directory())
            .arg("--deadline")
            .arg(format!("{}s", deadline.as_secs() + 30));
        for address in &launch.info.addresses {
            command
                .arg("--address")
                .arg(format!("{}={}", address.path, address.host));
        }
        for program in &extra_programs {
            command.arg("--allow").arg(program);
        }
        command
    };
    let runtime = BlockingRuntime::with_threads(1).or_exit(Exit::Failure)?;
    let run = local_run::run(options, prepared.variants, worker_command, async move {
        stop.stopped().await;
    });
    let result = runtime.block_on(run);
    display.finish();
    run_or_failure(result, &prepared.benchmark, &prepared.main_metric)
}
