//! One description of a run, whichever command starts it.
//!
//! ```text
//! RunRequest (as written) → Resolver → RunPlan (a Job and a Workload) → validate | preview | execute
//! ```
//!
//! Resolving reads the files and loads the plugins, and changes nothing in a cluster. A request is never modified, so it
//! can be resolved again for another run.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

mod benchmark;
mod check;
mod control_plane;
mod controller;
mod digest;
pub mod generator_config;
mod input_file;
mod load;
mod multiple_runs;
mod outline;
mod request;
mod result_keys;
mod runner_groups;
mod search;
mod second_document;
mod template_env_vars;
mod unused_flags;
pub mod validation;

use std::sync::Arc;

use anyhow::Context as _;
use kperf_cluster::access::authorization_gate::Access;
pub use kperf_input::warning::Warning;
use kperf_input::{
    common_keys::{CommonKeys, Components, control_plane::ControlPlaneSpec},
    format_detection::FileKind,
    plugins::{Plugins, file_access::FileAccess, suggest_only},
    profile::Problem,
    warning::InputReview,
};
use kperf_monitoring::server_metrics::prometheus::PrometheusSource;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::ThresholdSpec;
pub use kperf_run::job::Mode;
use kperf_run::{
    FinishedRun,
    earlier_reports::{self, InputLoading},
    job::Job,
    local_components,
    output::{live_progress::LiveView, run_exporters::ignored_settings},
    setup::Setup,
    target::TargetChoice,
};
use kperf_runtime::{Plugin, World};
use kperf_workloads::{benchmark::Benchmark, threshold_validation::threshold_warnings};

pub use self::{
    benchmark::declared_grants,
    check::CheckOptions,
    control_plane::component_name_error,
    load::Load,
    outline::Outline,
    request::{Input, LoadOptions, RunRequest, TargetRequest},
    runner_groups::GroupRequest,
    search::SearchOptions,
    template_env_vars::variable_names as template_variable_names,
};
use self::{
    digest::Digest,
    input_file::{PluginInput, Source},
    unused_flags::{Feature, UsedFeatures},
};

/// Resolves and runs a request, which may stand for several runs. `loading` ends once their outputs are known.
pub fn run(
    request: &RunRequest,
    loading: Option<InputLoading>,
    live: LiveView,
) -> Result<Exit, ExitError> {
    let warn = &mut |warning: Warning| live.warn(warning);
    let mut resolver = Resolver::new(request, request.new_plugins()?, warn);
    let kind = resolver.detect_input()?;
    match multiple_runs::split(request, kind.as_ref())? {
        Some(runs) => multiple_runs::run(runs, &request.invocation, loading, &live),
        None => {
            if let Some(loading) = loading {
                loading.confirm_single_run();
            }
            Ok(resolver.resolve(kind)?.run(live)?.exit)
        }
    }
}

/// Resolves a request for one run.
pub fn resolve(request: &RunRequest, warn: &mut dyn FnMut(Warning)) -> Result<RunPlan, ExitError> {
    let mut resolver = Resolver::new(request, request.new_plugins()?, warn);
    let kind = resolver.detect_input()?;
    resolver.resolve(kind)
}

/// A validated run.
pub struct RunPlan {
    pub job: Job,
    pub workload: Workload,
    pub plugins: Plugins,
}

/// The part that differs between kinds of run.
pub enum Workload {
    Load(Box<Load>),
    Benchmark(Box<Benchmark>),
}

pub struct CheckedPlan {
    /// The planned duration, as far as it does not depend on the target.
    pub seconds: f64,
    /// Is equal for plans that run the same test on a target.
    pub digest: String,
}

impl RunPlan {
    /// Makes the remaining checks that need no cluster, and rejects columns that the run cannot measure.
    pub fn check(
        self,
        columns: &[ThresholdSpec],
        warn: &mut dyn FnMut(Warning),
    ) -> Result<CheckedPlan, ExitError> {
        let mut digest = Digest::new(&self.job);
        let seconds = match self.workload {
            Workload::Load(load) => {
                digest.add_load(&load.phases);
                load.check(self.job, columns)?
            }
            Workload::Benchmark(benchmark) => {
                kperf_workloads::benchmark::check_thresholds(&self.job, &benchmark, columns)
                    .or_exit(Exit::Usage)?;
                let (seconds, rendered) = kperf_workloads::benchmark::validate_silently(
                    self.job,
                    &benchmark,
                    &mut |message| warn(Warning::General(message)),
                )?;
                digest.add_benchmark(&benchmark, rendered);
                seconds
            }
        };
        Ok(CheckedPlan {
            seconds,
            digest: digest.finish(),
        })
    }

