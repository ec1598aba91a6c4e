//! `kperf-host net orchestrator`: waits for workers, runs all tasks between them, and stores and publishes the results.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use anyhow::Context as _;
use clap::Args;
use kperf_engine::StopSignal;
use kperf_input::plugins::Plugins;
use kperf_network::{
    NetworkRun, RunCertificates,
    orchestrator::{Orchestrator, Progress},
};
use kperf_network_benchmark::{Measurement, PreparedMeasurement, ProgressSender};
use kperf_pods::StoreLocation;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
};
use kperf_run::{
    Invocation, earlier_reports,
    output::{
        live_progress::LiveView,
        selection::{protect_inputs, protect_inputs_from},
    },
    run_id, signals,
};
use kperf_text::flag;

use super::MANUAL_START_EXAMPLES;
use crate::cli::{
    net::{
        progress::TaskProgress,
        result_output::{self, RunReporter},
    },
    output_flags::{self, OutputArgs},
};

mod publish;

pub fn run(
    args: &OrchestratorArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let stop = signals::new_stop(invocation);
    let runtime = BlockingRuntime::with_threads(1).or_exit(Exit::Failure)?;
    let Some(destination) = &args.results_to else {
        let (_, exit) = measure(args, &runtime, stop, None, invocation, live)?;
        return Ok(exit);
    };
    let publisher = publish::start(
        destination,
        args.allow_protected_context,
        &runtime,
        invocation,
    )?;
    let progress = publisher.sender();
    let result = measure(args, &runtime, stop, Some(progress), invocation, live);
    // Omit the result line, because `net launch` reports the result.
    invocation.summaries.discard_results();
    // Publish failures too, because `net launch` waits for the final status of this run.
    let status = publish::FinalStatus::from_result(result.map(|(run, _)| run));
    live.print_message(&status.message);
    runtime
        .block_on(status.publish(publisher))
        .or_exit(Exit::Output)?;
    live.print_message(&format!("published the results to {destination}"));
    Ok(Exit::Success)
}

