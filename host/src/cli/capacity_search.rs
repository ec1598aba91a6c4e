//! `kperf-host search`: finds the capacity of a server. The built-in `search` benchmark performs the search; this
//! module only configures it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use clap::Args;
use kperf_runtime::{Plugin, World};
use kperf_text::file::{self, Kind};
use serde_json::{Value, json};

use crate::{
    benchmark::{self, Benchmark},
    cli::{
        EngineArgs, LoadArgs, TargetArgs,
        grant_flags::GrantArgs,
        misplaced_arguments,
        namespace_flag::NamespaceArgs,
        output_flags::{self, OutputArgs},
        plugin_config::{
            apply_sets, benchmark_access, generator_defaults, parse_labels, parse_thresholds,
            read_config,
        },
        runner_placement_flags::{self, RunnersArgs},
        server_metrics_flags::ServerArgs,
    },
    input::{
        benchmark_file::{self, BenchmarkFile},
        common_keys::CommonKeys,
        overrides::Overrides,
        profile::{self, ClientCount, Profile},
        units::{parse_percent, parse_rate},
    },
    load_driver::{kind_discovery, object_hints, phases::PreparedPhase, setup::Setup},
    output::live_progress::LiveView,
    plugins::{Plugins, file_access::FileAccess, shorthands, suggest_only},
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    run::{
        PlannedLoad,
        prepared_run::{self, Job},
    },
    run_id,
};

pub fn run(args: &SearchArgs, live: &LiveView) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::new()
        .or_exit(Exit::Failure)?
        .sending_load(!args.dry_run);
    let search = plugins.load(shorthands::SEARCH).or_exit(Exit::Plugin)?;
    args.check_load_flags().or_exit(Exit::Usage)?;
    let operator = args.read_operator_file(&mut plugins)?;
    let (config, setup) = args.search_config(operator.as_ref(), &mut plugins, live)?;
    let config = search.resolve_config(Some(config)).or_exit(Exit::Usage)?;
    let runners = args.runners_at.placement(&args.target)?;
    if args.runners > 1 && runners.is_none() {
        bail_usage!("--runners requires --local or --runner-image");
    }
    let grants = &args.grants;
    let access = match &operator {
        Some(file) => benchmark_access(&file.plugin, true, &file.keys, grants)?,
        None => benchmark_access(&search, true, &CommonKeys::default(), grants)?,
    };
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    let target = runner_placement_flags::target(runners.as_ref(), &args.target, args.dry_run)?;
    let load = args
        .engine
        .to_engine_config(args.load.user_agent.as_deref())?;
    let max_step_duration = if args.grow.is_some() {
        MAX_GROWTH_STEP_DURATION
    } else {
        MAX_STEP_DURATION
    };
    let job = Job {
        labels: parse_labels(&args.labels)?,
        setup,
        server: args.server.scrape_schedule()?,
        timeout: args.timeout.map(|timeout| timeout + max_step_duration),
        outputs,
        ..Job::new(target, access, load, args.engine.seed()?)
    };
    let files = FileAccess::new(None, args.file.as_deref().or(args.config.as_deref()), true);
    let benchmark = Benchmark {
        config_file: operator.and(args.file.clone()),
        dry_run: args.dry_run,
        runners,
        ..Benchmark::new(search, config, files, true)
    };
    benchmark::run(job, benchmark, plugins, live).map(|finished| finished.exit)
}

/// Upper bound on the duration of a step, including its warm-up and cleanup.
const MAX_STEP_DURATION: Duration = Duration::from_secs(300);
/// The same bound with `--grow`, where virtual nodes have 30 minutes to become ready.
const MAX_GROWTH_STEP_DURATION: Duration = Duration::from_secs(2100);

