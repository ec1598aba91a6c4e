//! Combines the flag groups of `run`, `search` and `bench` into a [`RunRequest`].

use std::{collections::BTreeSet, time::Duration};

use clap::{Args, Command, Id, builder::Resettable};
use kperf_input::{common_keys::Components, overrides::Parameters};
use kperf_plan::{Input, LoadOptions, Mode, RunRequest, TargetRequest};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::FailureLimit;
use kperf_run::Invocation;
use kperf_workloads::benchmark::PoolPlacement;

use super::{
    EngineArgs, LoadArgs, TargetArgs,
    common_flags::{CleanupArgs, LabelArgs, ParameterArgs, ThresholdArgs},
    given_flags::GivenFlags,
    grant_flags::GrantArgs,
    namespace_flag::parse_namespace,
    output_flags::OutputArgs,
    prometheus_flags::PrometheusArgs,
    runner_placement_flags::RunnersArgs,
    server_metrics_flags::ServerArgs,
};

#[derive(Clone, Debug, Args)]
pub struct CommonArgs {
    #[command(flatten)]
    pub parameters: ParameterArgs,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub thresholds: ThresholdArgs,
    #[command(flatten)]
    pub output: OutputArgs,
    #[command(flatten)]
    pub labels: LabelArgs,
    /// Print the plan without changing anything.
    ///
    /// Also prints the existing objects that would be modified or deleted, and missing permissions.
    #[arg(long, help_heading = "Run")]
    pub dry_run: bool,
    /// Maximum duration of the benchmark or load test.
    ///
    /// A load's set-up and warm-up do not count. After a timeout, partial results are reported, the run's objects are
    /// still deleted, and the exit code is 3.
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration, help_heading = "Run")]
    pub timeout: Option<Duration>,
    #[command(flatten)]
    pub cleanup: CleanupArgs,
    #[command(flatten)]
    pub placement: RunnersArgs,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub prometheus: PrometheusArgs,
    #[command(flatten)]
    pub grants: GrantArgs,
}

impl CommonArgs {
    pub(super) fn to_request(
        &self,
        invocation: &Invocation,
        input: Input,
        load: &LoadArgs,
        engine_flags: &EngineArgs,
    ) -> Result<RunRequest, ExitError> {
        let mut engine = engine_flags.to_engine_config(load.user_agent.as_deref())?;
        engine.raw = self.output.raw_data;
        Ok(RunRequest {
            invocation: invocation.clone(),
            input,
            parameters: Parameters {
                observe_variables: Components::declared_variables(&self.server.observe),
                ..self.parameters.parse()?
            },
            mode: if self.dry_run {
                Mode::Preview
            } else {
                Mode::Execute
            },
            target: TargetRequest {
                choice: self
                    .target
                    .choice(&invocation.warnings)
                    .map_err(|error| format!("{error:#}")),
                is_explicit: self.target.is_explicit(),
            },
            search: None,
            is_in_experiment: false,
            given_flags: BTreeSet::new(),
            warnings: self.labels.warnings(),
            namespace: None,
            load: LoadOptions {
                spec: load.to_spec(),
                benchmark_keys: load.to_overrides(),
                flag: load.first_set_flag(),
                has_dashboard: load.live,
                ..LoadOptions::default()
            },
            engine,
            explicit_max_outage: engine_flags.explicit_max_outage(),
            seed: engine_flags.seed()?,
            timeout: self.timeout,
            thresholds: self.thresholds.parse()?,
            failure_limit: FailureLimit::LOADS,
            is_kperf_command: false,
            placement: self
                .placement
                .placement(&self.target, &invocation.warnings)?,
            runners: None,
            pools: PoolPlacement::default(),
            server: self.server.scrape_schedule()?,
            observe: self.server.observe.clone(),
            allowed_tokens: self.server.allow_token.clone(),
            prometheus: self.prometheus.access(),
            queries_file: self.prometheus.queries.clone(),
            cleanup: self.cleanup.options(),
            deletes_load_objects: self.cleanup.cleanup,
            labels: self.labels.parse()?,
            outputs: self.output.to_selection(),
            log_directory: None,
            summary_on_stderr: false,
            grants: self.grants.grants.clone(),
            enforces_baseline: self.grants.pod_security_baseline,
            files: self.parameters.files_directory.clone(),
            allowed_programs: Vec::new(),
            withheld_programs: Vec::new(),
            allowed_urls: Vec::new(),
            plugin_memory_mib: None,
        })
    }
}

