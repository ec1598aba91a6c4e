//! `kperf-host bench NAME`: runs a kperf scenario or any other benchmark, with flags generated from the plugin's
//! schema.
//!
//! A scenario is an ordinary benchmark plugin. This command adds kperf compatibility: the flags, the grants that a
//! built-in scenario receives when it is selected by name, and the result format
//! `{description, loadSpec, result, info}`.

mod args;
mod flags;

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::anyhow;
use clap::{ArgMatches, Args, Command, FromArgMatches as _};
use kperf_cluster::virtual_nodes::nodepool::KWOK_IMAGE;
use kperf_runtime::{Plugin, World};

pub use self::{args::BenchArgs, flags::command};
use crate::{
    benchmark::{self, Benchmark, KperfResult, PoolPlacement},
    cli::{
        EngineArgs, TargetArgs, affinity,
        benchmark::BenchmarkArgs,
        config,
        grants::GrantArgs,
        output::{self, OutputArgs},
        prometheus::PrometheusArgs,
        runners::{self, RunnersArgs},
        server::ServerArgs,
    },
    output::{export::ExportTarget, live::Live, sink::Destination},
    plugins::Plugins,
    process::exit::{Exit, Failed, OrExit as _, bail_usage},
    run::job::Job,
};

pub fn run(args: &BenchArgs, live: &Live) -> Result<Exit, Failed> {
    let name = &args.scenario;
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let plugin = plugins.load_argument(name).or_exit(Exit::Plugin)?;
    if plugin.world() != World::Benchmark {
        bail_usage!(
            "`{name}` is {}, not a benchmark; available scenarios: {}",
            plugin.world().in_words(),
            SCENARIOS.join(", ")
        );
    }
    let info = plugin.info();
    let words = std::iter::once("bench".into()).chain(args.flags.iter().cloned());
    let command = command(name, &info.summary, &info.config_schema);
    let matches = match command.try_get_matches_from(words) {
        Ok(matches) => matches,
        Err(error) => return Ok(super::usage::print(&error)),
    };
    for flag in flags::without_effect(&matches) {
        live.warn(format_args!("--{flag} has no effect on {name}"));
    }
    scenario(&plugin, &matches, plugins, live)
}

fn scenario(
    plugin: &Arc<Plugin>,
    matches: &ArgMatches,
    mut plugins: Plugins,
    live: &Live,
) -> Result<Exit, Failed> {
    let mut common = BenchFlags::from_arg_matches(matches).or_exit(Exit::Usage)?;
    common.target.empty_kubeconfig_is_in_cluster();
    let file = common.config.as_deref();
    let (config, keys) = config::benchmark_config(plugin, file, &common.sets, |config| {
        flags::on_top(plugin, config, matches)
    })?;
    let is_bundled = plugins.is_bundled(plugin);
    let access = config::benchmark_access(plugin, is_bundled, &keys, &common.grants.grants)?;
    let outputs = output::prepare(&common.output, &mut plugins)?;
    let kperf = kperf_result(&common, &outputs, &mut plugins)?;
    let runners = common.runners.placement(&common.target)?;
    let engine = engine(common.seed)?;
    let mut load = engine.settings(None)?;
    // kperf's result format lists every error.
    load.failures = true;
    load.raw = common.output.raw_data;
    let target = runners::target(runners.as_ref(), &common.target, common.benchmark.dry_run)?;
    let limits = config::thresholds("--threshold", &common.thresholds)?;
    let job = Job {
        labels: config::labels(&common.labels)?,
        server: common.server.when()?,
        prometheus: common.prometheus.source()?,
        timeout: common.benchmark.timeout,
        thresholds: [keys.thresholds, limits].concat(),
        summary_on_stderr: kperf.destination.is_stdout(),
        outputs,
        ..Job::new(target, access, load, engine.seed()?)
    };
    let benchmark = Benchmark {
        pools: PoolPlacement {
            affinity: affinity::of(&common.vc_affinity),
            kwok_image: common.kwok_image.clone(),
            timeout: common.nodes_timeout,
            eks: common.eks,
        },
        runners,
        kperf: Some(kperf),
        ..common
            .benchmark
            .describe(Arc::clone(plugin), config, file, is_bundled)
    };
    benchmark::run(job, benchmark, plugins, live).map(|finished| finished.exit)
}

