//! The plan of a benchmark. The benchmark controls its own load, so a load flag applies only if the benchmark has its key.

use std::{path::Path, sync::Arc};

use anyhow::Context as _;
use kperf_cluster::access::grant::Grant;
use kperf_input::{
    benchmark_file::{self, BenchmarkFile},
    file_types::file_types,
    plugins::shorthands,
    request_config::{payload_warning, uses_payload},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::FailureLimit;
use kperf_run::{job::Job, setup::Setup};
use kperf_runtime::Plugin;
use kperf_workloads::benchmark::{Benchmark, declared_descriptors};
use serde_json::Value;

use super::{
    Input, LoadOptions, Resolver, RunPlan, Warning, Workload, controller, input_file::PluginInput,
    result_keys, second_document,
};

/// Adjusts the implicit limit on failures to the declarations of a benchmark.
pub(super) fn failure_limit(plugin: &Plugin, requested: FailureLimit) -> FailureLimit {
    let declarations = &plugin.manifest().declarations;
    if declarations.evaluates_failures {
        FailureLimit::Off
    } else if declarations.has_strict_fields {
        requested.with_bulk_writes()
    } else {
        requested
    }
}

impl Resolver<'_> {
    pub(super) fn benchmark(
        mut self,
        plugin: Arc<Plugin>,
        input: &PluginInput,
    ) -> Result<RunPlan, ExitError> {
        self.request.check_user_flags(&Value::Null)?;
        check_load_flags(&self.request.load, &plugin)?;
        let (mut job, mut file) = self.read_benchmark_file(&plugin, input)?;
        self.warn_about_second_document(&plugin, &file.config, input);
        self.warn_about_speed(input);
        self.warn_about_payloads(&plugin, &file);
        self.resolve_embedded_operator(&plugin, &mut file.config, &mut job, input)?;
        job.target = job.target.with_simulator_addons();
        let mut benchmark = self.new_benchmark(plugin, file.config, input);
        benchmark.input_file = self.request.input.file().map(Path::to_owned);
        benchmark.document = file.common.document;
        benchmark.split_between = self.request.runners;
        Ok(RunPlan {
            job,
            workload: Workload::Benchmark(Box::new(benchmark)),
            plugins: self.plugins,
        })
    }

    /// `--speed N` means `--set speed=N`. If the plugin has no key `speed`, the override has become a variable of the
    /// workload's templates, and so has a longer path.
    fn warn_about_speed(&mut self, input: &PluginInput) {
        let mut overrides = input.overrides.0.iter();
        if overrides.any(|item| item.origin.is_flag("--speed") && item.path.len() > 1) {
            let message = "--speed does not change the pace of this workload, and only sets the template variable `speed`; set the rate in the file";
            (self.warn)(Warning::Ignored(message.to_owned()));
        }
    }

    /// Checks the entries that the plugin renders for each object, such as the disruptions of an incident.
    fn warn_about_payloads(&mut self, plugin: &Plugin, file: &BenchmarkFile) {
        let opt_in = plugin.manifest().declarations.common_keys.iter();
        for key in opt_in.flat_map(|opt_in| &opt_in.templates) {
            let entries = file.config[key].as_array().into_iter().flatten();
            for (index, entry) in entries.enumerate() {
                let (bytes, variables) = (entry["payload"].as_u64(), &file.config["variables"]);
                let is_used = uses_payload(&entry.to_string())
                    || bytes.is_some() && uses_payload(&variables.to_string());
                if let Some(warning) = payload_warning(bytes, is_used) {
                    let path = format!("{key}[{index}]");
                    let problem = file.common.problem(&path, warning.to_string());
                    (self.warn)(warning.with_problem(problem));
                }
            }
        }
    }

    /// A plugin that reads a file itself may use all documents, unless its file type has `single_document`.
    fn warn_about_second_document(&mut self, plugin: &Plugin, config: &Value, input: &PluginInput) {
        let mut types = file_types(plugin.manifest()).unwrap_or_default();
        types.retain(|file_type| file_type.single_document);
        if input.config_file.is_some() || !types.is_empty() {
            let path = self.request.input.file();
            self.report_all(path.and_then(second_document::warning));
        }
        // With `--plugin`, a key of the configuration names the file.
        if !matches!(self.request.input, Input::Plugin { .. }) {
            return;
        }
        for file_type in types {
            if let Some(path) = file_type.file.and_then(|key| config[key].as_str())
                && let Ok(text) = input.files.for_plugin(plugin).read(path)
            {
                self.report_all(second_document::find(path.as_ref(), &text));
            }
        }
    }

    /// Returns the job, and the contents of the file. A built-in plugin gets the grants that it declares, because the
    /// user selected it by name. Other plugins get only the user's grants.
    pub(super) fn read_benchmark_file(
        &mut self,
        plugin: &Plugin,
        input: &PluginInput,
    ) -> Result<(Job, BenchmarkFile), ExitError> {
        // The host may read manifest files for the plugin before it connects.
        if !plugin.is_trusted() {
            self.request.register_credentials();
        }
        let files = input.files.for_plugin(plugin);
        let mut file = benchmark_file::read(
            plugin,
            input.config_file.as_deref(),
            &input.overrides,
            &self.request.load.benchmark_keys,
            &files,
        )?;
        let setup =
            Setup::for_benchmark(plugin, &file.common, &files, self.request.namespace.clone())?;
        let mut job = self.job(&file.common, &files.for_host(), setup)?;
        if plugin.is_trusted() {
            job.access.policy.benchmark_grants = declared_grants(plugin)?;
        }
        job.failure_limit = failure_limit(plugin, job.failure_limit);
        if shorthands::is_plugin(plugin, shorthands::SEARCH_OPERATOR) {
            controller::resolve(&mut file.config, &file.common, &mut job)?;
        }
        self.check_descriptors(plugin, &job)?;
        self.report_all(result_keys::check(
            plugin,
            &file.config,
            &job,
            self.request.mode,
        ));
        self.warn_about_unknown_loads(plugin, &file.config, &job);
        Ok((job, file))
    }

    /// Validates `x-metrics`, and warns about thresholds in another unit than the declared one.
    fn check_descriptors(&mut self, plugin: &Plugin, job: &Job) -> Result<(), ExitError> {
        let descriptors = declared_descriptors(plugin)?;
        for threshold in &job.thresholds {
            if let Some(problem) = threshold.declared_unit_problem(&descriptors) {
                (self.warn)(Warning::General(threshold.rejection(&problem)));
            }
        }
        Ok(())
    }

    /// If a file has named entries, as an incident does, the name of each load starts with the name of its entry.
    fn warn_about_unknown_loads(&mut self, plugin: &Plugin, config: &Value, job: &Job) {
        let declarations = &plugin.manifest().declarations;
        let names: Vec<&str> = (declarations.common_keys.iter())
            .flat_map(|opt_in| &opt_in.templates)
            .filter_map(|key| config[key].as_array())
            .flatten()
            .filter_map(|entry| entry["name"].as_str())
            .collect();
        // The loads of the set-up are numbered, so all their names start like that of the first, without its number.
        let first_setup = declarations.setup.phase(1);
        let is_known = |load: &str| {
            let mut suffixes = names.iter().filter_map(|name| load.strip_prefix(name));
            suffixes.any(|suffix| suffix.is_empty() || suffix.starts_with(' '))
                || load.starts_with(first_setup.trim_end_matches('1'))
        };
        for threshold in job.thresholds.iter().filter(|_| !names.is_empty()) {
            let label = threshold
                .label("load")
                .filter(|load| !load.is_empty() && !threshold.is_on_components());
            if let Some(load) = threshold.load().or(label).filter(|load| !is_known(load)) {
                (self.warn)(Warning::General(kperf_text::line(&format!(
                    "the threshold `{}` selects the load {load:?}, but the file has only {names:?}",
                    threshold.expression()
                ))));
            }
        }
    }

    pub(super) fn new_benchmark(
        &self,
        plugin: Arc<Plugin>,
        config: Value,
        input: &PluginInput,
    ) -> Benchmark {
        let request = self.request;
        Benchmark {
            allowed_urls: request.allowed_urls.clone(),
            allowed_tokens: request.allowed_tokens.clone(),
            mode: request.mode,
            is_lenient: request.accepts_ignored_input(),
            may_keep_objects: plugin.is_trusted()
                && !request.is_in_experiment
                && !request.given_flags.contains("cleanup"),
            max_outage: request.explicit_max_outage,
            pools: request.pools.clone(),
            runners: request.placement.clone(),
            ..Benchmark::new(plugin, config, &input.files)
        }
    }
}

fn check_load_flags(load: &LoadOptions, plugin: &Plugin) -> Result<(), ExitError> {
    let manifest = plugin.manifest();
    let (name, properties) = (&manifest.name, &manifest.config_schema["properties"]);
    let mut flags = load.benchmark_keys.0.iter();
    if let Some(flag) = flags.find(|flag| properties.get(flag.key()).is_none()) {
        bail_usage!(
            "{} does not apply to the benchmark {name}, which has no key `{}`; `kperf-host plugin inspect {name}` lists its keys for --set",
            flag.origin,
            flag.key()
        );
    }
    for (is_set, flag) in [
        (load.has_dashboard, "--live"),
        (!load.expect.is_empty(), "--expect"),
    ] {
        if is_set {
            bail_usage!(
                "{flag} applies only to load tests, and {name} is a benchmark; remove the flag"
            );
        }
    }
    Ok(())
}

pub fn declared_grants(plugin: &Plugin) -> Result<Vec<Grant>, ExitError> {
    let manifest = plugin.manifest();
    let grants: Result<Vec<Grant>, _> = manifest
        .wanted_grants
        .iter()
        .map(|text| text.parse())
        .collect();
    grants
        .with_context(|| manifest.name.clone())
        .or_exit(Exit::Usage)
}
