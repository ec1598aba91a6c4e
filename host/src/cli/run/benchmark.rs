//! `run` for a benchmark. The benchmark controls its own load, so load flags are rejected.

use std::sync::Arc;

use kperf_runtime::Plugin;

use super::RunArgs;
use crate::{
    benchmark,
    cli::{
        output_flags,
        plugin_config::{benchmark_access, parse_labels, parse_thresholds},
    },
    input::benchmark_file::{self, BenchmarkFile},
    input::overrides::Overrides,
    load_driver::setup::Setup,
    output::live_progress::LiveView,
    plugins::Plugins,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    run::prepared_run::Job,
};

pub(super) fn run(
    args: RunArgs,
    plugin: &Arc<Plugin>,
    mut plugins: Plugins,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let labels = parse_labels(&args.labels)?;
    let expect = (!args.expect.is_empty()).then_some("--expect");
    if let Some(flag) = args.load.first_set_flag().or(expect) {
        bail_usage!(
            "{flag} applies only to load tests; {} is a benchmark, so configure it with --config and --set",
            plugin.manifest().name
        );
    }
    let file = args.config.as_deref();
    let overrides = Overrides::parse(&args.sets).or_exit(Exit::Usage)?;
    let is_builtin = plugins.is_builtin(plugin);
    let files = args.benchmark.file_access(file, is_builtin);
    let BenchmarkFile {
        config,
        common: keys,
    } = benchmark_file::read(plugin, file, &overrides, &files)?;
    let access = benchmark_access(plugin, is_builtin, &keys, &args.grants)?;
    let mut load = args
        .engine
        .to_engine_config(args.load.user_agent.as_deref())?;
    load.raw = args.output.raw_data;
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    let target = args
        .target
        .choice_for(args.benchmark.dry_run)?
        .with_simulator_addons();
    let flag_thresholds = parse_thresholds("--threshold", &args.thresholds)?;
    let job = Job {
        labels,
        setup: Setup::in_namespace(args.scope.namespace.clone()),
        deletes_load_objects: args.cleanup,
        server: args.server.scrape_schedule()?,
        prometheus: args.prometheus.source(&mut plugins)?,
        timeout: args.benchmark.timeout,
        thresholds: [keys.thresholds, flag_thresholds].concat(),
        summary_on_stderr: args.summary_on_stderr,
        outputs,
        ..Job::new(target, access, load, args.engine.seed()?)
    };
    let mut benchmark = args
        .benchmark
        .to_benchmark(Arc::clone(plugin), config, file, is_builtin);
    benchmark.validate_only = args.target.is_offline;
    benchmark::run(job, benchmark, plugins, live).map(|finished| finished.exit)
}