/// Runs the measurement, writes the results file, and passes the report to the exporters.
fn measure(
    args: &OrchestratorArgs,
    runtime: &BlockingRuntime,
    stop: StopSignal,
    progress: Option<ProgressSender>,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<(NetworkRun, Exit), ExitError> {
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let mut measurement = Measurement::read(&args.config).or_exit(Exit::Usage)?;
    if let Some(benchmark) = &args.benchmark {
        measurement.benchmark.clone_from(benchmark);
    }
    let prepared = measurement.prepare(&mut plugins)?;
    let mut outputs = output_flags::prepare(&args.output, &mut plugins)?;
    result_output::name_benchmark(&mut outputs, &prepared.benchmark);
    let inputs = std::slice::from_ref(&args.config);
    protect_inputs(&outputs, inputs)?;
    if let Some(path) = &args.results {
        protect_inputs_from("--results", path, inputs)?;
    }
    let tracked = earlier_reports::track(invocation, None, &outputs);
    earlier_reports::track_result_file(invocation, args.results.as_deref());
    result_output::check_results_writable(args.results.as_deref()).or_exit(Exit::Usage)?;
    let certificates = load_or_create_certificates(&args.tls, live)?;
    let start = SystemTime::now();
    let run_id = run_id::new(start, run_id::random_seed());
    let tool = Some(&*prepared.plugin);
    // The input is valid, so the output files must no longer show an earlier run.
    tracked.replace();
    let reporter = RunReporter::new(
        outputs,
        run_id,
        start,
        tool,
        "the workers of an orchestrator",
        invocation,
    )?;
    let mut options = prepared.options(
        usize::try_from(args.workers).unwrap_or(usize::MAX),
        &args.state,
    );
    options.listen = args.listen;
    options.certificates = Some(certificates);
    options.registration_timeout = args.timeout;
    options.reconnect_timeout = args.timeout;
    options.deadline = args.deadline;
    options.abort = result_output::abort_signal(&stop);
    let display = TaskProgress::new(live, &prepared.main_metric);
    let callback = display.callback();
    let stop_early = stop.clone();
    options.progress = Arc::new(move |event| {
        callback(event);
        let Some(sender) = &progress else { return };
        if let Some(line) = kperf_network_benchmark::progress_line(event) {
            sender.send(&line);
        }
        // The workers of `net launch` have the same image, so all other tasks would fail in the same way.
        if matches!(event, Progress::TaskEnded { task, .. } if task.missing_program().is_some()) {
            stop_early.stop();
        }
    });
    let PreparedMeasurement {
        benchmark,
        main_metric,
        variants,
        criteria,
        ..
    } = prepared;
    let result = runtime.block_on(async {
        let orchestrator = Orchestrator::bind(options).await?;
        // Print the address, because the OS may have chosen the port.
        live.print_message(&format!("listening on {}", orchestrator.address()));
        let stopped = async move { stop.stopped().await };
        orchestrator.run(variants, stopped).await
    });
    display.finish();
    let run = result_output::run_or_failure(result, &benchmark, &main_metric)?;
    let is_written = result_output::write_results(&run, args.results.as_deref(), live);
    let exit = reporter
        .with_results_file(is_written)
        .finish(&run, &criteria);
    Ok((run, exit))
}

#[derive(Debug, Args)]
#[command(
    after_long_help = format!("\
`net launch` starts the orchestrator in a cluster. You can also start it manually on your own machines. Each worker \
then needs ca.pem, worker.pem and worker.key from the orchestrator's --tls directory.

With --results-to, the exit code is 0 once the outcome is published, even if the run failed: `net launch` reads and \
evaluates it.

Measurement file (YAML or JSON; only `benchmark` is required):
  benchmark: iperf3-tcp
  parameters: {{durationSeconds: 5}}
  vary: [{{parameter: streams, values: [1, 4]}}]
  samples: 3
  pairs: {{placements: [other-node], paths: [host]}}
  thresholds: [network_bandwidth_bits_per_second >= 1000000000]

{MANUAL_START_EXAMPLES}")
)]
pub struct OrchestratorArgs {
    /// Measurement file (YAML or JSON).
    ///
    /// The help of this command ends with an example.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Number of workers to wait for.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=10_000))]
    pub workers: u32,
    /// Directory with the run's TLS certificates.
    ///
    /// The certificates are generated if the directory is empty or missing.
    #[arg(long, value_name = "DIR")]
    pub tls: PathBuf,
    /// Directory for the journal and the results.
    ///
    /// An interrupted run resumes from this directory, and a finished run is only reported again.
    #[arg(long, value_name = "DIR")]
    pub state: PathBuf,
    /// Measurement tool, by name or plugin file.
    ///
    /// Overrides the tool in the measurement file.
    #[arg(long, value_name = "TOOL")]
    pub benchmark: Option<String>,
    /// Address to listen on for workers.
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "0.0.0.0:6000")]
    pub listen: SocketAddr,
    /// Maximum time to wait for workers.
    ///
    /// Applies to their registration, and to the reconnection of lost workers.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = crate::cli::parse_seconds_or_duration)]
    pub timeout: Duration,
    /// Maximum duration of the whole run.
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = crate::cli::parse_seconds_or_duration)]
    pub deadline: Duration,
    /// Write a results file at the end.
    ///
    /// The file has every task and the full tool output.
    #[arg(long, value_name = "FILE")]
    pub results: Option<PathBuf>,
    /// Publish progress and results to existing ConfigMaps in the cluster where the orchestrator runs:
    /// kube:NAMESPACE/NAME.
    #[arg(long, value_name = "PLACE", hide_short_help = true)]
    pub results_to: Option<StoreLocation>,
    /// Use the current context for --results-to even if it matches a glob in $KPERF_PROTECTED_CONTEXTS.
    #[arg(long, requires = "results_to", hide_short_help = true)]
    pub allow_protected_context: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Uses the certificates in `directory`, or generates them if it is empty or missing.
fn load_or_create_certificates(
    directory: &Path,
    live: &LiveView,
) -> Result<RunCertificates, ExitError> {
    let is_empty = match std::fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => true,
        Err(error) => {
            return Err(error)
                .with_context(|| flag("--tls", directory.display()))
                .or_exit(Exit::Usage);
        }
    };
    if !is_empty {
        return Ok(RunCertificates::in_directory(directory));
    }
    let created = RunCertificates::create(directory).or_exit(Exit::Usage)?;
    live.print_message(&format!(
        "generated certificates in {}; workers need ca.pem, worker.pem and worker.key from this directory",
        directory.display()
    ));
    Ok(created)
}