// Hide the load flags that `search` rejects.
#[derive(Debug, Args)]
#[command(mut_args(|arg| {
    let is_rejected = ["total", "duration", "live"].contains(&arg.get_id().as_str());
    if is_rejected { arg.hide(true) } else { arg }
}))]
#[command(after_long_help = "\
The rate (with --grow, the number of objects, nodes or watchers) doubles while all thresholds pass, and the search \
then narrows the range. A step lasts 5 s, or up to 60 s if the thresholds require it: long enough to collect ten \
samples above the highest percentile in a threshold, and at least twice the latency that a threshold allows. A step \
also fails if a backlog builds up, even if all thresholds still pass. A failed rate is retried before it becomes the \
upper bound. Clients scale with the rate unless --client is a number.

The exit code is 3 if the result is inconclusive: the thresholds pass at every rate or at none, the load generator \
was saturated, or the search timed out before finding the highest rate to within 10 %.

Examples:
  # Find the capacity of a simulator that serves 300 requests per second.
  # On a busy machine, the load generator may saturate first (exit code 3).
  kperf-host search --plugin stale_get --set name=node-1 --sim \\
    --sim-faults capacity=300 --threshold 'response p90 < 100ms' --step 2s \\
    --precision 10
  # Find the highest request rate within your SLOs, in the current context
  kperf-host search examples/search/lists.yaml --from 10 \\
    --threshold 'response p99 < 1s' --threshold 'errors ratio < 0.1%'
  # Find the highest pod creation rate
  kperf-host search examples/search/pod.yaml --threshold 'pod_startup p99 < 5s'
  # Find the highest number of ready pods, and of virtual nodes
  kperf-host search --grow examples/search/pod.yaml --condition Ready
  kperf-host search examples/search/lists.yaml --rate 50 --grow nodes")]
pub struct SearchArgs {
    /// Load profile, pod manifest or operator file that defines the load.
    ///
    /// A load profile with one spec, whose rate is overridden. With a pod manifest or an operator file, the search
    /// finds the highest creation rate.
    #[arg(value_name = "FILE", required_unless_present_any = ["plugin", "grow"])]
    pub file: Option<PathBuf>,
    /// Threshold that each step must pass, as for `run`.
    ///
    /// Applies in addition to the profile's thresholds [default: `response p99 < 1s` and `errors ratio < 0.1%`; with
    /// `steps`, also `workflow_error_ratio < 0.1%`; for pods, `pod_startup p99 < 5s`; for operators,
    /// `create_to_ready p99 < 5s`]. Repeatable.
    #[arg(long = "threshold", value_name = "EXPRESSION", help_heading = "Search")]
    pub thresholds: Vec<String>,
    /// Starting rate or count.
    ///
    /// The rate is in requests or objects per second; with --grow, this is the starting count.
    #[arg(long, value_name = "PER_SECOND", default_value_t = 100.0, value_parser = parse_rate, help_heading = "Search")]
    pub from: f64,
    /// Highest rate or count to try.
    #[arg(
        long,
        value_name = "PER_SECOND",
        default_value_t = 100_000.0,
        value_parser = parse_rate,
        help_heading = "Search"
    )]
    pub to: f64,
    /// Required precision of the result, in per cent.
    #[arg(long, value_name = "PERCENT", default_value_t = 3.0, value_parser = parse_percent, help_heading = "Search")]
    pub precision: f64,
    /// Minimum duration of a step.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "5s",
        value_parser = super::parse_seconds_or_duration,
        help_heading = "Search"
    )]
    pub step: Duration,
    /// Maximum duration of the search.
    ///
    /// A step starts only if it is expected to finish in time.
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration, help_heading = "Search")]
    pub timeout: Option<Duration>,
    /// Search for the highest count of nodes, watchers or objects.
    ///
    /// Replaces the search for the highest rate. WHAT is `nodes` (virtual nodes), `watchers` (of all pods), or the
    /// manifest of any object, of which more and more copies are created. The load runs at a constant --rate meanwhile.
    #[arg(long, value_name = "WHAT", help_heading = "Search")]
    pub grow: Option<PathBuf>,
    /// Status condition that each copy must reach, such as Ready.
    #[arg(
        long,
        value_name = "TYPE",
        requires = "grow",
        help_heading = "Search",
        hide_short_help = true
    )]
    pub condition: Option<String>,
    /// Print the plan without running it.
    #[arg(long, help_heading = "Search")]
    pub dry_run: bool,
    /// Generator that produces the requests (see `plugin list`).
    ///
    /// A path or the name of a built-in plugin.
    #[arg(
        long,
        value_name = "PLUGIN",
        conflicts_with = "file",
        help_heading = "Input"
    )]
    pub plugin: Option<String>,
    /// Set a key of the plugin's configuration or of an operator file. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = "Input")]
    pub sets: Vec<String>,
    /// Plugin configuration file (YAML or JSON); --set overrides it.
    #[arg(long, value_name = "FILE", requires = "plugin", help_heading = "Input")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub load: LoadArgs,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub scope: NamespaceArgs,
    #[command(flatten)]
    pub output: OutputArgs,
    /// Label to record in the report. Repeatable.
    #[arg(long = "label", value_name = "KEY=VALUE", help_heading = "Results")]
    pub labels: Vec<String>,
    /// Number of runners that share the load.
    ///
    /// Requires --local or --runner-image.
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=10_000),
        help_heading = "Runners"
    )]
    pub runners: u32,
    #[command(flatten)]
    pub runners_at: RunnersArgs,
    #[command(flatten)]
    pub engine: EngineArgs,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub grants: GrantArgs,
}

