//! `kperf-host run`: runs the load test or benchmark that a file or a plugin defines.

use std::path::PathBuf;

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_formats::status_pattern::StatusPattern;
use kperf_runtime::{Plugin, World};
use serde_json::{Map, Value};

use crate::{
    cli::{
        EngineArgs, LoadArgs, TargetArgs,
        benchmark_flags::BenchmarkArgs,
        grant_flags::GrantArgs,
        misplaced_arguments,
        namespace_flag::NamespaceArgs,
        output_flags::OutputArgs,
        plugin_config::{apply_sets, generator_defaults, read_config},
        prometheus_flags::PrometheusArgs,
        server_metrics_flags::ServerArgs,
        user_selection_flags::{UserSelectionArgs, merge_config, parse_user_factor},
    },
    input::{overrides::Overrides, profile::Profile, units::parse_factor},
    output::live_progress::LiveView,
    plugins::{Plugins, suggest_only},
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::prepared_run,
};

mod benchmark;
mod input_file;
mod load_test;
mod multiple_runs;
mod template_env_vars;

pub use multiple_runs::dry_run;

pub fn run(mut args: RunArgs, live: LiveView) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::with_memory(args.plugin_memory)
        .or_exit(Exit::Failure)?
        .sending_load(!args.benchmark.dry_run);
    for file in &args.inputs {
        misplaced_arguments::check_file(file, "run")?;
    }
    if let Some(name) = &args.plugin {
        misplaced_arguments::check_plugin(name, "run")?;
    }
    let kind = args.detect_input(&mut plugins)?;
    if let Some(runs) = args.split_runs(kind.as_ref())? {
        return multiple_runs::run(runs, &live);
    }
    if let Some(speed) = args.speed {
        args.sets.push(format!("speed={speed}"));
    }
    if let Some((file, kind)) = args.inputs.pop().zip(kind) {
        args.apply_file(file, kind, &mut plugins)
            .or_exit(Exit::Usage)?;
    }
    args.check_user_flags(&mut plugins)?;
    let Some(name) = &args.plugin else {
        let profile = args.read_profile(&live)?;
        return load_test::run(args, profile, false, plugins, live);
    };
    let plugin = plugins
        .load_argument(name)
        .map_err(|error| {
            suggest_only(error, |world| {
                world.is_generator() || world == World::Benchmark
            })
        })
        .with_context(|| kperf_text::flag("--plugin", name))
        .or_exit(Exit::Plugin)?;
    if plugin.world() == World::Benchmark {
        return benchmark::run(args, &plugin, plugins, &live);
    }
    let profile = args.generator_profile(name, &plugin)?;
    load_test::run(args, profile, plugin.inspection().arrivals, plugins, live)
}

#[derive(Clone, Debug, Args)]
#[command(after_long_help = "Examples:
  # Run a load profile against the simulator
  kperf-host run examples/profiles/quick-start.yaml --sim
  # Send 200 requests per second from a built-in generator, and check an SLO
  kperf-host run --plugin stale_get --set name=node-1 --sim --rate 200 \\
    --duration 10s --client auto --threshold 'response p99 < 1s'
  # Load the current kubectl context, and write reports
  kperf-host run examples/profiles/quick-start.yaml --output json=report.json \\
    --output html=report.html
  # Replay an audit log at twice its speed
  kperf-host run examples/audit-logs/audit.log --speed 2 --sim
  # Replay an audit log with three times the requests of one user
  kperf-host run examples/audit-logs/audit.log --scale-user alice=3 --sim
  # Print the plan of a ClusterLoader2 test
  kperf-host run examples/workloads/clusterloader2/config.yaml --dry-run
  # Run built-in benchmarks
  kperf-host run --plugin pod_startup_latency --sim \\
    --threshold 'pod_startup p99 <= 5s'
  kperf-host run --plugin kubevirt_density --sim \\
    --config examples/workloads/kubevirt-density/kubevirt-density.yaml
  # Push the results to a Pushgateway
  kperf-host run --plugin quorum_list --sim --total 1000 \\
    --output pushgateway=http://127.0.0.1:9091")]