/// kperf's scenarios. All are built in.
pub const SCENARIOS: [&str; 9] = [
    "node10_job1_pod100",
    "node10_job1_pod1k",
    "node100_job1_pod3k",
    "node100_job10_pod10k",
    "node100_pod10k",
    "list_configmaps",
    "cilium_cr_list",
    "read_update",
    "timeseries_replay",
];

/// Flags common to all scenarios. They may appear before or after the scenario name.
#[derive(Clone, Debug, Args)]
pub struct BenchFlags {
    /// File to write the kperf-format result to; missing directories are created [default: stdout].
    #[arg(long, value_name = "FILE")]
    pub result: Option<PathBuf>,
    /// Node affinity for kwok, which simulates the virtual nodes: run it on nodes with one of these labels. Unlike in
    /// kperf, there is no default. Repeatable.
    #[arg(long, value_name = "KEY=VALUE[,VALUE]", value_parser = affinity::key_values)]
    pub vc_affinity: Vec<(String, Vec<String>)>,
    /// Container image for kwok.
    #[arg(long, value_name = "IMAGE", default_value = KWOK_IMAGE)]
    pub kwok_image: String,
    /// Maximum time to wait for the virtual nodes to become ready.
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = super::seconds_or_duration)]
    pub nodes_timeout: Duration,
    #[command(flatten)]
    pub runners: RunnersArgs,
    /// Give virtual nodes an EKS provider ID, so that EKS does not remove them.
    #[arg(long, hide = true)]
    pub eks: bool,
    /// Scenario configuration file (YAML or JSON); scenario flags override it. The top-level keys `thresholds` and
    /// `grants` are read by the host.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Set a configuration key, like a scenario flag. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub sets: Vec<String>,
    /// Label to record in the report. Repeatable.
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<String>,
    /// Pass/fail threshold that determines the exit code: METRIC [QUANTILE] OP LIMIT. Repeatable.
    #[arg(long = "threshold", value_name = "EXPRESSION")]
    pub thresholds: Vec<String>,
    /// Random seed [default: random, printed in the summary].
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub grants: GrantArgs,
    #[command(flatten)]
    pub benchmark: BenchmarkArgs,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub prometheus: PrometheusArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

fn kperf_result(
    common: &BenchFlags,
    outputs: &[ExportTarget],
    plugins: &mut Plugins,
) -> Result<KperfResult, Failed> {
    let destination = common
        .result
        .clone()
        .map_or(Destination::Stdout, Destination::File);
    if destination.is_stdout()
        && let Some(output) = outputs.iter().find(|output| output.destination.is_stdout())
    {
        bail_usage!(
            "{}: stdout is already used for the kperf result; write the output to a file (NAME=FILE) or use --result FILE",
            kperf_text::flag("--output", &output.name)
        );
    }
    destination
        .check()
        .map_err(|failure| anyhow!("--result: {}", failure.message))
        .or_exit(Exit::Usage)?;
    Ok(KperfResult {
        exporter: plugins.load("kperf_json").or_exit(Exit::Plugin)?,
        destination,
        node_affinity: affinity::of(&common.runners.rg_affinity),
        raw_data: common.output.raw_data,
    })
}

/// Returns the default engine flags. `bench` does not expose them, because the scenario controls the load.
fn engine(seed: Option<u64>) -> Result<EngineArgs, Failed> {
    let matches = EngineArgs::augment_args(Command::new("engine"))
        .try_get_matches_from(["engine"])
        .or_exit(Exit::Failure)?;
    let mut engine = EngineArgs::from_arg_matches(&matches).or_exit(Exit::Failure)?;
    engine.seed = seed;
    Ok(engine)
}