/// The workload that a search runs at increasing rates.
enum SearchWorkload {
    /// A load profile as JSON, without its set-up, which the host applies once before the search.
    Requests(Value, Setup),
    /// A pod manifest.
    Pods(Value),
    /// The content of an operator file.
    Operator(Value),
}

/// An operator file. Its steps need the grants of the `operator` plugin, which also has the file's schema.
struct OperatorFile {
    plugin: Arc<Plugin>,
    config: Value,
    keys: CommonKeys,
}

impl SearchArgs {
    /// Rejects load flags for values that the search controls.
    fn check_load_flags(&self) -> anyhow::Result<()> {
        let load = &self.load;
        ensure!(
            load.rate.is_none() || self.grow.is_some(),
            "--rate is supported only with --grow: the search varies the rate; use --from and --to to set its range"
        );
        ensure!(
            load.total.is_none(),
            "--total is not supported: each step sends enough requests to evaluate the thresholds; use --step to set the minimum step duration"
        );
        ensure!(
            load.duration.is_none(),
            "--duration is not supported: use --step for the minimum step duration, or --timeout to limit the whole search"
        );
        ensure!(
            !load.live,
            "--live is not supported: a search prints one line per step; use `kperf-host run --live --rate N` to watch a single rate"
        );
        Ok(())
    }

    /// Returns `None` if FILE is not an operator file.
    fn read_operator_file(&self, plugins: &mut Plugins) -> Result<Option<OperatorFile>, ExitError> {
        // A pipe can be read only once.
        let is_operator_file = |path: &&Path| {
            path.is_file() && read_config(path).is_ok_and(|file| file.get("operator").is_some())
        };
        let Some(path) = self.file.as_deref().filter(is_operator_file) else {
            if self.plugin.is_none() && !self.sets.is_empty() {
                bail_usage!("--set requires --plugin or an operator file");
            }
            return Ok(None);
        };
        let unsupported = [
            self.load.first_set_flag(),
            self.grow.as_ref().map(|_| "--grow"),
            (self.runners > 1).then_some("--runners"),
        ];
        if let Some(flag) = unsupported.into_iter().flatten().next() {
            bail_usage!(
                "{flag} does not apply to an operator file: the search varies the rate at which this process creates the objects"
            );
        }
        let plugin = plugins
            .load(shorthands::SEARCH_OPERATOR)
            .or_exit(Exit::Plugin)?;
        let overrides = Overrides::parse(&self.sets).or_exit(Exit::Usage)?;
        let files = FileAccess::new(None, Some(path), true);
        let BenchmarkFile {
            config,
            common: keys,
        } = benchmark_file::read(&plugin, Some(path), &overrides, &files)?;
        Ok(Some(OperatorFile {
            plugin,
            config,
            keys,
        }))
    }

