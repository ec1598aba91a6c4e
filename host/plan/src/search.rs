//! The plan of a capacity search. The built-in `search` benchmark performs the search; this module only configures it.
//!
//! A search measures one *step* at each rate, or at each number of objects with `--grow`.

mod grants;
mod ignored_input;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use kperf_input::{
    benchmark_file::{self, BenchmarkFile},
    common_keys::CommonKeys,
    plugins::{file_access::FileAccess, shorthands},
    profile::{self, CountOrAuto, PhaseOrder, Profile},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::{
    descriptor::host_metrics::{self, Source},
    threshold::ThresholdSpec,
};
use kperf_run::{job::Job, setup::Setup};
use kperf_runtime::{Plugin, World};
use kperf_text::file::{self, Kind};
use kperf_workloads::{
    benchmark::Benchmark,
    load::{kind_discovery, object_hints, phases::check_shards, prepare_phases::prepare_phases},
    threshold_validation::PlannedLoad,
};
use serde_json::{Value, json};

use super::{
    Input, LoadOptions, Mode, Resolver, RunPlan, Warning, Workload, controller, declared_grants,
    generator_config, input_file::PluginInput,
};

/// Upper bound on the duration of a step, including its warm-up and cleanup.
const MAX_STEP_DURATION: Duration = Duration::from_secs(300);
/// The same bound with `--grow`, where virtual nodes have 30 minutes to become ready.
const MAX_GROWTH_STEP_DURATION: Duration = Duration::from_secs(2100);

/// The flags of `search` that other runs do not have.
#[derive(Clone, Debug)]
pub struct SearchOptions {
    pub from: f64,
    pub to: f64,
    pub precision_percent: f64,
    pub step: Duration,
    pub grow: Option<PathBuf>,
    pub condition: Option<String>,
}

/// The workload of each step.
enum StepWorkload {
    /// `--grow` alone.
    None,
    /// A load profile without its common keys.
    Requests(Value),
    /// A pod manifest.
    Pods(Value),
    /// An operator file without its common keys.
    Operator(Box<BenchmarkFile>),
}

/// The keys of an operator file that a search sets for each step.
const OPERATOR_KEYS: &[&str] = &["rate", "count", "duration"];

/// Returns the keys of a spec that a search sets for each step.
fn spec_keys(grows: bool) -> &'static [&'static str] {
    match grows {
        true => &["total", "duration"],
        false => &["total", "duration", "rate"],
    }
}

/// The steps of a search must have equal conditions, and its thresholds apply to each step.
fn check_programs(job: &Job) -> anyhow::Result<()> {
    for program in job.setup.programs() {
        ensure!(
            program.restart_at.is_none(),
            "{}: `restartAt` would disturb one step of the search; remove it, or use `kperf-host run`",
            program.location
        );
    }
    for threshold in &job.thresholds {
        let name = threshold.metric_name().unwrap_or_default();
        ensure!(
            !host_metrics::has(Source::Program, name) || threshold.has_statistic(),
            threshold.rejection("the steps of a search start no program; use `kperf-host run`")
        );
    }
    Ok(())
}

/// Returns `None` for any other benchmark.
fn search_config(benchmark: &Benchmark) -> Option<&Value> {
    shorthands::is_plugin(&benchmark.plugin, shorthands::SEARCH).then_some(&benchmark.config)
}