// `bench` lacks these flags, because the keys of its scenarios have such names.
#[derive(Clone, Debug, Args)]
pub struct LoadRunArgs {
    #[command(flatten)]
    given: GivenFlags,
    /// Only warn about unknown keys and input without an effect.
    #[arg(long, help_heading = "Input", hide_short_help = true)]
    pub lenient: bool,
    #[command(flatten)]
    pub load: LoadArgs,
    #[command(flatten)]
    pub common: CommonArgs,
    /// Run in this existing namespace instead of creating one.
    ///
    /// The namespace is the value of `$namespace`. It is never deleted; only the run's own objects are. Needs no
    /// permission outside the namespace.
    #[arg(long, short, value_name = "NAME", value_parser = parse_namespace, help_heading = "Target")]
    pub namespace: Option<String>,
    /// Number of runners that share the load.
    ///
    /// Rates and totals are those of all runners together. Requires --local or --runner-image.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000), help_heading = "Runners")]
    pub runners: Option<u32>,
    #[command(flatten)]
    pub engine: EngineArgs,
    /// Memory limit of each plugin instance.
    #[arg(long, value_name = "MIB", default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=4096), help_heading = "Plugins", hide_short_help = true)]
    pub plugin_memory: u64,
}

impl LoadRunArgs {
    pub(super) fn to_request(
        &self,
        invocation: &Invocation,
        input: Input,
    ) -> Result<RunRequest, ExitError> {
        let mut request = self
            .common
            .to_request(invocation, input, &self.load, &self.engine)?;
        if self.runners > Some(1) && request.placement.is_none() {
            bail_usage!("--runners requires --local or --runner-image");
        }
        request.runners = request
            .placement
            .as_ref()
            .map(|_| self.runners.unwrap_or(1));
        request.namespace.clone_from(&self.namespace);
        request.given_flags.clone_from(&self.given.0);
        request.parameters.is_lenient = self.lenient;
        request.plugin_memory_mib = Some(self.plugin_memory);
        Ok(request)
    }
}

#[derive(Clone, Debug, Args)]
pub struct AllowArgs {
    #[command(flatten)]
    programs: AllowProgramArgs,
    /// URL that a third-party benchmark may get, without credentials. Repeatable.
    #[arg(
        long,
        value_name = "URL",
        help_heading = "Plugins",
        hide_short_help = true
    )]
    pub allow_url: Vec<String>,
}

#[derive(Args, Clone, Debug)]
pub struct AllowProgramArgs {
    /// Local program that a file may run, such as a controller. Repeatable.
    ///
    /// Applies to `start`, `before`, `after` and kube-burner hooks. Name the program as in the file. For `start`, a path
    /// is relative to the working directory.
    #[arg(
        long,
        value_name = "PROGRAM",
        help_heading = "Run",
        hide_short_help = true
    )]
    pub allow: Vec<String>,
}

impl AllowArgs {
    pub(super) fn add_to(&self, request: &mut RunRequest) {
        request.allowed_programs.clone_from(&self.programs.allow);
        request.allowed_urls.clone_from(&self.allow_url);
    }
}

/// Returns the defaults of a flag group, for a command that does not have the flags.
pub(super) fn defaults<T: Args>() -> Result<T, ExitError> {
    T::augment_args(Command::new("defaults"))
        // A flag may conflict with a flag of another group.
        .mut_args(|arg| arg.conflicts_with(Resettable::<Id>::Reset))
        .try_get_matches_from(["defaults"])
        .and_then(|matches| T::from_arg_matches(&matches))
        .or_exit(Exit::Failure)
}