    /// Builds the configuration of the `search` plugin, and the set-up of its load.
    fn search_config(
        &self,
        operator: Option<&OperatorFile>,
        plugins: &mut Plugins,
        live: &LiveView,
    ) -> Result<(Value, Setup), ExitError> {
        // Report invalid thresholds before loading any file or plugin.
        parse_thresholds("--threshold", &self.thresholds)?;
        let (workload, mut expressions) = if let Some(file) = operator {
            let thresholds = file.keys.thresholds.iter();
            let expressions = thresholds.map(|threshold| threshold.expression().to_owned());
            (
                Some(SearchWorkload::Operator(file.config.clone())),
                expressions.collect(),
            )
        } else if self.file.is_none() && self.plugin.is_none() {
            if let Some(flag) = self.load.first_set_flag() {
                bail_usage!(
                    "{flag} requires a load: specify a load profile, or a generator with --plugin"
                );
            }
            (None, Vec::new())
        } else {
            let (workload, expressions) = self.load_workload(plugins, live)?;
            (Some(workload), expressions)
        };
        expressions.extend(self.thresholds.iter().cloned());
        let mut config = json!({
            "limits": expressions, "from": self.from, "to": self.to, "precision": self.precision / 100.0,
            "stepSeconds": self.step.as_secs().max(1), "runners": self.runners,
            "clients": self.load.client.and_then(ClientCount::fixed),
            "connections": self.load.conns, "timeoutSeconds": self.timeout.map(|timeout| timeout.as_secs()),
        });
        let mut setup = Setup::in_namespace(self.scope.namespace.clone());
        match workload {
            Some(SearchWorkload::Requests(profile, profile_setup)) => {
                config["profile"] = profile;
                setup = profile_setup;
            }
            Some(SearchWorkload::Pods(_)) if self.grow.is_some() => {
                bail_usage!(
                    "with --grow, FILE must be a load profile, not a pod manifest: FILE is the load that runs at each step"
                );
            }
            Some(SearchWorkload::Pods(pod)) => config["pod"] = pod,
            Some(SearchWorkload::Operator(file)) => config["operator"] = file,
            None => {}
        }
        if let Some(grow) = &self.grow {
            config["grow"] = self.grow_config(grow)?;
        }
        Ok((config, setup))
    }

    /// Builds the plugin's `grow` configuration.
    fn grow_config(&self, grow: &Path) -> Result<Value, ExitError> {
        let is_object = !["nodes", "watchers"].map(Path::new).contains(&grow);
        if !is_object && self.condition.is_some() {
            bail_usage!("--condition requires an object manifest as the value of --grow");
        }
        if grow == Path::new("nodes") {
            return Ok(json!({"nodes": {}}));
        }
        if grow == Path::new("watchers") {
            return Ok(json!({"watchers": {"version": "v1", "resource": "pods"}}));
        }
        let text = file::read(grow, Kind::PROFILE)
            .context("--grow: expected `nodes`, `watchers` or an object manifest")
            .or_exit(Exit::Usage)?;
        let manifest = profile::yaml_to_json(&text).or_exit(Exit::Usage)?;
        if !manifest["kind"].is_string() || !manifest["apiVersion"].is_string() {
            bail_usage!(
                "{}: expected the manifest of a single object, with `apiVersion` and `kind`",
                grow.display()
            );
        }
        Ok(json!({"objects": {"manifest": manifest, "condition": self.condition}}))
    }

