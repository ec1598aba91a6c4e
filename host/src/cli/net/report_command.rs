//! `kperf-host net report`: evaluates, prints and exports the results file of an earlier run.

use std::{
    path::PathBuf,
    slice,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::anyhow;
use clap::Args;
use kperf_input::plugins::Plugins;
use kperf_network::{NetworkRun, ResultsFile, TaskState, Tool as _};
use kperf_network_benchmark::{PassCriteria, PluginTool, load_tool, result_name};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{Invocation, run_id};
use kperf_runtime::Plugin;
use kperf_text::flag;

use crate::cli::{
    net::{
        measurement_flags::{TOLERANCES_HELP, ThresholdArgs},
        result_output::RunReporter,
    },
    output_flags::{self, OutputArgs},
};

pub fn run(args: &ReportArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let (run, tool) = load_run(args, &mut plugins)?;
    let mut criteria = run.criteria.clone();
    if !args.limits.thresholds.is_empty() {
        criteria.thresholds.clone_from(&args.limits.thresholds);
    }
    if !args.limits.tolerances.is_empty() {
        criteria.tolerances.clone_from(&args.limits.tolerances);
        criteria.fail_on_inconclusive = true;
    }
    let fail_on_inconclusive = args
        .limits
        .fail_on_inconclusive
        .unwrap_or(criteria.fail_on_inconclusive);
    let thresholds = PassCriteria::new(
        &criteria.thresholds,
        criteria.tolerances,
        fail_on_inconclusive,
    )
    .or_exit(Exit::Usage)?;
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    output_flags::protect_inputs(&outputs, slice::from_ref(&args.results))?;
    let start = start_time(&run).unwrap_or_else(SystemTime::now);
    let run_id = run_id::new(start, run_id::random_seed());
    let reporter = RunReporter::new(
        outputs,
        run_id,
        start,
        tool.as_deref(),
        "a results file",
        invocation,
    )?;
    Ok(reporter.finish(&run, &thresholds))
}

/// Reads the run from the results file, and loads the tool if `--benchmark` is set.
fn load_run(
    args: &ReportArgs,
    plugins: &mut Plugins,
) -> Result<(NetworkRun, Option<Arc<Plugin>>), ExitError> {
    let path = args.results.display();
    let file = ResultsFile::read(&args.results).or_exit(Exit::Usage)?;
    if file.results.is_empty() {
        bail_usage!("{path}: the results file contains no measurements");
    }
    let mut run = file.to_run();
    let Some(name) = &args.benchmark else {
        if file.is_foreign() {
            bail_usage!(
                "{path}: the file contains only raw tool output; specify the measurement tool with --benchmark"
            );
        }
        return Ok((run, None));
    };
    let plugin = load_tool(plugins, name)?;
    let name = result_name(&plugin);
    if !run.benchmark.is_empty() && run.benchmark != name {
        bail_usage!(
            "{}: {path} contains results of {}, a different measurement tool",
            flag("--benchmark", &name),
            run.benchmark
        );
    }
    run.benchmark = name;
    let config = plugin.resolve_config(None).or_exit(Exit::Failure)?;
    let tool = PluginTool(plugin.open_tool(&config).or_exit(Exit::Plugin)?);
    if run.main_metric.is_empty() {
        let plan = tool
            .plan("127.0.0.1")
            .map_err(|error| {
                let flag = flag("--benchmark", &run.benchmark);
                anyhow!("{flag}: {}", error.message)
            })
            .or_exit(Exit::Plugin)?;
        run.main_metric = plan.main_metric;
    }
    if file.is_foreign() {
        parse_raw_outputs(&mut run, &file, &tool);
    }
    Ok((run, Some(plugin)))
}

#[derive(Debug, Args)]
#[command(after_long_help = format!("\
{TOLERANCES_HELP}
Examples:
  kperf-host net run --benchmark iperf3-tcp --set durationSeconds=1 \\
    --path loopback,loopback6 --results results.json
  kperf-host net report results.json
  kperf-host net report results.json --output html=report.html \\
    --tolerance 'loopback6 within 50% of loopback'"))]
pub struct ReportArgs {
    /// Results file to read.
    ///
    /// The thresholds and tolerances of its run apply, unless you pass others of that kind.
    #[arg(value_name = "RESULTS_FILE")]
    pub results: PathBuf,
    /// Tool that produced the output, by name or plugin file.
    ///
    /// Required for files that contain only raw tool output; otherwise it must match the tool recorded in the file.
    #[arg(long, value_name = "TOOL")]
    pub benchmark: Option<String>,
    #[command(flatten)]
    pub limits: ThresholdArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Returns the start time of the first task.
fn start_time(run: &NetworkRun) -> Option<SystemTime> {
    let first = run
        .tasks
        .iter()
        .filter_map(|task| task.started_unix_ms)
        .min()?;
    UNIX_EPOCH.checked_add(Duration::from_millis(first))
}

/// Parses the raw output in another program's results file. Task states are derived from the output, because that
/// format stores them as undocumented numbers.
fn parse_raw_outputs(run: &mut NetworkRun, file: &ResultsFile, tool: &PluginTool) {
    for (task, result) in run.tasks.iter_mut().zip(&file.results) {
        match tool.parse(result.tool_output()) {
            Ok(readings) => {
                task.readings = readings;
                task.state = TaskState::Done;
            }
            Err(error) => {
                task.state = if error.class == "timed_out" {
                    TaskState::TimedOut
                } else {
                    TaskState::Failed
                };
                task.error = Some(error);
            }
        }
    }
}
