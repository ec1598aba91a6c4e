//! `kperf-host bench NAME`: runs a kperf scenario or any other benchmark, with flags generated from the plugin's
//! schema.
//!
//! A scenario is an ordinary benchmark plugin. This command adds kperf compatibility: the flags, the grants that a
//! built-in scenario receives when it is selected by name, and the result format
//! `{description, loadSpec, result, info}`.

mod args;
mod schema_flags;

use std::{path::PathBuf, time::Duration};

use anyhow::anyhow;
use clap::{Args, FromArgMatches as _};
use kperf_cluster::provisioning::nodepool::KWOK_IMAGE;
use kperf_experiment::Experiment;
use kperf_input::{
    overrides::Override,
    plugins::{Plugins, shorthands, suggest_only},
};
use kperf_plan::{Input, Mode, Resolver, RunRequest, Warning, Workload};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::FailureLimit;
use kperf_run::{
    Invocation,
    earlier_reports::{self, InputLoading},
    output::{
        live_progress::LiveView, run_exporters::ExportTarget, selection::protect_inputs_from,
        sink::Destination,
    },
};
use kperf_runtime::World;
use kperf_workloads::benchmark::{KperfResult, PoolPlacement};

pub(super) use self::args::list_scenarios;
pub use self::{args::BenchArgs, schema_flags::command};
use crate::cli::{
    EngineArgs, LoadArgs,
    experiment_flags::{CommandLine, ExperimentArgs},
    given_flags::GivenFlags,
    node_affinity_flags,
    run_flags::{AllowArgs, CommonArgs},
};

pub fn run(args: &BenchArgs, invocation: &Invocation, live: LiveView) -> Result<Exit, ExitError> {
    let Some(name) = &args.scenario else {
        let error = BenchArgs::missing_scenario_error(&invocation.plugins);
        return Ok(super::usage_errors::print(&error));
    };
    let loading = InputLoading::begin(invocation);
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let manifest = plugins
        .manifest(name)
        .map_err(|error| suggest_only(error, |world| world == World::Benchmark))
        .or_exit(Exit::Plugin)?;
    if manifest.world != World::Benchmark {
        bail_usage!(
            "`{name}` is {}, not a benchmark; available scenarios: {}",
            manifest.world.with_article(),
            invocation.plugins.catalog().scenarios().join(", ")
        );
    }
    let argv = std::iter::once("bench".into()).chain(args.flags.iter().cloned());
    let mut command = command(name, &manifest.summary, &manifest.config_schema);
    let matches = match command.try_get_matches_from_mut(argv) {
        Ok(matches) => matches,
        Err(mut error) => {
            super::flag_hints::add_hints(&mut error, &command, &args.flags);
            return Ok(super::usage_errors::print(&error));
        }
    };
    let warnings: Vec<Warning> = schema_flags::ignored_flags(&matches)
        .map(|flag| Warning::Ignored(format!("--{flag} has no effect on {name}")))
        .collect();
    let mut flags = BenchFlags::from_arg_matches(&matches).or_exit(Exit::Usage)?;
    flags.common.target.treat_empty_kubeconfig_as_in_cluster();
    let overrides = schema_flags::to_overrides(&manifest.config_schema, &matches);
    let request = to_request(invocation, name, &flags, &overrides, &warnings)?;
    if let Some(path) = &flags.result {
        protect_inputs_from("--result", path, &request.protected_files())?;
    }
    if request.mode == Mode::Execute {
        earlier_reports::track_result_file(invocation, flags.result.as_deref());
    }
    let loading = super::experiment_flags::track_request(&request, loading);
    let command_line = CommandLine {
        args: &flags,
        target: |flags| &flags.common.target,
        to_request: &|flags| to_request(invocation, name, flags, &overrides, &warnings),
        matches: Some((&command, &matches)),
    };
    match Experiment::detect(&command_line, &request, flags.experiment.to_request())? {
        Some(_) if flags.result.is_some() => bail_usage!(
            "--result holds the result of one run; export the table of an experiment with --output"
        ),
        Some(experiment) => experiment.run(loading, &live),
        None => run_scenario(request.clone(), &flags, plugins, loading, live),
    }
}