#[command(
    mut_arg("only_users", |arg| arg.hide_short_help(true)),
    mut_arg("exclude_users", |arg| arg.hide_short_help(true))
)]
pub struct RunArgs {
    /// Load profiles, workloads or audit logs to run, in order.
    ///
    /// The format is detected automatically: a load profile, a perfscale-load-generator workload, a ClusterLoader2 test
    /// config or suite, a kube-burner configuration, an API server audit log, or a file type of an installed plugin.
    /// With --plugin, only that plugin's file types are detected. With several files, each file's name is appended to
    /// the names of its result files.
    #[arg(value_name = "FILE", conflicts_with_all = ["config", "profile"])]
    pub inputs: Vec<PathBuf>,
    /// Generator or benchmark to run (see `plugin list`).
    ///
    /// A path or the name of a built-in plugin. The objects that a built-in generator requests must exist, which a
    /// preflight check verifies; use a load profile to request missing objects.
    #[arg(
        long,
        value_name = "PLUGIN",
        conflicts_with = "profile",
        help_heading = "Input"
    )]
    pub plugin: Option<String>,
    /// Set a key of the plugin's configuration.
    ///
    /// VALUE is parsed as JSON if possible. Overrides --config, or else the plugin's default configuration (see `plugin
    /// inspect`). Repeatable.
    #[arg(
        long = "set",
        value_name = "KEY=VALUE",
        conflicts_with = "profile",
        help_heading = "Input"
    )]
    pub sets: Vec<String>,
    /// Plugin configuration file (YAML or JSON).
    ///
    /// --set overrides the file. For a benchmark, the top-level keys `thresholds` and `grants` are read by the host.
    /// Built-in plugins resolve paths relative to this file; other plugins need --files.
    #[arg(
        long,
        value_name = "FILE",
        requires = "plugin",
        conflicts_with = "profile",
        help_heading = "Input"
    )]
    pub config: Option<PathBuf>,
    /// HTTP statuses that count as successes, such as 404 or 2xx,409 [default: 2xx].
    ///
    /// Applies to the generator of --plugin. Any other status is a failure. In a load profile, set `expect` in an entry.
    #[arg(
        long,
        value_name = "STATUSES",
        value_delimiter = ',',
        conflicts_with = "profile",
        help_heading = "Input",
        hide_short_help = true
    )]
    pub expect: Vec<StatusPattern>,
    /// Like FILE, but always read as a load profile (kperf's format, plus `plugin:` entries).
    #[arg(
        long,
        value_name = "FILE",
        help_heading = "Input",
        hide_short_help = true
    )]
    pub profile: Option<PathBuf>,
    /// File with template variables for FILE, like ClusterLoader2's --testoverrides and kube-burner's --user-data.
    /// Later files override earlier ones, and --set overrides all. Repeatable.
    #[arg(
        long,
        value_name = "FILE",
        requires = "inputs",
        aliases = ["testoverrides", "user-data"],
        help_heading = "Input",
        hide_short_help = true
    )]
    pub variables: Vec<PathBuf>,
    /// Replay an audit log at this multiple of its recorded speed; short for --set speed=FACTOR.
    #[arg(
        long,
        value_name = "FACTOR",
        conflicts_with = "profile",
        value_parser = parse_factor,
        help_heading = "Input",
        hide_short_help = true
    )]
    pub speed: Option<f64>,
    #[command(flatten)]
    pub users: UserSelectionArgs,
    /// Multiply the number of this user's requests in an audit log.
    ///
    /// Other users are replayed as recorded. FACTOR is between 0.01 and 1000. `*` in USER matches any text, and the
    /// longest matching pattern applies. Repeatable.
    #[arg(
        long = "scale-user",
        value_name = "USER=FACTOR",
        value_parser = parse_user_factor,
        help_heading = "Input",
        hide_short_help = true
    )]
    pub scale_users: Vec<(String, f64)>,
    /// Warn about unknown keys in the profile instead of failing.
    #[arg(
        long,
        conflicts_with = "plugin",
        help_heading = "Input",
        hide_short_help = true
    )]
    pub lenient: bool,
    #[command(flatten)]
    pub load: LoadArgs,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub scope: NamespaceArgs,
    /// Pass/fail threshold, such as 'response p99 < 1s'.
    ///
    /// Thresholds determine the exit code. The syntax is METRIC [QUANTILE] OP LIMIT, for example `errors ratio < 1%` or
    /// `pod_startup p99 <= 5s`. In a load test, the suffix `over 30s` evaluates every sliding window of that length, and
    /// `abort` or `abort after 1m` ends the run when the threshold fails. `kubernetes-api-slos` sets the Kubernetes API
    /// call latency SLOs. Applies in addition to the profile's thresholds. Repeatable.
    #[arg(
        long = "threshold",
        value_name = "EXPRESSION",
        help_heading = "Results"
    )]
    pub thresholds: Vec<String>,
    #[command(flatten)]
    pub output: OutputArgs,
    /// Label to record in the report. Repeatable.
    #[arg(long = "label", value_name = "KEY=VALUE", help_heading = "Results")]
    pub labels: Vec<String>,
    /// Delete the objects that the load created at the end of the run.
    ///
    /// Without this flag, objects outside the run's own namespace remain, and the summary has the command that deletes
    /// them. In a load profile, set `cleanup: true`.
    #[arg(
        long,
        conflicts_with = "keep",
        help_heading = "Benchmark",
        hide_short_help = true
    )]
    pub cleanup: bool,
    #[command(flatten)]
    pub benchmark: BenchmarkArgs,
    #[command(flatten)]
    pub engine: EngineArgs,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub prometheus: PrometheusArgs,
    #[command(flatten)]
    pub grants: GrantArgs,
    /// Memory limit of each plugin instance.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = 256,
        value_parser = clap::value_parser!(u64).range(1..=4096),
        help_heading = "Plugins",
        hide_short_help = true
    )]
    pub plugin_memory: u64,
    /// Whether standard output is reserved for the data of another command.
    #[arg(skip)]
    pub summary_on_stderr: bool,
}

