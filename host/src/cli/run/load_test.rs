//! `run` for a load test.

use anyhow::{anyhow, bail};

use super::RunArgs;
use crate::{
    cli::{
        output_flags,
        plugin_config::{parse_labels, parse_load_thresholds},
    },
    input::profile::{ClientCount, Profile},
    load_driver::{phases::PreparedPhase, required_grants},
    output::live_progress::LiveView,
    plugins::Plugins,
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::{
        self, PlannedLoad,
        prepared_run::{self, Job},
    },
};

/// Runs a load test. In a replay (`is_replay`), the generator schedules its own requests and runs until it has none
/// left.
pub(super) fn run(
    args: RunArgs,
    mut profile: Profile,
    is_replay: bool,
    mut plugins: Plugins,
    mut live: LiveView,
) -> Result<Exit, ExitError> {
    let labels = parse_labels(&args.labels)?;
    if let Some(flag) = args.benchmark.benchmark_only_flag() {
        return Err(anyhow!(
            "{flag} applies only to benchmarks, not to load tests"
        ))
        .or_exit(Exit::Usage);
    }
    let source_file = args.profile.as_deref().or(args.config.as_deref());
    profile.files = Some(args.benchmark.file_access(source_file, true));
    if args.benchmark.files.is_some() || args.benchmark.input_file.is_some() {
        register_credentials(&args);
    }
    profile.config_file.clone_from(&args.config);
    profile.flags = args.load.to_spec();
    profile.scope.namespace.clone_from(&args.scope.namespace);
    if is_replay {
        if args.load.rate.is_some() {
            return Err(rate_not_supported_error(&args, &mut plugins)).or_exit(Exit::Usage);
        }
        // A watch occupies its client for minutes, and servers allow about 100 concurrent streams per connection.
        if *profile.flags.client.get_or_insert(ClientCount::Fixed(1000)) != ClientCount::Auto {
            profile.flags.conns.get_or_insert(10);
        }
    }
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    let (mut job, mut specs) = prepared_run::from_profile(
        &profile,
        args.engine
            .to_engine_config(args.load.user_agent.as_deref())?,
        args.engine.seed()?,
        args.target.choice_for(args.benchmark.dry_run)?,
        &mut plugins,
        &live,
    )?;
    if is_replay && args.load.total.is_none() && args.load.duration.is_none() {
        for spec in &mut specs {
            spec.config.total = None;
        }
    }
    job.thresholds
        .extend(parse_load_thresholds(&args.thresholds)?);
    job.prometheus = args.prometheus.source(&mut plugins)?;
    check_thresholds(&job, &specs).or_exit(Exit::Usage)?;
    args.grants.add_to(&mut job.access.policy);
    job.setup.set_pod_security(&job.access.policy)?;
    required_grants::warn_about_pod_access(&specs, &job.access);
    job.labels = labels;
    job.server = args.server.scrape_schedule()?;
    args.load.configure_dashboard(&mut live, &mut job.server);
    job.outputs = outputs;
    job.load.raw = args.output.raw_data;
    job.timeout = args.benchmark.timeout;
    job.cleanup = args.benchmark.cleanup_options();
    job.deletes_load_objects |= args.cleanup;
    warn_about_unused_namespace(&profile, &specs, &live);
    if args.benchmark.dry_run {
        // Without `--sim`, the load is intended for a real cluster, so its grants must be checked.
        job.access.targets_simulator = args.target.sim.is_some();
        let mut generators = specs.iter().flat_map(|phase| &phase.generators);
        if args.target.is_offline && generators.any(|generator| !generator.is_builtin) {
            // `validate` has no `--grant`; the command line of `run` may add the grants.
            if let Err(missing) = required_grants::check_grants(&specs, &job.access) {
                live.warn(missing.to_string());
            }
            job.access.targets_simulator = true;
        }
        run::validate_load(&job, &specs)?;
        if !args.target.is_offline {
            run::preview_load(&job, &specs)?;
        }
        live.print_message("dry run: the load is valid and was not started");
        return Ok(Exit::Success);
    }
    run::run_load(job, &specs, live)
}

fn warn_about_unused_namespace(profile: &Profile, phases: &[PreparedPhase], live: &LiveView) {
    // A third-party generator may read the label `namespace`.
    let mut generators = phases.iter().flat_map(|phase| &phase.generators);
    if profile.scope.namespace.is_some()
        && !profile.uses_namespace()
        && generators.all(|generator| generator.is_builtin)
    {
        live.warn("--namespace does not affect the requests of this load; write `$namespace` where they name a namespace");
    }
}

/// Builds the error for `--rate` on a generator that schedules its own requests, with a hint on how to change its pace.
fn rate_not_supported_error(args: &RunArgs, plugins: &mut Plugins) -> anyhow::Error {
    let name = args.plugin.as_deref().unwrap_or_default();
    let plugin = plugins.load(name);
    let has_speed = plugin
        .is_ok_and(|plugin| plugin.manifest().config_schema["properties"]["speed"].is_object());
    let hint = if has_speed {
        "use --speed instead, for example --speed 0.1 for a tenth of the speed".to_owned()
    } else {
        format!("see `kperf-host plugin inspect {name}` for its settings")
    };
    anyhow!("--rate is not supported: plugin {name} schedules its own requests; {hint}")
}

/// Registers the run's credentials before the first plugin is opened. Plugins may read files immediately, and files
/// that contain credentials must be withheld from them. Errors are reported later, when the credentials are used.
pub(super) fn register_credentials(args: &RunArgs) {
    let target = args.target.choice();
    target.and_then(|target| target.read_credentials()).ok();
    let prometheus = args.prometheus.access();
    prometheus.and_then(|access| access.authorization().ok());
}

/// Rejects thresholds on metrics that the run will not measure, before any load is sent.
fn check_thresholds(job: &Job, phases: &[PreparedPhase]) -> anyhow::Result<()> {
    if let Some(source) = &job.prometheus
        && source.queries.queries.is_empty()
    {
        bail!(
            "--prometheus requires --queries FILE for a load test; only benchmarks have their own queries"
        );
    }
    let load = PlannedLoad {
        deadline: job.load.deadline,
        interval: job.load.interval,
        has_queries: job.prometheus.is_some(),
        ..PlannedLoad::new(phases)
    };
    load.check_thresholds(&job.thresholds)
}