fn to_request(
    invocation: &Invocation,
    name: &str,
    flags: &BenchFlags,
    overrides: &[Override],
    warnings: &[Warning],
) -> Result<RunRequest, ExitError> {
    let input = Input::Plugin {
        name: name.to_owned(),
        config: flags.config.clone(),
    };
    let mut request = flags.common.to_request(
        invocation,
        input,
        &LoadArgs::default(),
        &EngineArgs::defaults(flags.seed)?,
    )?;
    flags.allow.add_to(&mut request);
    request.failure_limit = FailureLimit::Off;
    request.is_kperf_command = true;
    request.given_flags.clone_from(&flags.given.0);
    request.warnings.extend_from_slice(warnings);
    request.parameters.sets.0.extend_from_slice(overrides);
    request.pools = PoolPlacement {
        affinity: node_affinity_flags::to_map(&flags.vc_affinity),
        kwok_image: flags.kwok_image.clone(),
        timeout: flags.nodes_timeout,
        eks: flags.eks,
        removes_eks_tolerations: false,
    };
    Ok(request)
}

fn run_scenario(
    mut request: RunRequest,
    flags: &BenchFlags,
    plugins: Plugins,
    loading: Option<InputLoading>,
    live: LiveView,
) -> Result<Exit, ExitError> {
    // kperf's result format lists every error.
    request.engine.failures = true;
    if let Some(loading) = loading {
        loading.confirm_single_run();
    }
    let warn = &mut |warning: Warning| live.warn(warning);
    let mut plan = Resolver::new(&request, plugins, warn).resolve(None)?;
    if let Workload::Benchmark(benchmark) = &mut plan.workload {
        let result = prepare_kperf_result(flags, &plan.job.outputs, &mut plan.plugins)?;
        plan.job.summary_on_stderr = result.destination.is_stdout();
        benchmark.kperf = Some(result);
    }
    Ok(plan.run(live)?.exit)
}

/// Flags common to all scenarios. They may appear before or after the scenario name.
#[derive(Clone, Debug, Args)]
pub struct BenchFlags {
    #[command(flatten)]
    given: GivenFlags,
    /// Scenario configuration file (YAML or JSON).
    ///
    /// Scenario flags override the file. The host reads the common keys, such as `thresholds`.
    #[arg(long, value_name = "FILE", help_heading = "Input")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub allow: AllowArgs,
    /// File for the result in kperf's format [default: stdout].
    ///
    /// Missing directories are created.
    #[arg(long, value_name = "FILE", help_heading = "Results")]
    pub result: Option<PathBuf>,
    /// Node affinity for kwok, which simulates the virtual nodes: run it on nodes with one of these labels. Unlike in
    /// kperf, there is no default. Repeatable.
    #[arg(
        long,
        value_name = "KEY=VALUE[,VALUE]",
        value_parser = node_affinity_flags::parse_key_values,
        help_heading = "Virtual nodes",
        hide_short_help = true
    )]
    pub vc_affinity: Vec<(String, Vec<String>)>,
    /// Container image for kwok.
    #[arg(
        long,
        value_name = "IMAGE",
        default_value = KWOK_IMAGE,
        help_heading = "Virtual nodes",
        hide_short_help = true
    )]
    pub kwok_image: String,
    /// Maximum time to wait for the virtual nodes to become ready.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "30m",
        value_parser = super::parse_seconds_or_duration,
        help_heading = "Virtual nodes",
        hide_short_help = true
    )]
    pub nodes_timeout: Duration,
    /// Give virtual nodes an EKS provider ID, so that EKS does not remove them.
    #[arg(long, hide = true)]
    pub eks: bool,
    /// Random seed [default: random, printed in the summary].
    #[arg(
        long,
        value_name = "N",
        help_heading = "Engine",
        hide_short_help = true
    )]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub experiment: ExperimentArgs,
}

fn prepare_kperf_result(
    flags: &BenchFlags,
    outputs: &[ExportTarget],
    plugins: &mut Plugins,
) -> Result<KperfResult, ExitError> {
    let destination = flags
        .result
        .clone()
        .map_or(Destination::Stdout, Destination::File);
    if destination.is_stdout()
        && let Some(output) = outputs.iter().find(|output| output.destination.is_stdout())
    {
        bail_usage!(
            "{}: stdout is already used for the result in kperf's format; write the output to a file (--output NAME=FILE), or the result (--result FILE)",
            kperf_text::flag("--output", &output.name)
        );
    }
    destination
        .check()
        .map_err(|failure| anyhow!("--result: {}", failure.message))
        .or_exit(Exit::Usage)?;
    Ok(KperfResult {
        exporter: plugins
            .load(shorthands::KPERF_RESULT)
            .or_exit(Exit::Plugin)?,
        destination,
        node_affinity: node_affinity_flags::to_map(&flags.common.placement.rg_affinity),
        raw_data: flags.common.output.raw_data,
    })
}