    /// Goes as far as the [`Mode`] of the request.
    pub fn run(self, live: LiveView) -> Result<FinishedRun, ExitError> {
        match self.workload {
            Workload::Load(load) => load.run(self.job, self.plugins, live),
            Workload::Benchmark(benchmark) => {
                kperf_workloads::benchmark::run(self.job, *benchmark, self.plugins, live)
            }
        }
    }
}

/// Rejects variables for a plugin that has none. The error of the plugin's schema would name only the key `variables`, and not the flag.
fn check_variables(plugin: &Plugin, input: &PluginInput) -> Result<(), ExitError> {
    let manifest = plugin.manifest();
    let has_variables = manifest.declarations.common_keys.is_some()
        || manifest.config_schema["additionalProperties"] != false
        || !manifest.config_schema["properties"]["variables"].is_null();
    let mut overrides = input.overrides.0.iter();
    match overrides.find(|item| item.key() == "variables") {
        Some(item) if !has_variables => bail_usage!(
            "{}: plugin {} has no variables; set its keys with --config or --set KEY=VALUE",
            item.origin,
            manifest.name
        ),
        _ => Ok(()),
    }
}

/// Resolves one request.
pub struct Resolver<'a> {
    request: &'a RunRequest,
    plugins: Plugins,
    warn: &'a mut dyn FnMut(Warning),
    /// Whether the format of the file accepts several key paths in one `--set`.
    splits_assignments: bool,
    /// The number of the job's thresholds that come from the files of `--observe`.
    observe_file_thresholds: usize,
    /// From the command line, if the input has no common keys.
    control_plane: Option<ControlPlaneSpec>,
}

impl<'a> Resolver<'a> {
    pub fn new(
        request: &'a RunRequest,
        plugins: Plugins,
        warn: &'a mut dyn FnMut(Warning),
    ) -> Self {
        Self {
            request,
            plugins,
            warn,
            splits_assignments: false,
            observe_file_thresholds: 0,
            control_plane: None,
        }
    }

    /// `kind` is the format of the request's file, if it has [`Input::Files`].
    pub fn resolve(self, kind: Option<FileKind>) -> Result<RunPlan, ExitError> {
        let request = self.request;
        let mut review = InputReview::new(request.accepts_ignored_input(), self.warn);
        let warn = &mut |warning| review.add(warning);
        let mut plan = Resolver::new(request, self.plugins, warn).workload(kind)?;
        // An experiment checks the variables of all its variants and commands together.
        let (settings, opened) = (&plan.job.settings, request.loader().opened_files());
        review.extend(settings.without_effect(!request.is_in_experiment, opened));
        review.extend(request.warnings.iter().cloned());
        let used = UsedFeatures::from_plan(&plan, request);
        let unused_flags = used.check_flags(&request.given_flags)?;
        review.extend(unused_flags.into_iter().map(Warning::Ignored));
        if let Workload::Benchmark(benchmark) = &mut plan.workload {
            benchmark.warnings_without_load = used
                .without(Feature::Load)
                .check_flags(&request.given_flags)?;
            benchmark.allowed_programs =
                request.programs_for_plugin(&benchmark.plugin, &plan.job.setup);
        }
        let messages = review.finish().or_exit(Exit::Usage)?;
        plan.job.input_warnings.extend(messages);
        Ok(plan)
    }

    fn workload(mut self, kind: Option<FileKind>) -> Result<RunPlan, ExitError> {
        if let Some(options) = &self.request.search {
            return self.search(options);
        }
        let mut input = match self.source(kind)? {
            Source::Check(options) => return self.check(options),
            Source::Profile(path) => {
                let profile = self.read_profile(&path)?;
                return self.load(profile, load::Schedule::Profile);
            }
            Source::Plugin(input) => input,
        };
        let plugin = self.load_plugin(&input, |world| {
            world.is_generator() || world == World::Benchmark
        })?;
        self.configure_control_plane_for_plugin(&plugin, &mut input)?;
        check_variables(&plugin, &input)?;
        if plugin.world() == World::Benchmark {
            self.benchmark(plugin, &input)
        } else {
            self.generator(&plugin, &input)
        }
    }

    fn warn_all(&mut self, problems: &[Problem]) {
        for problem in problems {
            (self.warn)(Warning::AtKey(problem.clone()));
        }
    }

    fn report_all(&mut self, warnings: impl IntoIterator<Item = Warning>) {
        warnings.into_iter().for_each(&mut *self.warn);
    }

    fn load_plugin(
        &mut self,
        input: &PluginInput,
        is_suitable: fn(World) -> bool,
    ) -> Result<Arc<Plugin>, ExitError> {
        self.plugins
            .load_argument(&input.name)
            .map_err(|error| suggest_only(error, is_suitable))
            .with_context(|| kperf_text::flag("--plugin", &input.name))
            .or_exit(Exit::Plugin)
    }