    /// Rejects thresholds that no step can pass. With `--grow`, steps have more metrics than those of the load.
    fn check_thresholds(
        &self,
        profile: &Profile,
        phases: &[PreparedPhase],
    ) -> Result<(), ExitError> {
        let mut thresholds = profile.common.thresholds.clone();
        if self.grow.is_some() {
            return Ok(());
        }
        thresholds.extend(parse_thresholds("--threshold", &self.thresholds)?);
        let load = if self.runners_at.local || self.runners_at.runner_image.is_some() {
            PlannedLoad::from_runners(phases)
        } else {
            PlannedLoad {
                deadline: Some(self.engine.deadline).filter(|deadline| !deadline.is_zero()),
                ..PlannedLoad::new(phases)
            }
        };
        load.check_thresholds(&thresholds).or_exit(Exit::Usage)
    }

    /// Returns the workload and the thresholds of its profile.
    fn load_workload(
        &self,
        plugins: &mut Plugins,
        live: &LiveView,
    ) -> Result<(SearchWorkload, Vec<String>), ExitError> {
        let mut profile = if let Some(name) = &self.plugin {
            misplaced_arguments::check_plugin(name, "search")?;
            let plugin = plugins
                .load_argument(name)
                .map_err(|error| suggest_only(error, World::is_generator))
                .with_context(|| kperf_text::flag("--plugin", name))
                .or_exit(Exit::Plugin)?;
            let base = match &self.config {
                Some(path) => read_config(path)?,
                None => generator_defaults(&plugin, &self.sets),
            };
            let schema = &plugin.manifest().config_schema;
            let sets = self.scope.generator_sets(schema, &self.sets);
            Profile::for_plugin(name, Some(apply_sets(base, &sets)?))
        } else {
            let path = self.file.as_deref().unwrap_or_else(|| "".as_ref());
            misplaced_arguments::check_file(path, "search")?;
            let text = file::read(path, Kind::PROFILE).or_exit(Exit::Usage)?;
            if let Ok(pod) = profile::yaml_to_json(&text)
                && pod["kind"] == "Pod"
            {
                if let Some(flag) = self.load.first_set_flag() {
                    bail_usage!(
                        "{flag} applies only to load profiles and generators; this file is a pod manifest, so the search varies the pod creation rate"
                    );
                }
                return Ok((SearchWorkload::Pods(pod), Vec::new()));
            }
            prepared_run::read_profile(path, false, &Overrides::default(), live)?
        };
        if let Some(spec) = profile.specs.iter().find(|spec| !spec.stages.is_empty()) {
            let location = profile.location(&format!("{}.stages", spec.path));
            bail_usage!(
                "{location}: a search sets the rate and the duration of each step itself; remove `stages`, or run the ramp with `kperf-host run`"
            );
        }
        // The search scales the clients itself, so `client: auto` needs no rate here.
        for spec in &mut profile.specs {
            spec.client.take_if(|count| *count == ClientCount::Auto);
        }
        profile.scope.run = Some(run_id::generate());
        profile.scope.namespace.clone_from(&self.scope.namespace);
        // Validate the profile here, because errors from the plugin cannot include line numbers.
        let (_, phases) = prepared_run::check_profile(&profile, plugins)?;
        self.check_thresholds(&profile, &phases)?;
        object_hints::warn_about_repetition(&phases, true);
        let setup = Setup::from_profile(&profile)?;
        if !self.dry_run {
            let target = self.target.choice().or_exit(Exit::Usage)?;
            kind_discovery::check(&phases, &target, setup.defined_kinds())?;
        }
        profile.flags = self.load.to_spec();
        let resolved = profile.resolve().or_exit(Exit::Usage)?;
        profile.common.setup.clear();
        let text = profile.to_yaml(&resolved).or_exit(Exit::Failure)?;
        let value = profile::yaml_to_json(&text).or_exit(Exit::Failure)?;
        Ok((
            SearchWorkload::Requests(value, setup),
            profile.common.threshold_expressions(),
        ))
    }
}