/// Returns the keys whose values a search replaces, with the JSON pointer to their mapping in its configuration.
pub(super) fn replaced_keys(benchmark: &Benchmark) -> Vec<(&'static str, &'static [&'static str])> {
    search_config(benchmark).map_or_else(Vec::new, |config| {
        vec![
            ("/profile/specs/0", spec_keys(!config["grow"].is_null())),
            ("/operator", OPERATOR_KEYS),
        ]
    })
}

/// Returns whether the steps of a search send a load, or `None` for any other benchmark.
pub(super) fn sends_load(benchmark: &Benchmark) -> Option<bool> {
    search_config(benchmark)
        .map(|config| config["profile"].is_object() || config["grow"]["watchers"].is_object())
}

impl Resolver<'_> {
    pub(super) fn search(mut self, options: &SearchOptions) -> Result<RunPlan, ExitError> {
        let request = self.request;
        let search = self
            .plugins
            .load(shorthands::SEARCH)
            .or_exit(Exit::Plugin)?;
        options
            .check_load_flags(&request.load)
            .or_exit(Exit::Usage)?;
        if request
            .timeout
            .is_some_and(|timeout| timeout < options.step)
        {
            let message = "--timeout is shorter than --step; the first step still runs to its end";
            (self.warn)(Warning::General(message.to_owned()));
        }
        if options.from > options.to && request.given_flags.contains("from") {
            let message = "--from has no effect, because it is above --to; the search tries only the value of --to";
            (self.warn)(Warning::Ignored(message.to_owned()));
        }
        if options.precision_percent < 0.1 {
            bail_usage!(
                "--precision is a percentage, and must be at least 0.1; for 5 %, write --precision 5"
            );
        }
        let step_seconds = options.step.as_secs().max(1);
        if options.step != Duration::from_secs(step_seconds) {
            let message = format!("--step takes whole seconds, so it is {step_seconds} s");
            (self.warn)(Warning::General(message));
        }
        let file = request.input.file();
        let (mut job, workload) = self.step_workload(file, options)?;
        check_programs(&job).or_exit(Exit::Usage)?;
        // The thresholds apply to each step, not to the whole run. A step has only one load.
        let thresholds: Vec<_> = job
            .thresholds
            .drain(..)
            .map(|threshold| threshold.without_load())
            .collect();
        let expressions: Vec<&str> = thresholds.iter().map(ThresholdSpec::expression).collect();
        // Thresholds that come only from the files of `--observe` add to the search's default thresholds.
        let keeps_defaults =
            !thresholds.is_empty() && thresholds.len() == self.observe_file_thresholds;
        let mut config = json!({
            "limits": expressions, "from": options.from, "to": options.to, "precision": options.precision_percent / 100.0,
            "keepDefaultLimits": keeps_defaults.then_some(true),
            "stepSeconds": step_seconds, "runners": request.runners.unwrap_or(1),
            "clients": request.load.spec.client.and_then(CountOrAuto::fixed),
            "connections": request.load.spec.conns.and_then(CountOrAuto::fixed),
            "timeoutSeconds": request.timeout.map(|timeout| timeout.as_secs()),
        });
        let input = self.named_plugin(shorthands::SEARCH, file)?;
        // An operator file has the grants and the keys of its own plugin.
        if !matches!(workload, StepWorkload::Operator(_)) {
            job.access.policy.benchmark_grants = declared_grants(&search)?;
        }
        let mut document = None;
        match workload {
            StepWorkload::None => {}
            StepWorkload::Requests(profile) => config["profile"] = profile,
            StepWorkload::Pods(pod) => {
                self.check_copied_manifest(file.unwrap_or(Path::new("")), &pod, &job);
                let grant = self.grant_for_copies(&pod, &job);
                job.access.policy.benchmark_grants.extend(grant);
                config["pod"] = pod;
            }
            StepWorkload::Operator(file) => {
                config["operator"] = file.config;
                document = file.common.document;
            }
        }
        let mut max_step_duration = MAX_STEP_DURATION;
        if let Some(grow) = &options.grow {
            config["grow"] = options.grow_config(grow)?;
            if let Some(manifest) = config["grow"]["objects"].get("manifest") {
                self.check_copied_manifest(grow, manifest, &job);
                let grant = self.grant_for_copies(manifest, &job);
                job.access.policy.benchmark_grants.extend(grant);
            }
            if let Some((watch, namespace)) = config["grow"]
                .get_mut("watchers")
                .zip(request.namespace.as_deref())
            {
                watch["namespace"] = namespace.into();
            }
            max_step_duration = MAX_GROWTH_STEP_DURATION;
        }
        // The plugin gets `--timeout` itself, and finishes its current step, so the job allows one more step.
        job.timeout = request.timeout.map(|timeout| timeout + max_step_duration);
        job.failure_limit = super::benchmark::failure_limit(&search, job.failure_limit);
        let has_profile = config["profile"].is_object();
        let config = search.resolve_config(Some(config)).or_exit(Exit::Usage)?;
        let mut benchmark = self.new_benchmark(search, config, &input);
        benchmark.input_file = file.filter(|_| document.is_some()).map(Path::to_owned);
        benchmark.document = document;
        benchmark.has_user_profile = has_profile;
        Ok(RunPlan {
            job,
            workload: Workload::Benchmark(Box::new(benchmark)),
            plugins: self.plugins,
        })
    }

    /// With `run --plugin search`, the user's configuration can contain an operator file, whose common keys the host reads.
    pub(super) fn resolve_embedded_operator(
        &mut self,
        plugin: &Plugin,
        config: &mut Value,
        job: &mut Job,
        input: &PluginInput,
    ) -> Result<(), ExitError> {
        let is_search = shorthands::is_plugin(plugin, shorthands::SEARCH);
        let Some(content) = config
            .get_mut("operator")
            .filter(|content| is_search && content.is_object())
        else {
            return Ok(());
        };
        let operator = self
            .plugins
            .load(shorthands::SEARCH_OPERATOR)
            .or_exit(Exit::Plugin)?;
        let mut file = benchmark_file::from_value(&operator, content, "operator", &input.files)?;
        if !file.common.thresholds.is_empty() || !file.common.grants.is_empty() {
            bail_usage!(
                "`operator` cannot have `thresholds` or `grants`; set `limits` or `grants` next to it"
            );
        }
        if file.common.control_plane.is_some() {
            bail_usage!(
                "`operator` cannot have `controlPlane`; use `kperf-host search` with the operator file"
            );
        }
        job.setup = Setup::for_benchmark(
            &operator,
            &file.common,
            &input.files,
            self.request.namespace.clone(),
        )?;
        check_programs(job).or_exit(Exit::Usage)?;
        self.report_all(job.setup.warnings());
        job.setup.set_seed(job.seed)?;
        job.observe = self
            .components(&file.common, &input.files, &job.target)?
            .specs;
        controller::resolve(&mut file.config, &file.common, job)?;
        *content = file.config;
        Ok(())
    }

    fn step_workload(
        &mut self,
        file: Option<&Path>,
        options: &SearchOptions,
    ) -> Result<(Job, StepWorkload), ExitError> {
        let request = self.request;
        if let Input::Plugin { name, .. } = &request.input {
            let mut input = self.named_plugin(name, file)?;
            let plugin = self.load_plugin(&input, World::is_generator)?;
            self.configure_control_plane_for_plugin(&plugin, &mut input)?;
            let profile = self.generator_profile(&plugin, &input)?;
            return self.request_steps(profile, options);
        }
        // The reader of profiles reports a malformed file.
        let content = file
            .and_then(|path| generator_config::read_file(path).ok())
            .unwrap_or_default();
        let is_manifest = content["apiVersion"].is_string() && content["version"].is_null();
        let workload = match (file, request.load.flag) {
            (Some(path), _) if content.get("operator").is_some() => {
                return self.operator_steps(path, options);
            }
            (Some(path), _) if content["kind"] != "Pod" && is_manifest => bail_usage!(
                "{} is a Kubernetes manifest, but not that of a pod; to find the highest number of such objects, use `kperf-host search {}`",
                path.display(),
                kperf_text::flag("--grow", path.display())
            ),
            (Some(path), _) if content["kind"] != "Pod" => {
                let profile = self.read_profile(path)?;
                return self.request_steps(profile, options);
            }
            (Some(_), Some(flag)) => bail_usage!(
                "{flag} applies only to load profiles and generators; this file is a pod manifest, so the search varies the pod creation rate"
            ),
            (Some(_), None) if options.grow.is_some() => bail_usage!(
                "with --grow, FILE must be a load profile, not a pod manifest: FILE is the load that runs at each step"
            ),
            (Some(_), None) => StepWorkload::Pods(content),
            (None, Some(flag)) => bail_usage!(
                "{flag} requires a load: specify a load profile, or a generator with --plugin"
            ),
            (None, None) => StepWorkload::None,
        };
        let mut overrides = request.parameters.to_overrides().or_exit(Exit::Usage)?;
        self.take_control_plane_overrides(&mut overrides)?;
        if !overrides.is_empty() {
            bail_usage!(
                "--set and --variables require --plugin, a load profile or an operator file"
            );
        }
        let setup = Setup::in_namespace(request.namespace.clone());
        Ok((
            self.job(&CommonKeys::default(), &FileAccess::none(), setup)?,
            workload,
        ))
    }

    fn operator_steps(
        &mut self,
        path: &Path,
        options: &SearchOptions,
    ) -> Result<(Job, StepWorkload), ExitError> {
        let unsupported = [
            self.request.load.flag,
            options.grow.as_ref().map(|_| "--grow"),
            (self.request.runners > Some(1)).then_some("--runners"),
        ];
        if let Some(flag) = unsupported.into_iter().flatten().next() {
            bail_usage!(
                "{flag} does not apply to an operator file: the search varies the rate at which this process creates the objects"
            );
        }
        let input = self.named_plugin(shorthands::SEARCH_OPERATOR, Some(path))?;
        let plugin = self.plugins.load(&input.name).or_exit(Exit::Plugin)?;
        let (mut job, file) = self.read_benchmark_file(&plugin, &input)?;
        for key in OPERATOR_KEYS {
            self.record_searched_key(&mut job, key);
        }
        Ok((job, StepWorkload::Operator(Box::new(file))))
    }

    fn request_steps(
        &mut self,
        mut profile: Profile,
        options: &SearchOptions,
    ) -> Result<(Job, StepWorkload), ExitError> {
        let request = self.request;
        if profile.order == PhaseOrder::Concurrent {
            let location = profile.location("loads");
            bail_usage!(
                "{location}: a search varies the rate of a single load; mix the requests in one load with `shares`"
            );
        }
        if let Some(spec) = profile.specs.iter().find(|spec| !spec.stages.is_empty()) {
            let location = profile.location(&format!("{}.stages", spec.path));
            bail_usage!(
                "{location}: a search sets the rate and the duration of each step itself; remove `stages`, or run the ramp with `kperf-host run`"
            );
        }
        self.print_minimum_counts(&profile);
        // The search scales the clients itself, so `client: auto` needs no rate here.
        for spec in &mut profile.specs {
            spec.client.take_if(|count| *count == CountOrAuto::Auto);
        }
        if let Some(path) = options.grown_manifest() {
            self.warn_about_unseen_copies(
                &profile,
                &options.grow_config(path)?["objects"]["manifest"],
            );
        }
        self.assign_scope(&mut profile);
        // Validate the profile here, because errors from the plugin cannot include line numbers.
        let resolved = profile.resolve().or_exit(Exit::Usage)?;
        let loader = self.request.loader();
        let (files, setup) = (
            profile.files(loader),
            Setup::from_profile(&profile, loader)?,
        );
        let mut job = self.job(&profile.common, &files, setup)?;
        let phases = prepare_phases(&profile, &resolved, &mut self.plugins)?;
        self.warn_about_counts_per_runner(&phases);
        let (requested_shards, in_process_server) = (None, false);
        check_shards(requested_shards, resolved.conns, &phases, in_process_server)?;
        // With `--grow`, steps have more metrics than those of the load.
        if options.grow.is_none() {
            let load = PlannedLoad {
                deadline: job.load.deadline,
                interval: job.load.interval,
                has_runners: request.placement.is_some(),
                components: &job.observe,
                ..PlannedLoad::new(&phases)
            };
            load.check_thresholds(&job.thresholds)
                .or_exit(Exit::Usage)?;
        }
        let is_repeated = true;
        self.report_all(object_hints::warnings(&phases, is_repeated));
        if request.mode == Mode::Execute {
            kind_discovery::check(
                &phases,
                &job.target,
                job.setup.defined_kinds(),
                &job.invocation,
            )?;
        }
        profile.set_flags(request.load.spec.clone());
        job.settings = profile.common.settings.clone();
        job.deletes_load_objects = request.cleans_up_loads(profile.cleanup);
        for key in spec_keys(options.grow.is_some()) {
            for spec in &profile.specs {
                self.record_searched_key(&mut job, &spec.setting_name(key));
            }
        }
        let resolved = profile.resolve().or_exit(Exit::Usage)?;
        // The job already has these keys, so the plugin gets the profile without them.
        profile.common.setup.clear();
        profile.common.observe = None;
        profile.common.grants.clear();
        let text = profile.to_yaml(&resolved).or_exit(Exit::Failure)?;
        let profile = profile::yaml_to_json(&text).or_exit(Exit::Failure)?;
        Ok((job, StepWorkload::Requests(profile)))
    }
}

impl SearchOptions {
    /// Rejects load flags for values that the search controls.
    fn check_load_flags(&self, load: &LoadOptions) -> anyhow::Result<()> {
        ensure!(
            load.spec.rate.is_none() || self.grow.is_some(),
            "--rate is supported only with --grow: the search varies the rate; use --from and --to to set its range"
        );
        ensure!(
            load.spec.total.is_none(),
            "--total is not supported: each step sends enough requests to evaluate the thresholds; use --step to set the minimum step duration"
        );
        ensure!(
            load.spec.duration.is_none(),
            "--duration is not supported: use --step for the minimum step duration, or --timeout to limit the whole search"
        );
        ensure!(
            !load.has_dashboard,
            "--live is not supported: a search prints one line per step; use `kperf-host run --live --rate N` to watch a single rate"
        );
        Ok(())
    }

    fn grown_manifest(&self) -> Option<&Path> {
        let grow = self.grow.as_deref();
        grow.filter(|grow| !["nodes", "watchers"].map(Path::new).contains(grow))
    }

    /// Builds the plugin's `grow` configuration.
    fn grow_config(&self, grow: &Path) -> Result<Value, ExitError> {
        if self.grown_manifest().is_none() && self.condition.is_some() {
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
}