    fn components(
        &mut self,
        common: &CommonKeys,
        files: &FileAccess,
        target: &TargetChoice,
    ) -> Result<Components, ExitError> {
        let request = self.request;
        let mut components = Components::with_local(local_components::plan(target, common));
        if let (Some(_), Some(document)) = (&common.observe, &common.document) {
            components
                .add_list(document, files, request.parameters.is_lenient)
                .or_exit(Exit::Usage)?;
        }
        for text in &request.observe {
            components
                .add_flag(
                    text,
                    request.files.as_deref(),
                    &request.parameters.reread(),
                    common,
                    request.loader(),
                )
                .or_exit(Exit::Usage)?;
        }
        for (token, problem) in std::mem::take(&mut components.external_tokens) {
            // `validate` has no `--allow-token`.
            if request.mode == Mode::Validate {
                components.warnings.push(Warning::AtKey(problem));
            } else if !request.allowed_tokens.contains(&token) {
                bail_usage!("{problem}");
            }
        }
        self.report_all(components.warnings.iter().cloned());
        Ok(components)
    }

    /// Combines the common keys of a file with the flags of the request.
    fn job(
        &mut self,
        common: &CommonKeys,
        files: &FileAccess,
        mut setup: Setup,
    ) -> Result<Job, ExitError> {
        let request = self.request;
        if common.has_experiment && !request.is_in_experiment {
            let problem = common.problem("experiment", "an experiment needs `run`, `search` or `bench` with one regular file; for a distributed load, use a profile and --runners");
            if !request.parameters.is_lenient {
                bail_usage!("{problem}");
            }
            (self.warn)(Warning::AtKey(problem));
        }
        let mut access = Access::for_user_profile([&common.grants[..], &request.grants].concat());
        access.policy.enforces_baseline = request.enforces_baseline;
        self.report_all(setup.warnings());
        setup.set_seed(request.seed)?;
        setup.set_pod_security(&access.policy)?;
        self.report_all(request.outputs.replaced_settings());
        let outputs = request.outputs.prepare(&mut self.plugins)?;
        request.protect_inputs(&outputs)?;
        if !request.outputs.settings.is_empty() {
            self.report_all(ignored_settings(&outputs)?);
        }
        // An experiment records the failures of its runs itself.
        if request.mode == Mode::Execute && !request.is_in_experiment {
            earlier_reports::track(&request.invocation, None, &outputs);
        }
        let prometheus = request.prometheus.clone().map(|config| {
            PrometheusSource::new(config, request.queries_file.as_deref(), &mut self.plugins)
        });
        if let Some(document) = &common.document {
            self.warn_all(&document.variable_warnings("variables"));
        }
        self.warn_all(&request.parameters.variable_warnings());
        for item in &request.parameters.sets.0 {
            if let Some(message) = item.likely_mistake(self.splits_assignments, &common.variables) {
                (self.warn)(Warning::General(message));
            }
            self.warn_all(common.untyped_override_warning(item).as_slice());
        }
        self.warn_all(&common.untyped_field_warnings(files));
        self.warn_all(&common.unintended_text_warnings(files));
        self.warn_all(&common.expanded_credential_warnings());
        self.warn_all(&common.misspelt_variable_warnings());
        self.warn_all(&common.unknown_variables);
        self.report_all(common.unused_request_key_warnings(files));
        for file in &request.parameters.variable_files {
            self.report_all(second_document::warning(file));
        }
        let target = self.target(common)?;
        let mut components = self.components(common, files, &target)?;
        self.observe_file_thresholds = components.thresholds.len();
        let thresholds = [
            &common.thresholds[..],
            &components.thresholds,
            &request.thresholds,
        ]
        .concat();
        local_components::select_metrics(&mut components.specs, &thresholds);
        let job = Job {
            labels: request.labels.clone(),
            variable_facts: common.variable_facts(files),
            settings: common.settings.clone(),
            setup,
            allowed_programs: request.allowed_programs.clone(),
            cleanup: request.cleanup,
            deletes_load_objects: request.cleans_up_loads(None),
            server: request.server,
            observe: components.specs,
            prometheus: prometheus.transpose().or_exit(Exit::Usage)?,
            timeout: request.timeout,
            thresholds,
            failure_limit: request.failure_limit,
            outputs,
            log_directory: request.log_directory.clone(),
            summary_on_stderr: request.summary_on_stderr,
            ..Job::new(
                request.invocation.clone(),
                target,
                access,
                request.engine.clone(),
                request.seed,
            )
        };
        let measures_round_trip = matches!(request.input, Input::Check(_));
        for warning in threshold_warnings(&job, measures_round_trip) {
            (self.warn)(Warning::General(warning));
        }
        Ok(job)
    }
}
