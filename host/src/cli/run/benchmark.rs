//! `run` for a benchmark. The benchmark controls its own load, so load flags are rejected.

use std::sync::Arc;

use kperf_runtime::Plugin;

use super::RunArgs;
use crate::{
    benchmark,
    cli::{
        config::{benchmark_access, benchmark_config, labels, thresholds},
        output,
    },
    load::target::TargetChoice,
    output::live::Live,
    plugins::Plugins,
    process::exit::{Exit, Failed, bail_usage},
    run::job::Job,
};

pub(super) fn run(
    args: RunArgs,
    plugin: &Arc<Plugin>,
    mut plugins: Plugins,
    live: &Live,
) -> Result<Exit, Failed> {
    let labels = labels(&args.labels)?;
    if let Some(flag) = args.load.given() {
        bail_usage!(
            "{flag} applies only to load tests; {} is a benchmark, so configure it with --config and --set",
            plugin.info().name
        );
    }
    let file = args.config.as_deref();
    let (config, keys) = benchmark_config(plugin, file, &args.sets, |config| config)?;
    let is_bundled = plugins.is_bundled(plugin);
    let access = benchmark_access(plugin, is_bundled, &keys, &args.grants.grants)?;
    let mut load = args.engine.settings(args.load.user_agent.as_deref())?;
    load.raw = args.output.raw_data;
    let outputs = output::prepare(&args.output, &mut plugins)?;
    let mut target = args.target.choice_for(args.benchmark.dry_run)?;
    if let TargetChoice::Sim(config) = &mut target {
        config.seed_objects.kubevirt = true;
    }
    let limits = thresholds("--threshold", &args.thresholds)?;
    let job = Job {
        labels,
        server: args.server.when()?,
        prometheus: args.prometheus.source()?,
        timeout: args.benchmark.timeout,
        thresholds: [keys.thresholds, limits].concat(),
        outputs,
        ..Job::new(target, access, load, args.engine.seed()?)
    };
    let mut benchmark = args
        .benchmark
        .describe(Arc::clone(plugin), config, file, is_bundled);
    benchmark.validate_only = args.target.is_offline;
    benchmark::run(job, benchmark, plugins, live).map(|finished| finished.exit)
}