impl RunArgs {
    /// Returns the configuration keys for the flags that select and scale users.
    fn user_config(&self) -> Map<String, Value> {
        let mut config = self.users.to_config();
        if !self.scale_users.is_empty() {
            let factors = self.scale_users.iter();
            let factors: Map<String, Value> = factors
                .map(|(user, factor)| (user.clone(), (*factor).into()))
                .collect();
            config.insert("scale_users".to_owned(), factors.into());
        }
        config
    }

    /// Fails if the flags that select and scale users do not apply to the plugin.
    fn check_user_flags(&self, plugins: &mut Plugins) -> Result<(), ExitError> {
        for key in self.user_config().keys() {
            let plugin = self
                .plugin
                .as_deref()
                .map(|name| plugins.load_argument(name));
            let plugin = plugin.transpose().or_exit(Exit::Plugin)?;
            if !plugin.is_some_and(|plugin| {
                plugin.world().is_generator()
                    && plugin.manifest().config_schema["properties"][key].is_object()
            }) {
                return Err(Exit::Usage.with_error(anyhow!(
                    "--only-user, --exclude-user and --scale-user apply only to the replay of an audit log"
                )));
            }
        }
        Ok(())
    }

    fn read_profile(&self, live: &LiveView) -> Result<Profile, ExitError> {
        match &self.profile {
            Some(path) => prepared_run::read_profile(path, self.lenient, &Overrides::default(), live),
            None => Err(anyhow!(
                "nothing to run: specify a file or a plugin, for example `kperf-host run --plugin quorum_list --sim`; the file \
                 can be a load profile or a kube-burner, ClusterLoader2 or perfscale-load-generator workload"
            )).or_exit(Exit::Usage),
        }
    }

    /// Builds a profile that runs a single generator.
    fn generator_profile(&self, name: &str, generator: &Plugin) -> Result<Profile, ExitError> {
        let mut config = self.config.as_deref().map(read_config).transpose()?;
        let user_config = self.user_config();
        let schema = &generator.manifest().config_schema;
        let sets = self.scope.generator_sets(schema, &self.sets);
        if !sets.is_empty() || !user_config.is_empty() {
            let base = config.unwrap_or_else(|| generator_defaults(generator, &sets));
            config = Some(merge_config(apply_sets(base, &sets)?, user_config));
        }
        let mut profile = Profile::for_plugin(name, config);
        for entry in profile.specs.iter_mut().flat_map(|spec| &mut spec.entries) {
            entry.expect.clone_from(&self.expect);
        }
        Ok(profile)
    }
}
