//! `kperf-host bench NAME`: runs a kperf scenario or any other benchmark, with flags generated from the plugin's
//! schema.
//!
//! A scenario is an ordinary benchmark plugin. This command adds kperf compatibility: the flags, the grants that a
//! built-in scenario receives when it is selected by name, and the result format
//! `{description, loadSpec, result, info}`.

mod args;
mod schema_flags;

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::anyhow;
use clap::{ArgMatches, Args, FromArgMatches as _};
use kperf_cluster::provisioning::nodepool::KWOK_IMAGE;
use kperf_runtime::{Plugin, World};

pub use self::{args::BenchArgs, schema_flags::command};
pub use crate::plugins::catalog::scenarios;
use crate::{
    benchmark::{self, Benchmark, KperfResult, PoolPlacement},
    cli::{
        EngineArgs, TargetArgs,
        benchmark_flags::BenchmarkArgs,
        grant_flags::GrantArgs,
        node_affinity_flags,
        output_flags::{self, OutputArgs},
        plugin_config,
        prometheus_flags::PrometheusArgs,
        runner_placement_flags::{self, RunnersArgs},
        server_metrics_flags::ServerArgs,
    },
    input::benchmark_file::{self, BenchmarkFile},
    input::overrides::Overrides,
    output::{live_progress::LiveView, run_exporters::ExportTarget, sink::Destination},
    plugins::{Plugins, shorthands, suggest_only},
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    run::prepared_run::Job,
};

pub fn run(args: &BenchArgs, live: &LiveView) -> Result<Exit, ExitError> {
    let name = &args.scenario;
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let manifest = plugins
        .manifest(name)
        .map_err(|error| suggest_only(error, |world| world == World::Benchmark))
        .or_exit(Exit::Plugin)?;
    if manifest.world != World::Benchmark {
        bail_usage!(
            "`{name}` is {}, not a benchmark; available scenarios: {}",
            manifest.world.with_article(),
            scenarios().join(", ")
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
    for flag in schema_flags::ignored_flags(&matches) {
        live.warn(format_args!("--{flag} has no effect on {name}"));
    }
    let plugin = plugins.load_argument(name).or_exit(Exit::Plugin)?;
    run_scenario(&plugin, &matches, plugins, live)
}

fn run_scenario(
    plugin: &Arc<Plugin>,
    matches: &ArgMatches,
    mut plugins: Plugins,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let mut common = BenchFlags::from_arg_matches(matches).or_exit(Exit::Usage)?;
    common.target.treat_empty_kubeconfig_as_in_cluster();
    let file = common.config.as_deref();
    let mut overrides = Overrides::parse(&common.sets).or_exit(Exit::Usage)?;
    overrides
        .0
        .extend(schema_flags::to_overrides(plugin, matches));
    let is_builtin = plugins.is_builtin(plugin);
    let files = common.benchmark.file_access(file, is_builtin);
    let BenchmarkFile {
        config,
        common: keys,
    } = benchmark_file::read(plugin, file, &overrides, &files)?;
    let access = plugin_config::benchmark_access(plugin, is_builtin, &keys, &common.grants)?;
    let outputs = output_flags::prepare(&common.output, &mut plugins)?;
    let kperf = prepare_kperf_result(&common, &outputs, &mut plugins)?;
    let runners = common.runners.placement(&common.target)?;
    let engine = EngineArgs::defaults(common.seed)?;
    let mut load = engine.to_engine_config(None)?;
    // kperf's result format lists every error.
    load.failures = true;
    load.raw = common.output.raw_data;
    let target =
        runner_placement_flags::target(runners.as_ref(), &common.target, common.benchmark.dry_run)?;
    let flag_thresholds = plugin_config::parse_thresholds("--threshold", &common.thresholds)?;
    let job = Job {
        labels: plugin_config::parse_labels(&common.labels)?,
        server: common.server.scrape_schedule()?,
        prometheus: common.prometheus.source(&mut plugins)?,
        timeout: common.benchmark.timeout,
        thresholds: [keys.thresholds, flag_thresholds].concat(),
        summary_on_stderr: kperf.destination.is_stdout(),
        outputs,
        ..Job::new(target.with_simulator_addons(), access, load, engine.seed()?)
    };
    let benchmark = Benchmark {
        pools: PoolPlacement {
            affinity: node_affinity_flags::to_map(&common.vc_affinity),
            kwok_image: common.kwok_image.clone(),
            timeout: common.nodes_timeout,
            eks: common.eks,
        },
        runners,
        kperf: Some(kperf),
        ..common
            .benchmark
            .to_benchmark(Arc::clone(plugin), config, file, is_builtin)
    };
    benchmark::run(job, benchmark, plugins, live).map(|finished| finished.exit)
}

/// Flags common to all scenarios. They may appear before or after the scenario name.
#[derive(Clone, Debug, Args)]
pub struct BenchFlags {
    /// Scenario configuration file (YAML or JSON).
    ///
    /// Scenario flags override the file. The top-level keys `thresholds` and `grants` are read by the host.
    #[arg(long, value_name = "FILE", help_heading = "Input")]
    pub config: Option<PathBuf>,
    /// Set a configuration key, like a scenario flag. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = "Input")]
    pub sets: Vec<String>,
    #[command(flatten)]
    pub target: TargetArgs,
    /// Pass/fail threshold, such as 'response p99 < 1s'.
    ///
    /// Thresholds determine the exit code. The syntax is METRIC [QUANTILE] OP LIMIT. Repeatable.
    #[arg(
        long = "threshold",
        value_name = "EXPRESSION",
        help_heading = "Results"
    )]
    pub thresholds: Vec<String>,
    /// File for the result in kperf's format [default: stdout].
    ///
    /// Missing directories are created.
    #[arg(long, value_name = "FILE", help_heading = "Results")]
    pub result: Option<PathBuf>,
    #[command(flatten)]
    pub output: OutputArgs,
    /// Label to record in the report. Repeatable.
    #[arg(long = "label", value_name = "KEY=VALUE", help_heading = "Results")]
    pub labels: Vec<String>,
    #[command(flatten)]
    pub benchmark: BenchmarkArgs,
    #[command(flatten)]
    pub runners: RunnersArgs,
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
    pub server: ServerArgs,
    #[command(flatten)]
    pub prometheus: PrometheusArgs,
    #[command(flatten)]
    pub grants: GrantArgs,
}

fn prepare_kperf_result(
    common: &BenchFlags,
    outputs: &[ExportTarget],
    plugins: &mut Plugins,
) -> Result<KperfResult, ExitError> {
    let destination = common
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
        node_affinity: node_affinity_flags::to_map(&common.runners.rg_affinity),
        raw_data: common.output.raw_data,
    })
}
